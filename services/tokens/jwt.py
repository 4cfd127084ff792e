"""Signed tokens (JSON Web Tokens, RFC 7519) with the claims username, revision and exp, in any algorithm of etcd.

The members share only the keys, so a token survives restarts and is valid at every member.  Only the revision shows
whether its user has changed since.  Keys are PEM files; for HS*, any bytes.  With a public key alone, tokens are
verified but not created.  Behaviour: section Auth of the etcd v3 API.
"""

from __future__ import annotations

import json
import re
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Final, NamedTuple, override

import jwt
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.serialization import load_pem_private_key, load_pem_public_key
from jwt.algorithms import HMACAlgorithm

from actcd.core.auth.rules import AuthInfo, AuthRules
from actcd.core.errors import VerifyOnly
from actcd.net.tls.pem import tidy
from actcd.services.tokens.provider import JwtKeyError, StatelessTokenProvider

if TYPE_CHECKING:
    from collections.abc import Callable

CURVES: dict[str, type[ec.EllipticCurve]] = {"ES256": ec.SECP256R1, "ES384": ec.SECP384R1, "ES512": ec.SECP521R1}

REMEMBERED_MAX = 4096
"""Tokens whose valid signature is cached, because verifying one takes as long as a put."""

_PRIVATE_KINDS: dict[str, type[Any]] = {
    "RS": rsa.RSAPrivateKey,
    "PS": rsa.RSAPrivateKey,
    "ES": ec.EllipticCurvePrivateKey,
    "Ed": ed25519.Ed25519PrivateKey,
}
_PUBLIC_KINDS: dict[str, type[Any]] = {
    "RS": rsa.RSAPublicKey,
    "PS": rsa.RSAPublicKey,
    "ES": ec.EllipticCurvePublicKey,
    "Ed": ed25519.Ed25519PublicKey,
}
_FORM: Final = re.compile(r"[\w-]+\.[\w-]+\.[\w-]+", re.ASCII)
"""Three parts in base64 without padding, as etcd requires."""


class _Secret(HMACAlgorithm):
    """HMAC with any secret.  PyJWT rejects those that look like other keys, but etcd accepts every file."""

    def prepare_key(self, key: str | bytes) -> bytes:
        return key.encode() if isinstance(key, str) else key

    def check_key_length(self, key: bytes) -> str | None:
        """Accept any length."""
        del key
        return None


def _jws() -> jwt.PyJWS:
    made = jwt.PyJWS()
    for name, digest in (("HS256", _Secret.SHA256), ("HS384", _Secret.SHA384), ("HS512", _Secret.SHA512)):
        made.unregister_algorithm(name)
        made.register_algorithm(name, _Secret(digest))
    return made


_JWS: Final = _jws()
"""Verifies signatures only.  The times are checked here, by the clock that is passed in; other claims do not matter."""


def _bound(key: Any, algorithm: str) -> jwt.Key:
    """Return *key* bound to its algorithm. PyJWT warns of any other."""
    return jwt.Key.load(key, algorithm, jws=_JWS)


class JwtKeys(NamedTuple):
    """Keys to sign and verify tokens."""

    algorithm: str
    public: Any
    """Verifies signatures; for HS*, the secret."""
    private: Any
    """Creates signatures; None if tokens are only verified."""


class _Claims(NamedTuple):
    identity: AuthInfo
    not_before_s: float
    end_s: float
    """The token is valid from `not_before_s` until this time, in wall-clock seconds."""


def parse_keys(algorithm: str, private: bytes, public: bytes) -> JwtKeys:
    """Return the keys from the contents of two files, either of which may be empty.  Raises JwtKeyError."""
    family = algorithm[:2]
    if family == "HS":
        if not private:
            raise JwtKeyError("auth: missing key data")
        return JwtKeys(algorithm, private, private)
    if not private and not public:
        raise JwtKeyError("auth: missing key data")
    signing: Any = _loaded(_private_key, private, _PRIVATE_KINDS[family], "priv-key") if private else None
    checking: Any = _loaded(_public_key, public, _PUBLIC_KINDS[family], "pub-key") if public else None
    if checking is None:
        checking = signing.public_key()
    elif signing is not None and checking != signing.public_key():
        raise JwtKeyError("auth: public and private keys don't match")
    if family == "ES" and not isinstance(checking.curve, CURVES[algorithm]):
        raise JwtKeyError(f"auth: {algorithm} needs a key on curve {CURVES[algorithm].name}")
    return JwtKeys(algorithm, checking, signing)


class JwtTokenProvider(StatelessTokenProvider):
    """Tokens that contain the user, signed with a key that all members have."""

    def __init__(
        self,
        keys: JwtKeys,
        ttl_s: float,
        wall_s: Callable[[], float],
        changed_keys: Callable[[], JwtKeys | None],
    ) -> None:
        """Create tokens that are valid for *ttl_s* seconds.

        *changed_keys* returns new keys if they have changed, otherwise None.
        """
        self._keys = keys
        self._ttl_s = ttl_s
        self._wall_s = wall_s
        self._changed_keys = changed_keys
        self._known: dict[str, _Claims] = {}

    @override
    def sign(self, user: str, revision: int) -> str:
        keys = self._keys
        if keys.private is None:
            raise VerifyOnly
        claims = {"username": user, "revision": revision, "exp": int(self._wall_s() + self._ttl_s)}
        payload = json.dumps(claims, separators=(",", ":")).encode()
        return _JWS.encode(payload, _bound(keys.private, keys.algorithm), algorithm=keys.algorithm)

    @override
    def identify(self, token: str, rules: AuthRules, now_s: float) -> AuthInfo | None:
        claims = self._known.get(token)
        if claims is None:
            claims = self._read(token)
            if claims is None:
                return None
            if len(self._known) >= REMEMBERED_MAX:
                self._known.clear()
            self._known[token] = claims
        return claims.identity if claims.not_before_s <= self._wall_s() < claims.end_s else None

    @override
    def expired_user(self, token: str) -> str | None:
        claims = self._known.get(token)
        return claims.identity.user if claims is not None and claims.end_s <= self._wall_s() else None

    @override
    def tick(self, now_s: float) -> None:
        keys = self._changed_keys()
        if keys is not None:
            self._keys = keys
            self._known.clear()

    def _read(self, token: str) -> _Claims | None:
        """Return the claims of a *token* with a valid signature, without checking its times."""
        keys = self._keys
        try:
            if not _FORM.fullmatch(token):
                return None
            claims = json.loads(_JWS.decode(token, _bound(keys.public, keys.algorithm), algorithms=[keys.algorithm]))
        except jwt.PyJWTError, ValueError:
            return None  # ValueError: lone surrogates, or numbers with too many digits
        if not isinstance(claims, dict):
            return None
        user: Any = claims.get("username")
        revision: Any = claims.get("revision")
        not_before_s, end_s = claims.get("nbf", 0.0), claims.get("exp", float("inf"))
        if not isinstance(user, str) or not all(map(_is_number, (revision, not_before_s, end_s))):
            return None
        try:
            user.encode()
            return _Claims(AuthInfo(user, max(int(revision), 0)), not_before_s, end_s)
        except ValueError, OverflowError:
            return None


def _is_number(value: object) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool)


def _loaded(load: Callable[[bytes], Any], content: bytes, kind: type[Any], option: str) -> Any:
    key = _parsed(load, content)
    if isinstance(key, str):
        raise JwtKeyError(f"auth: {option} contains no readable key in PEM format: {key}")
    if not isinstance(key, kind):
        raise JwtKeyError(f"auth: {option} contains a key of another type than sign-method needs")
    return key


@lru_cache(8)
def _parsed(load: Callable[[bytes], Any], content: bytes) -> Any:
    """Return the key, or its fault as a text. Cached, because validating an RSA key holds the GIL for up to 0.3 s."""
    try:
        return load(tidy(content) or content)
    except (ValueError, TypeError) as error:
        return str(error)


def _private_key(content: bytes) -> Any:  # a key of any algorithm
    return load_pem_private_key(content, password=None)


def _public_key(content: bytes) -> Any:  # a key of any algorithm
    if b"-----BEGIN CERTIFICATE-----" in content:
        return x509.load_pem_x509_certificate(content).public_key()
    return load_pem_public_key(content)

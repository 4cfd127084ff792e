"""Signed tokens: every algorithm that etcd supports, invalid tokens, and keys that change."""

from __future__ import annotations

import base64
import hmac
import json
from typing import TYPE_CHECKING, Any

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat

from actcd.config.auth import SIGN_METHODS
from actcd.core.auth.rules import NO_RULES, AuthInfo
from actcd.core.errors import VerifyOnly
from actcd.services.tokens.jwt import CURVES, JwtTokenProvider, parse_keys
from actcd.services.tokens.provider import JwtKeyError
from tests.support.signed_tokens import hmac_key

if TYPE_CHECKING:
    from collections.abc import Mapping

    from actcd.services.tokens.jwt import JwtKeys

NOW_S = 1_700_000_000.0
TTL_S = 300.0
SECRET = b"0123456789abcdef" * 8


def _pem(key: Any) -> tuple[bytes, bytes]:
    """Return the contents of the private and the public key file."""
    return (
        key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()),
        key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo),
    )


RSA = _pem(rsa.generate_private_key(65537, 2048))
OTHER_RSA = _pem(rsa.generate_private_key(65537, 2048))
ED25519 = _pem(ed25519.Ed25519PrivateKey.generate())
ELLIPTIC = {algorithm: _pem(ec.generate_private_key(curve())) for algorithm, curve in CURVES.items()}


def files_for(algorithm: str) -> tuple[bytes, bytes]:
    """Return the contents of the private and the public key file for *algorithm*."""
    match algorithm[:2]:
        case "HS":
            return SECRET, b""
        case "ES":
            return ELLIPTIC[algorithm]
        case "Ed":
            return ED25519
        case _:
            return RSA


class Clock:
    """A wall clock that tests advance."""

    def __init__(self) -> None:
        self.now_s = NOW_S

    def __call__(self) -> float:
        return self.now_s


class Scheme:
    """A JwtTokenProvider with its clock and its next keys."""

    def __init__(self, keys: JwtKeys) -> None:
        self.clock = Clock()
        self.next_keys: JwtKeys | None = None
        self.tokens = JwtTokenProvider(keys, TTL_S, self.clock, self._take_keys)

    def _take_keys(self) -> JwtKeys | None:
        keys, self.next_keys = self.next_keys, None
        return keys

    def identify(self, token: str) -> AuthInfo | None:
        """Return the identity that *token* proves."""
        return self.tokens.identify(token, NO_RULES, 0.0)


def scheme(algorithm: str = "HS256") -> Scheme:
    """Return a scheme with keys for *algorithm*."""
    return Scheme(parse_keys(algorithm, *files_for(algorithm)))


def signed(claims: Mapping[str, object], secret: bytes = SECRET, algorithm: str = "HS256", **headers: Any) -> str:
    """Return a token that another program has signed."""
    return jwt.encode(dict(claims), hmac_key(secret, algorithm), algorithm=algorithm, headers=headers or None)


@pytest.mark.parametrize("algorithm", sorted(SIGN_METHODS))
def test_a_token_is_valid_on_every_member_with_the_key(algorithm: str) -> None:
    """Members share only the key. With the public key alone, they verify tokens but cannot sign them."""
    private, public = files_for(algorithm)
    token = scheme(algorithm).tokens.sign("joe", 7)
    assert jwt.get_unverified_header(token)["alg"] == algorithm
    assert scheme(algorithm).identify(token) == AuthInfo("joe", 7)
    assert Scheme(parse_keys(algorithm, private, b"")).identify(token) == AuthInfo("joe", 7)
    if public:
        reader = Scheme(parse_keys(algorithm, b"", public))
        assert reader.identify(token) == AuthInfo("joe", 7)
        with pytest.raises(VerifyOnly):
            reader.tokens.sign("joe", 7)


def test_only_a_token_with_the_right_signature_counts_as_expired() -> None:
    made, claims = scheme(), {"username": "joe", "revision": 7, "exp": NOW_S - 1}
    early = claims | {"nbf": NOW_S + 1, "exp": NOW_S + 2}
    for token, user in ((signed(claims), "joe"), (signed(claims, SECRET * 2), None), (signed(early), None)):
        assert (made.identify(token), made.tokens.expired_user(token)) == (None, user)


def test_the_claims_are_etcds() -> None:
    """Members of etcd and its clients read them."""
    claims = jwt.decode(scheme().tokens.sign("joe", 7), options={"verify_signature": False})
    assert claims == {"username": "joe", "revision": 7, "exp": int(NOW_S + TTL_S)}


def test_a_token_expires() -> None:
    """This includes a token that was cached before its end."""
    made = scheme()
    token = made.tokens.sign("joe", 7)
    assert made.identify(token) == AuthInfo("joe", 7)
    made.clock.now_s += TTL_S
    assert made.identify(token) is None
    # Without exp, it never expires.
    assert made.identify(signed({"username": "joe", "revision": 7})) == AuthInfo("joe", 7)
    late = signed({"username": "joe", "revision": 7, "nbf": NOW_S + TTL_S + 1})
    assert made.identify(late) is None
    made.clock.now_s += 1
    assert made.identify(late) == AuthInfo("joe", 7)


GOOD = {"username": "joe", "revision": 7}


def unsigned(header: object, claims: object) -> str:
    """Return a token whose signature is empty."""
    parts = [base64.urlsafe_b64encode(json.dumps(part).encode()).rstrip(b"=").decode() for part in (header, claims)]
    return ".".join([*parts, ""])


@pytest.mark.parametrize(
    "token",
    [
        "",
        ".",
        "..",
        "a.b.c",
        "ä.ö.ü",
        "\udcff.b.c",
        "\ud800",
        "AAAAAAAAAAAAAAAA.5",
        unsigned({"alg": "none"}, GOOD),
        unsigned({"alg": "None", "typ": "JWT"}, GOOD),
        unsigned({"alg": "HS256"}, GOOD),
        unsigned([], []),
        unsigned({"alg": None}, None),
        signed(GOOD, b"another secret, as long as it must be" * 2),
        signed(GOOD, algorithm="HS512"),
        signed(GOOD)[:-2],
        signed(GOOD) + "=",
        signed(GOOD) + " ",
        signed({**GOOD, "username": 5}),
        signed({**GOOD, "username": None}),
        signed({**GOOD, "username": "\ud800"}),
        signed({"revision": 7}),
        signed({"username": "joe"}),
        signed({**GOOD, "revision": "7"}),
        signed({**GOOD, "revision": True}),
        signed({**GOOD, "revision": float("inf")}),
        signed({**GOOD, "revision": float("nan")}),
        signed({**GOOD, "exp": "tomorrow"}),
        signed({**GOOD, "exp": NOW_S}),
        signed({**GOOD, "nbf": [1]}),
        signed(GOOD, crit=["exp"]),
        "x" * 100_000,
    ],
)
def test_invalid_tokens(token: str) -> None:
    """Clients may send anything.

    It must be distinguished from a token, and never crash the member (etcd issue 15676).
    """
    assert scheme().identify(token) is None


def test_a_public_key_is_not_a_secret() -> None:
    """A known attack signs a token by HMAC with the public key as the secret. It must fail."""
    _, public = RSA
    header = base64.urlsafe_b64encode(b'{"alg":"HS256","typ":"JWT"}').rstrip(b"=")
    body = base64.urlsafe_b64encode(json.dumps(GOOD).encode()).rstrip(b"=")
    mark = base64.urlsafe_b64encode(hmac.digest(public, header + b"." + body, "sha256")).rstrip(b"=")
    assert scheme("RS256").identify(b".".join((header, body, mark)).decode()) is None


@pytest.mark.parametrize("algorithm", ["HS256", "HS384", "HS512"])
@pytest.mark.parametrize("secret", [RSA[0], RSA[1], ED25519[0], b"ssh-rsa AAAA", b"short"])
def test_any_file_is_a_secret(algorithm: str, secret: bytes) -> None:
    """Keys in PEM form are at hand, so operators use them as secrets, too."""
    token = Scheme(parse_keys(algorithm, secret, b"")).tokens.sign("joe", 7)
    assert Scheme(parse_keys(algorithm, secret, b"")).identify(token) == AuthInfo("joe", 7)
    signed_part, _, mark = token.encode().rpartition(b".")
    digest = hmac.digest(secret, signed_part, f"sha{algorithm[2:]}")
    assert base64.urlsafe_b64encode(digest).rstrip(b"=") == mark


def test_keys_with_empty_lines() -> None:
    private, public = (content.replace(b"\n", b"\r\n\r\n") for content in RSA)
    made = Scheme(parse_keys("RS256", private, public))
    assert made.identify(made.tokens.sign("joe", 7)) == AuthInfo("joe", 7)


def test_a_negative_revision_counts_as_0() -> None:
    """An entry's header cannot hold it, so the token counts as the oldest possible."""
    assert scheme().identify(signed({**GOOD, "revision": -3})) == AuthInfo("joe", 0)


def test_new_keys_invalidate_old_tokens() -> None:
    """Operators change a key for a reason, so tokens that are cached under the old key become invalid, too."""
    made = Scheme(parse_keys("RS256", *RSA))
    old = made.tokens.sign("joe", 7)
    assert made.identify(old) is not None
    made.tokens.tick(0.0)
    assert made.identify(old) is not None
    made.next_keys = parse_keys("RS256", *OTHER_RSA)
    made.tokens.tick(1.0)
    assert made.identify(old) is None
    assert made.identify(made.tokens.sign("joe", 7)) == AuthInfo("joe", 7)


@pytest.mark.parametrize(
    ("algorithm", "private", "public", "text"),
    [
        ("HS256", b"", b"", "auth: missing key data"),
        ("HS256", b"", b"public", "auth: missing key data"),
        ("RS256", b"", b"", "auth: missing key data"),
        ("RS256", b"nonsense", b"", "auth: priv-key contains no readable key"),
        ("RS256", RSA[0], b"nonsense", "auth: pub-key contains no readable key"),
        ("RS256", RSA[0], OTHER_RSA[1], "auth: public and private keys don't match"),
        ("RS256", ED25519[0], b"", "auth: priv-key contains a key of another type"),
        ("PS512", b"", ED25519[1], "auth: pub-key contains a key of another type"),
        ("EdDSA", RSA[0], b"", "auth: priv-key contains a key of another type"),
        ("ES256", *ELLIPTIC["ES384"], "auth: ES256 needs a key on curve secp256r1"),
    ],
)
def test_keys_that_cannot_be_used(algorithm: str, private: bytes, public: bytes, text: str) -> None:
    """The start fails, and the error says what to change."""
    with pytest.raises(JwtKeyError) as refused:
        parse_keys(algorithm, private, public)
    assert str(refused.value).startswith(text)

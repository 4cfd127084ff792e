"""Parses the auth settings: ``auth-token`` with its options, and the cost of password hashes.

The syntax is ``jwt,priv-key=PATH,sign-method=RS256,ttl=5m``.  Key files are not read here.  Spec: etcd's
``--auth-token``.
"""

from __future__ import annotations

from typing import NamedTuple

from actcd.config.durations import parse_duration_s
from actcd.config.errors import BadValue

INVALID_OPTIONS = "auth: invalid auth options"
SIGN_METHODS = frozenset(
    (
        "HS256",
        "HS384",
        "HS512",
        "RS256",
        "RS384",
        "RS512",
        "PS256",
        "PS384",
        "PS512",
        "ES256",
        "ES384",
        "ES512",
        "EdDSA",
    )
)
_JWT_OPTIONS = frozenset(("sign-method", "pub-key", "priv-key", "ttl"))
JWT_TTL_S = 300.0
"""Lifetime of a signed token without the option ttl."""

SIMPLE_TTL_S = 300
"""Lifetime of a simple token if the setting is 0."""

BCRYPT_COST_MIN = 4
BCRYPT_COST_MAX = 31
BCRYPT_COST_DEFAULT = 10


class TokenOptions(NamedTuple):
    """The type of tokens; the other fields apply only to kind ``jwt``."""

    kind: str
    """``simple``, ``jwt``, or empty for none."""
    sign_method: str = ""
    private_key: str = ""
    public_key: str = ""
    """Paths of the key files; empty if not given."""
    ttl_s: float = JWT_TTL_S
    unknown: tuple[str, ...] = ()
    """Unknown options, which are ignored."""


def parse_token_options(text: str) -> TokenOptions:
    """Parse the value of ``auth-token``; raise BadValue with etcd's text."""
    kind, *pairs = text.split(",")
    options: dict[str, str] = {}
    for pair in pairs:
        name, *values = pair.split("=")
        if len(values) != 1 or name in options:
            raise BadValue(INVALID_OPTIONS)
        options[name] = values[0]
    if kind in {"simple", ""}:
        return TokenOptions(kind)
    if kind != "jwt" or options.get("sign-method") not in SIGN_METHODS:
        raise BadValue(INVALID_OPTIONS)
    try:
        ttl_s = parse_duration_s(options["ttl"]) if options.get("ttl") else JWT_TTL_S
    except BadValue as error:
        raise BadValue(f"{INVALID_OPTIONS}: ttl: {error}") from error
    return TokenOptions(
        kind,
        options["sign-method"],
        private_key=options.get("priv-key", ""),
        public_key=options.get("pub-key", ""),
        ttl_s=ttl_s,
        unknown=tuple(sorted(options.keys() - _JWT_OPTIONS)),
    )


def is_bcrypt_cost(cost: int) -> bool:
    """Whether bcrypt supports this cost.  As in etcd, the default replaces an unsupported one."""
    return BCRYPT_COST_MIN <= cost <= BCRYPT_COST_MAX

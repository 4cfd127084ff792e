"""The connection that the environment describes, for programs and commands. Fixtures write the same variables.

The source of the endpoints is also the source of the CA, the certificate and the login, so that no password follows a
program to another cluster.
"""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping

ENDPOINTS: Final = "ETCD_ENDPOINTS"
_TRUE: Final = ("1", "t", "true")


class Credentials(NamedTuple):
    """The variables that go with the endpoints, as arguments of a client."""

    ca: str | None = None
    cert: str | None = None
    key: str | None = None
    user: str | None = None
    password: str | None = None
    token: str = ""

    def checked(self) -> Credentials:
        """Raise ValueError if a command would have to ask for the password."""
        if self.user and self.password is None and ":" not in self.user:
            raise ValueError("ETCDCTL_USER has no password: set ETCDCTL_PASSWORD, or write NAME:PASSWORD")
        return self


class Described(NamedTuple):
    """Where a cluster is, and how to get in."""

    endpoints: str = ""
    """Empty for the default."""
    srv_domain: str = ""
    srv_name: str = ""
    wants_tls: bool = False
    """For endpoints without a scheme."""
    credentials: Credentials = Credentials()


def variable_of(flag: str) -> str:
    """Return the name of the variable for a flag of etcdctl."""
    return f"ETCDCTL_{flag.upper().replace('-', '_')}"


def described(environ: Mapping[str, str]) -> Described:
    """Return the connection in *environ*. ETCD_ENDPOINTS gets nothing from etcdctl's variables for another cluster."""

    def text(flag: str, default: str = "") -> str:
        return environ.get(variable_of(flag)) or default

    def is_on(flag: str, default: str) -> bool:
        return text(flag, default).lower() in _TRUE

    own, listed, domain = (
        each.strip() for each in (environ.get(ENDPOINTS, ""), text("endpoints"), text("discovery-srv"))
    )
    if own and (domain or listed not in {"", own}):
        return Described(own)
    ca, cert, key = (_whole_path(text(flag)) for flag in ("cacert", "cert", "key"))
    token = text("auth-jwt-token")
    user, password = (text("user"), text("password") or None) if text("user") and not token else (None, None)
    # A program never skips the verification for a variable, but it uses TLS wherever a command would.
    wants_tls = (
        bool(ca or cert) or is_on("insecure-skip-tls-verify", "false") or not is_on("insecure-transport", "true")
    )
    return Described(
        endpoints="" if domain else own or listed,
        srv_domain=domain,
        srv_name=text("discovery-srv-name") if domain else "",
        wants_tls=wants_tls or (bool(domain) and not is_on("insecure-discovery", "true")),
        credentials=Credentials(ca, cert, key, user, password, token),
    )


def _whole_path(text: str) -> str | None:
    """Return a path that still works after a change of the working directory, because each connection reads it."""
    return os.path.abspath(os.path.expanduser(text)) if text else None  # noqa: PTH100, PTH111 - pathlib loads slowly

"""The host and the port in a URL or in ``HOST:PORT``, and back.

In these texts, the zone of an IPv6 address follows ``%25`` (RFC 6874); sockets expect ``%``, which is also accepted.
"""

from __future__ import annotations

import re
from typing import Final

_PORTS: Final = {"http": 80, "https": 443}


def address_of(url: str) -> tuple[str, int]:
    """Return the host, in lower case, and the port of a URL of HTTP.  The scheme is optional.  Raises ValueError."""
    scheme, _, rest = url.partition("://") if "://" in url else ("http", "", url)
    authority = re.split("[/?#]", rest, maxsplit=1)[0].rpartition("@")[2]
    host, port = split_host_port(authority, _PORTS.get(scheme.lower()))
    name, percent, zone = host.partition("%")
    return name.lower() + percent + zone, port


def split_host_port(text: str, default_port: int | None = None) -> tuple[str, int]:
    """Return the host as sockets expect it, which may be empty, and the port.  Raises ValueError."""
    found = re.fullmatch(r"(?:\[([^\[\]]*)\]|([^\[\]:]*))(?::([0-9]*))?", text)
    port = int(found[3]) if found and found[3] else default_port
    if found is None or port is None:
        raise ValueError("missing port in address")
    if port > 65_535:
        raise ValueError("invalid port")
    return found[2] if found[1] is None else re.sub("%25(?=.)", "%", found[1], count=1), port


def host_port(host: str, port: int) -> str:
    """Return ``HOST:PORT``, which `split_host_port` reads and a URL may contain."""
    return f"[{host.replace('%', '%25')}]:{port}" if ":" in host else f"{host}:{port}"


def without_zone(host: str) -> str:
    """Return *host* for the other side of a connection, to which this machine's zone means nothing."""
    return host.partition("%")[0]

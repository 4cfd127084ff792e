"""The syntax of domains, mail addresses and URIs in certificates, as Go's library reads them.  Pure."""

from __future__ import annotations

import ipaddress
import re
from typing import Final

_LABEL: Final = re.compile(r"[!-~]+")
_MAILBOX: Final = re.compile(
    r"""(?: "(?P<quoted> (?:[^\0\t\n\r"\\] | \\[^\0\n\r])* )" | (?P<plain> (?:[\w!#$%&'*+/=?^`{|}~.-] | \\.)+ ) )
        @(?P<domain> [^@]* )""",
    re.ASCII | re.DOTALL | re.VERBOSE,
)
_URI: Final = re.compile(
    r"(?:(?P<scheme>[A-Za-z][A-Za-z0-9+.-]*):)?(?://(?P<authority>[^/?]*))?(?P<path>[^?]*)(?:\?.*)?"
)
"""Matches each printable text."""
_AUTHORITY: Final = re.compile(
    r"""(?: [\w.:~!$&'()*+,;=%@-]* @ )?
        (?P<place> \[ (?P<address> [0-9A-Fa-f:.]+ ) (?:%25[\w.~-]+)? \] (?::\d*)?
                 | (?:[\w.:~!$&'()*+,;=<>"\]-] | %25)* )""",
    re.ASCII | re.VERBOSE,
)
_BAD_ESCAPE: Final = re.compile(r"%(?![0-9A-Fa-f]{2})")


def is_domain(text: str) -> bool:
    """Whether *text* is empty, or consists of labels of visible ASCII characters."""
    return not text or all(_LABEL.fullmatch(label) for label in text.split("."))


def mailbox_in(text: str) -> tuple[str, str]:
    """Return the local part without quoting, and the domain in lower case (RFC 5321, 4.1.2).  Raises ValueError."""
    found = _MAILBOX.fullmatch(text)
    if found and text.isascii() and is_domain(found["domain"]):
        local = re.sub(r"(?s)\\(.)", r"\1", found["plain"] or found["quoted"])
        if found["plain"] is None or all(local.split(".")):
            return local, found["domain"].lower()
    raise ValueError(f"cannot parse rfc822Name {text!r}")


def host_in(uri: str) -> str:
    """Return the host of a URI with its port; empty if it has none.  Raises ValueError.

    Python's urlsplit accepts URIs that Go rejects, and its rules differ between releases.
    """
    malformed = ValueError(f"cannot parse URI {uri!r}")
    text, _, fragment = uri.partition("#")
    parts = _URI.fullmatch(text) if uri.isascii() and text.isprintable() else None
    if parts is None or _BAD_ESCAPE.search(fragment):
        raise malformed
    scheme, authority, path = parts.groups("")
    if scheme and not authority and not path.startswith("/"):
        return ""  # opaque, such as urn:a
    found = _AUTHORITY.fullmatch(authority)
    if not found or not is_domain(found["place"]) or _BAD_ESCAPE.search(authority + path) or ":" in path.split("/")[0]:
        raise malformed
    place = found["place"].replace("%25", "%")
    if found["address"]:
        ipaddress.IPv6Address(found["address"])
        return place
    host, _, port = place.rpartition(":") if ":" in place else (place, "", "")
    if (port and not port.isdigit()) or (":" in host and scheme.lower() in {"http", "https"}):
        raise malformed
    return place

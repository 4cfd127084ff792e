"""All names of an IP address.  Lookups block, so call them only from threads that may wait.

The C library returns one line of /etc/hosts or one PTR record.  A pod has a record for each service that selects it.
"""

from __future__ import annotations

import socket
from pathlib import Path
from typing import TYPE_CHECKING, Final

from actcd.net.dns_query import system_resolver
from actcd.net.tls.certificates import address_in, is_host_name

if TYPE_CHECKING:
    from collections.abc import Iterator

HOSTS: Final = Path("/etc/hosts")
LOOKUP_TIMEOUT_S: Final = 3.0
"""Time for the PTR records, well below that for a TLS handshake."""


def names_of(host: str) -> Iterator[str]:
    """Yield the names of the address *host*: the system's first answer, then the others from the same source."""
    try:
        name, aliases, _ = socket.gethostbyaddr(host)
    except OSError, UnicodeError:
        return
    yield from (name, *aliases)
    yield from names_in_hosts(host) or pointer_records(host)


def names_in_hosts(host: str, path: Path = HOSTS) -> list[str]:
    """Return the names in all lines of the hosts file that have the address *host*."""
    try:
        lines = path.read_text(errors="replace").splitlines()
    except OSError:
        return []
    address = address_in(host)
    rows = (line.partition("#")[0].split() for line in lines)
    return [name for row in rows if row and address_in(row[0]) == address for name in row[1:]]


def pointer_records(host: str) -> list[str]:
    """Return the valid host names in the PTR records of the address *host*."""
    import dns.exception  # slow to import, and only needed if the first name does not match

    try:
        answer = system_resolver().resolve_address(host.partition("%")[0], lifetime=LOOKUP_TIMEOUT_S)
    except dns.exception.DNSException, OSError:
        return []
    return [name for record in answer if is_host_name(name := record.target.to_text(omit_final_dot=True))]

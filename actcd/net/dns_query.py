"""Questions to the name servers of this machine, for what the C library does not offer or report.

Python has no call for SRV records, and `socket.getaddrinfo` can report a failing name server as an unknown name.
dnspython asks instead, but reads resolv.conf and searches otherwise than glibc and Go, whose rules this module adds.
Questions block, so ask only from threads that may wait.
"""

from __future__ import annotations

import re
from io import StringIO
from typing import TYPE_CHECKING, Any, Final

from actcd.net.lookups import NAMES_MAX

if TYPE_CHECKING:
    from dns.resolver import Resolver

RESOLV_CONF: Final = "/etc/resolv.conf"
HOSTS: Final = "/etc/hosts"
TIMEOUT_S: Final = 2
"""The wait for one response, unless resolv.conf sets it.  dnspython also waits that long at a closed port."""
ATTEMPTS: Final = 2
"""How often each name server is asked."""


_sources: Final[dict[str, str]] = {}
"""Where each of the latest NAMES_MAX names was found: HOSTS, or a name of its search order."""


class LookupFailed(Exception):
    """The lookup returned no records; the message is for the operator."""


class Unanswered(LookupFailed):
    """The name server has failed or stayed silent, so the records may still exist."""


def records(name: str, kind: str) -> list[Any]:
    """Return the records of *kind* of the first name in the search order that has any.  Raises Unanswered.

    The list is empty only if the name server has denied them for the name that last had any, or else for all names.
    """
    import dns.exception  # slow to import, and rarely needed
    import dns.name
    import dns.resolver

    resolver = system_resolver()
    limit_s = ATTEMPTS * len(resolver.nameservers) * max(resolver.timeout, 1)
    failure: Exception | None = None
    order, source = _search_order(name, resolver), _sources.get(name)
    for full_name in order:
        if isinstance(failure, dns.exception.Timeout) and full_name != f"{name}.":
            continue  # each further domain would take as long
        try:
            found = list(resolver.resolve(full_name, kind, lifetime=limit_s))
        except dns.resolver.NXDOMAIN, dns.resolver.NoAnswer, dns.exception.SyntaxError, dns.name.NameTooLong:
            pass
        except (dns.exception.DNSException, OSError) as error:
            if full_name == source or source not in order:
                failure = error
        else:
            _note_source(name, full_name)
            return found
    if failure is not None:
        raise Unanswered(f"lookup {name}: {failure}") from failure
    return []


def note_answer(name: str, canonical_name: str) -> None:
    """Record that the C library has found *name*."""
    _note_source(name, HOSTS if _is_listed(name) else f"{canonical_name}.")


def _note_source(name: str, source: str) -> None:
    _sources.pop(name, None)  # so that it becomes the latest
    _sources[name] = source
    for old in list(_sources)[:-NAMES_MAX]:
        _sources.pop(old, None)  # another thread may have removed it


def is_in_hosts(name: str) -> bool:
    """Whether /etc/hosts has *name*, or had it at its last answer.  Name servers know nothing of these addresses."""
    return _sources.get(name) == HOSTS or _is_listed(name)


def _is_listed(name: str) -> bool:
    return any(name.lower() in line.lower().split()[1:] for line in _lines_of(HOSTS))


def _lines_of(path: str) -> list[str]:
    """Return the lines of a file of the C library without comments; none if it cannot be read."""
    try:
        with open(path, encoding="ascii", errors="replace") as file:  # noqa: PTH123 - commands start without pathlib
            return re.sub("[#;].*", "", file.read()).splitlines()
    except OSError:
        return []


def _search_order(name: str, resolver: Resolver) -> list[str]:
    if name.endswith("."):
        return [name]
    longer = [f"{name}.{domain}" for domain in resolver.search or [resolver.domain] if len(domain) > 1]
    is_complete = name.count(".") >= (1 if resolver.ndots is None else resolver.ndots)
    return [f"{name}.", *longer] if is_complete else [*longer, f"{name}."]


def system_resolver() -> Resolver:
    """Return a resolver with the current settings of the system.  Those of Windows come from its registry."""
    from dns.resolver import Resolver

    lines = [f"options timeout:{TIMEOUT_S}", *filter(_is_valid, _lines_of(RESOLV_CONF))]
    if not any(re.match(r"\s*nameserver\s+\S", line) for line in lines):
        lines.append("nameserver 127.0.0.1")
    return Resolver(StringIO("\n".join(lines)))


def _is_valid(line: str) -> bool:
    """Whether dnspython accepts this line of resolv.conf.  It would reject the whole file."""
    from dns.exception import DNSException
    from dns.resolver import Resolver

    try:
        Resolver(configure=False).read_resolv_conf(StringIO(f"nameserver 127.0.0.1\n{line}"))
    except DNSException, ValueError:
        return False
    return True

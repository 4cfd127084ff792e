"""The setting `members`: its forms and rules, and the settings that follow from a member's own entry."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any, Final

from actcd.config.errors import BadValue
from actcd.config.urls import Url, parse_url
from actcd.core.membership.member import is_peer_url
from actcd.core.seats.listed import Seat

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

SEATS_MAX: Final = 9

CLUSTER_SOURCES: Final = ("initial-cluster", "discovery", "discovery-endpoints", "discovery-srv")
"""The other settings from which a new member learns its cluster."""
EXCLUDED: Final = (
    *CLUSTER_SOURCES,
    "initial-cluster-state",
    "initial-cluster-token",
    "initial-advertise-peer-urls",
    "discovery-token",
    "force-new-cluster",
)
"""Settings that decide what the list decides."""

_NAME: Final = re.compile(r"[^\s=,/]{1,253}")
_HOST: Final = re.compile(r"[A-Za-z0-9_.:%-]{1,253}")
_ALL_ADDRESSES: Final = "0.0.0.0"  # noqa: S104 - for a member that others must reach


def read_seats(value: object) -> tuple[Seat, ...]:
    """Return the seats, sorted by name. *value* is a list or a text of ``name=URL``, or maps names to URLs."""
    seats: list[Seat] = []
    for place, name, url in _entries(value):
        try:
            seats.append(_seat(name, url, seats))
        except BadValue as error:
            raise BadValue(str(error), place) from None
    if seats and not len(seats) % 2:
        raise BadValue(
            f"the list has {len(seats)} members, but needs an odd number: {len(seats)} tolerate no more failures than "
            f"{len(seats) - 1}"
        )
    return tuple(sorted(seats))


def _entries(
    value: object, place: tuple[str | int, ...] = ()
) -> Iterator[tuple[tuple[str | int, ...], object, object]]:
    if isinstance(value, dict):
        yield from ((place or (str(name),), name, url) for name, url in value.items())
    elif isinstance(value, list) and not place:
        for position, entry in enumerate(value):
            yield from _entries(entry, (position,))
    elif isinstance(value, str):
        for entry in re.split(r"[,\n]", value):
            if entry.strip():
                name, _, url = entry.partition("=")
                yield place, name, url
    else:
        raise BadValue("expected entries such as a=https://a.example.org:2380", place)


def _seat(name: object, text: object, earlier: Sequence[Seat]) -> Seat:
    name = str(name).strip()
    if not isinstance(text, str) or not text.strip() or not _NAME.fullmatch(name) or not name.isprintable():
        raise BadValue(f'"{name}" is not a name with its URL, such as a=https://a.example.org:2380')
    url = parse_url(text.strip().removesuffix("/"))
    if url.is_unix or not url.port or url.host in {_ALL_ADDRESSES, "::"} or not _HOST.fullmatch(url.host):
        raise BadValue(f"the other members cannot connect to {url}: name the host and the port of {name}")
    if not is_peer_url(str(url)):
        raise BadValue(f"{url} is not a valid URL: brackets belong only around an IPv6 address")
    if len(earlier) == SEATS_MAX:
        raise BadValue(f"the list has more than {SEATS_MAX} members")
    for seat in earlier:
        other = parse_url(seat.url)
        if seat.name == name:
            raise BadValue(f"the list names {name} twice")
        if (other.host.lower().rstrip("."), other.port) == (url.host.lower().rstrip("."), url.port):
            raise BadValue(f"{seat.name} and {name} have the same address, {url}")
    return Seat(name, str(url))


def seated(values: Mapping[str, Any], host_name: str, last_seat: Callable[[str], str]) -> dict[str, Any]:
    """Return the settings in *values*, and the name and URLs that follow from this member's seat, if it has one.

    A member that is no longer listed has the *last_seat* of its data directory: its vote may be needed to remove it.
    """
    seats: Sequence[Seat] = values["members"]
    name = values.get("name") or _name_of(host_name, seats)
    if name not in {seat.name for seat in seats}:
        try:
            seats = read_seats(
                last_seat(values.get("data-dir") or f"{values.get('name') or name.partition('.')[0]}.etcd")
            )
        except BadValue:
            seats = ()
        name = values.get("name") or _name_of(host_name, seats)
    url = next((parse_url(seat.url) for seat in seats if seat.name == name), None)
    if url is None:
        return {**values, "name": name}
    derived: dict[str, Any] = {
        "initial-advertise-peer-urls": (url,),
        "listen-peer-urls": (url if url.is_loopback else url.at(_ALL_ADDRESSES),),
    }
    # Without TLS, only the clients on this machine are served. At a loopback address, several members share it.
    if values.get("certificates") or url.is_loopback:
        for_clients = url._replace(scheme="https" if values.get("certificates") else "http", port=url.port - 1)
        derived["listen-client-urls"] = (for_clients.at(url.host if url.is_loopback else _ALL_ADDRESSES),)
    listening: Sequence[Url] = values.get("listen-client-urls") or derived.get("listen-client-urls", ())
    if listening:
        everywhere = {_ALL_ADDRESSES, "::"}
        advertised = {each.at(url.host) if each.host in everywhere else each for each in listening}
        derived["advertise-client-urls"] = tuple(sorted({it for it in advertised if not it.is_loopback} or advertised))
    return {**derived, **values, "name": name}


def _name_of(host_name: str, seats: Sequence[Seat]) -> str:
    """Return the name of the seat that has this name or host, in full or up to the first dot."""
    short = host_name.partition(".")[0]
    for wanted in (host_name.lower(), short.lower()):
        named = [seat for seat in seats if seat.name.lower() == wanted]
        found = named or [seat for seat in seats if f"{parse_url(seat.url).host.lower()}.".startswith(f"{wanted}.")]
        if len(found) == 1:
            return found[0].name
    return host_name

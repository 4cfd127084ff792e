"""Compares the extensions of a cluster's members. One that lacks a guard accepts what the others refuse."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence


class ExtensionDigest(NamedTuple):
    """One entry of a member, as that member has loaded it."""

    name: str
    """Of its class. The numbers of further entries depend on their order, and on the member's earlier entries."""
    entry: str
    module: str


def difference(by_seat: Mapping[str, Sequence[ExtensionDigest]]) -> str:
    """Return how the extensions of these seats differ; empty if they do not."""
    names = sorted({each.name for digests in by_seat.values() for each in digests})
    return "; ".join(text for name in names for text in _differences(name, by_seat))


def _differences(name: str, by_seat: Mapping[str, Sequence[ExtensionDigest]]) -> Iterator[str]:
    found = {seat: [each for each in digests if each.name == name] for seat, digests in sorted(by_seat.items())}
    if lacking := [seat for seat, digests in found.items() if not digests]:
        yield f"{name} is missing on {', '.join(lacking)}"
    modules: dict[frozenset[str], list[str]] = {}
    entries: dict[tuple[str, ...], list[str]] = {}
    for seat, digests in found.items():
        if digests:
            modules.setdefault(frozenset(each.module for each in digests), []).append(seat)
            entries.setdefault(tuple(sorted(each.entry for each in digests)), []).append(seat)
    for part, groups in (("module", list(modules.values())), ("entry", list(entries.values()))):
        if len(groups) > 1:
            smallest_first = (", ".join(seats) for seats in sorted(groups, key=len))
            yield f"{name} has another {part} on {' than on '.join(smallest_first)}"

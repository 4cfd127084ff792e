"""State of the other members, read from their client URLs.  This also works with real etcds.

Requests block on the network, so they run on separate threads.  The results arrive as messages.
"""

from __future__ import annotations

import json
import re
from itertools import pairwise
from threading import Thread
from typing import TYPE_CHECKING, Any, Final, NamedTuple, TypeVar

from actcd.extension import Distribution
from actcd.extensions.console.history import SYNCS

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

T = TypeVar("T")

_BUCKET: Final = re.compile(rf'^{SYNCS}_bucket{{le="([^"]+)"}} (\S+)$', re.MULTILINE)


class MemberState(NamedTuple):
    """The state of a member, or the reason why it is unknown."""

    id: str
    """In decimal."""
    status: dict[str, Any]
    """A StatusResponse, as the JSON gateway encodes it; empty if the member did not respond."""
    error: str = ""


class MemberSyncs(NamedTuple):
    """Durations of a member's disk syncs since its start, if it has responded."""

    id: str
    syncs: Distribution | None


class Members:
    """Queries other members.  Each query has its own thread, because /metrics takes much longer than the status."""

    def __init__(self, tell: Callable[[MemberState | MemberSyncs], None], *files: str) -> None:
        """*tell* receives each result, on another thread; *files* are the paths of the CA, certificate and key."""
        self._tell = tell
        self._files = files
        self._asked: dict[type, set[str]] = {MemberState: set(), MemberSyncs: set()}

    def ask(self, member: str, urls: Sequence[str]) -> None:
        """Query the member at its client *urls*, unless the same query is in progress."""
        for kind, query in ((MemberState, self._ask_status), (MemberSyncs, self._ask_syncs)):
            if member not in self._asked[kind]:
                self._asked[kind].add(member)
                # A daemon thread, so that an unresponsive member does not keep this process alive.
                Thread(target=query, args=(member, urls), name="Console", daemon=True).start()

    @property
    def awaits_status(self) -> bool:
        return bool(self._asked[MemberState])

    def finished(self, result: MemberState | MemberSyncs) -> None:
        """Mark the query with this *result* as finished."""
        self._asked[type(result)].discard(result.id)

    def _ask_status(self, member: str, urls: Sequence[str]) -> None:
        status, error = self._read(urls, json.loads, "/v3/maintenance/status", b"{}")
        self._tell(MemberState(member, status or {}, error))

    def _ask_syncs(self, member: str, urls: Sequence[str]) -> None:
        syncs, _ = self._read(urls, lambda page: read_syncs(page.decode()), "/metrics", None)
        self._tell(MemberSyncs(member, syncs))

    def _read(
        self, urls: Sequence[str], parse: Callable[[bytes], T], path: str, body: bytes | None
    ) -> tuple[T | None, str]:
        """Return the parsed response of the first URL that works, or None and the last error."""
        from actcd.extensions.console.fetch import Fetcher  # loads an HTTP client, which a single member does not need

        error = "it has no client URL"
        for url in urls:
            try:
                return parse(Fetcher(url, *self._files).read(path, body)), ""
            except (OSError, ValueError) as failure:
                error = f"{url}: {getattr(failure, 'reason', failure)}"
        return None, error


def read_syncs(metrics: str) -> Distribution | None:
    """Return the durations of disk syncs from the text of /metrics, without their sum, which is not needed."""
    buckets = [(float(bound), int(float(count))) for bound, count in _BUCKET.findall(metrics)]
    if not buckets:
        return None
    below = [0, *(count for _, count in buckets)]
    counts = tuple(upper - lower for lower, upper in pairwise(below))
    return Distribution(tuple(bound for bound, _ in buckets[:-1]), counts, 0.0)

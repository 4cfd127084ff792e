"""State of the other members, read from their client URLs.  This also works with real etcds.

Requests block on the network, so they run on separate threads.  The results arrive as messages.
"""

from __future__ import annotations

import json
import re
from itertools import pairwise
from threading import Thread
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from actcd.extension import Distribution
from actcd.extensions.console.history import SYNCS

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

_BUCKET: Final = re.compile(rf'^{SYNCS}_bucket{{le="([^"]+)"}} (\S+)$', re.MULTILINE)


class MemberState(NamedTuple):
    """The state of a member, or the reason why it is unknown."""

    id: str
    """In decimal."""
    status: dict[str, Any]
    """A StatusResponse, as the JSON gateway encodes it; empty if the member did not respond."""
    syncs: Distribution | None
    """Durations of its disk syncs since its start."""
    error: str = ""


class Members:
    """Queries other members, each on its own thread."""

    def __init__(self, tell: Callable[[MemberState], None], *files: str) -> None:
        """*tell* receives each result, on another thread; *files* are the paths of the CA, certificate and key."""
        self._tell = tell
        self._files = files
        self._asked: set[str] = set()

    def ask(self, member: str, urls: Sequence[str]) -> None:
        """Query the member at its client *urls*, unless a query is in progress."""
        if member not in self._asked:
            self._asked.add(member)
            # A daemon thread, so that an unresponsive member does not keep this process alive.
            Thread(target=self._ask, args=(member, urls), name="Console", daemon=True).start()

    def finished(self, member: str) -> None:
        """Mark the query of *member* as finished."""
        self._asked.discard(member)

    def _ask(self, member: str, urls: Sequence[str]) -> None:
        from actcd.extensions.console.fetch import Fetcher  # loads an HTTP client, which a single member does not need

        error = "it has no client URL"
        for url in urls:
            try:
                fetcher = Fetcher(url, *self._files)
                status = json.loads(fetcher.read("/v3/maintenance/status", b"{}"))
                syncs = read_syncs(fetcher.read("/metrics").decode())
            except (OSError, ValueError) as failure:
                error = f"{url}: {getattr(failure, 'reason', failure)}"
            else:
                self._tell(MemberState(member, status, syncs))
                return
        self._tell(MemberState(member, {}, None, error))


def read_syncs(metrics: str) -> Distribution | None:
    """Return the durations of disk syncs from the text of /metrics, without their sum, which is not needed."""
    buckets = [(float(bound), int(float(count))) for bound, count in _BUCKET.findall(metrics)]
    if not buckets:
        return None
    below = [0, *(count for _, count in buckets)]
    counts = tuple(upper - lower for lower, upper in pairwise(below))
    return Distribution(tuple(bound for bound, _ in buckets[:-1]), counts, 0.0)

"""State of the other members.

The status comes from a member's peer port, which needs no login.  The client URLs are asked for the disk syncs, and for
the status of etcds.  Those requests block, so they run on separate threads.  All results arrive as messages.
"""

from __future__ import annotations

import json
import re
from functools import partial
from http import HTTPStatus
from itertools import pairwise
from ssl import SSLError
from threading import Thread
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from actcd.core.types import MemberId
from actcd.extension import Distribution, NodeApi
from actcd.extensions.console.history import SYNCS
from actcd.extensions.console.pending import PendingRequests, reply_to

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.actors.messages.extension import PeerStatus


TLS_PAUSE_S: Final = 60.0
"""Pause after a failed handshake, because each is a warning in the log of the other member."""
_BUCKET: Final = re.compile(rf'^{SYNCS}_bucket{{le="([^"]+)"}} (\S+)$', re.MULTILINE)


class MemberState(NamedTuple):
    """The state of a member, or the reason why it is unknown."""

    id: str
    """In decimal."""
    status: dict[str, Any]
    """A StatusResponse, as the JSON gateway encodes it; empty if it is unknown."""
    error: str = ""
    """Empty if the member responds."""


class MemberSyncs(NamedTuple):
    """Durations of a member's disk syncs since its start, if it has responded."""

    id: str
    syncs: Distribution | None


class Members:
    """Queries other members.  The two queries are separate, because /metrics takes much longer than the status."""

    def __init__(
        self, node: NodeApi, pending: PendingRequests, tell: Callable[[MemberState | MemberSyncs], None], *files: str
    ) -> None:
        """*tell* receives each result, on any thread; *files* are the paths of the CA, certificate and key."""
        self._node = node
        self._pending = pending
        self._tell = tell
        self._files = files
        self._paused_until_s: dict[str, float] = {}
        self._asked: dict[type, set[str]] = {MemberState: set(), MemberSyncs: set()}

    def ask(self, member: str, urls: Sequence[str]) -> None:
        """Query the member, whose client URLs are *urls*, unless the same query is in progress."""
        if member not in self._asked[MemberState]:
            token = self._pending.ask(lambda: self._node.peer_status(MemberId(int(member))))
            self._asked[MemberState].add(member)
            self._pending.run(self._await_status(token, member, urls))
        if member not in self._asked[MemberSyncs]:
            self._asked[MemberSyncs].add(member)
            _on_thread(self._ask_syncs, member, urls)

    @property
    def awaits_status(self) -> bool:
        return bool(self._asked[MemberState])

    def finished(self, result: MemberState | MemberSyncs) -> None:
        """Mark the query with this *result* as finished."""
        self._asked[type(result)].discard(result.id)

    async def _await_status(self, token: int, member: str, urls: Sequence[str]) -> None:
        answer: PeerStatus = await reply_to(token)
        if answer.http_status == HTTPStatus.NOT_FOUND:
            _on_thread(self._ask_gateway, member, urls)
        elif status := _status_of(member, answer.body):
            self._tell(MemberState(member, status))
        else:
            cause = "responds, but not as this member" if answer.http_status else "gives no response"
            self._tell(MemberState(member, {}, f"Its peer URL {cause}."))

    def _ask_gateway(self, member: str, urls: Sequence[str]) -> None:
        """Ignore a failure: the member has just responded, and its gateway may be off, or need a login."""
        status = self._read(urls, partial(_status_of, member), "/v3/maintenance/status", b"{}")
        self._tell(MemberState(member, status or {}))

    def _ask_syncs(self, member: str, urls: Sequence[str]) -> None:
        self._tell(MemberSyncs(member, self._read(urls, lambda page: read_syncs(page.decode()), "/metrics", None)))

    def _read[T](self, urls: Sequence[str], parse: Callable[[bytes], T], path: str, body: bytes | None) -> T | None:
        """Return the parsed response of the first URL that works, or None."""
        from actcd.extensions.console.fetch import fetch  # loads an HTTP client, which a single member does not need

        for url in urls:
            if (now_s := self._node.clock.monotonic_s()) < self._paused_until_s.get(url, now_s):
                continue
            try:
                return parse(fetch(url, *self._files, path=path, body=body))
            except (OSError, ValueError) as failure:
                if isinstance(failure, SSLError) or isinstance(failure.__context__, SSLError):
                    self._paused_until_s[url] = now_s + TLS_PAUSE_S
        return None


def _on_thread(query: Callable[..., None], *arguments: object) -> None:
    """Use a daemon thread, so that an unresponsive member does not keep this process alive."""
    Thread(target=query, args=arguments, name="Console", daemon=True).start()


def _status_of(member: str, body: bytes) -> dict[str, Any]:
    """Return the status in a response; empty unless it is that of *member*."""
    try:
        status: dict[str, Any] = json.loads(body)
        return status if status["header"]["member_id"] == member else {}
    except ValueError, LookupError, TypeError:
        return {}


def read_syncs(metrics: str) -> Distribution | None:
    """Return the durations of disk syncs from the text of /metrics, without their sum, which is not needed."""
    buckets = [(float(bound), int(float(count))) for bound, count in _BUCKET.findall(metrics)]
    if not buckets:
        return None
    below = [0, *(count for _, count in buckets)]
    counts = tuple(upper - lower for lower, upper in pairwise(below))
    return Distribution(tuple(bound for bound, _ in buckets[:-1]), counts, 0.0)

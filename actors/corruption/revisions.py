"""The check that the members of a new or restored cluster began with the same data (core/alarms/revisions.py).

Clients wait for one attempt with each peer, and for as long as a peer differs. The alarm names no member, because the
highest revision need not have the wanted data: a restore can raise that of an old file.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.actors.corruption.initial import RETRY_S_MAX, RETRY_S_MIN
from actcd.actors.messages.state_questions import CurrentRevision
from actcd.core.alarms.corruption import WHOLE_CLUSTER
from actcd.core.alarms.revisions import RevisionReads, describe_revisions

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from concurrent.futures import Future

    from actcd.actors.corruption.findings import Findings
    from actcd.actors.corruption.hashes import MemberHashes
    from actcd.actors.pending_replies import PendingReplies
    from actcd.actors.read_index import ReadIndexQueue
    from actcd.core.clock import Clock
    from actcd.core.membership.member import Member
    from actcd.core.types import MemberId

FIRST_TIMEOUT_S: Final = 3.0
"""Timeout of a request to a peer while clients wait. A slower peer is compared later."""
LATER_TIMEOUT_S: Final = 60.0


@dataclass
class _Peer:
    due_s: float | None = 0.0
    """Time of the next attempt; None while one is under way."""
    retry_s: float = RETRY_S_MIN
    differs: bool = False


class _Attempt(NamedTuple):
    """One comparison with a peer."""

    member: MemberId
    timeout_s: float
    is_repeat: bool
    """Whether it has to confirm a difference that the attempt just before it has found."""


class RevisionCheck:
    """Resolves *agreed* once no peer is known to differ."""

    def __init__(
        self,
        cluster_id: int,
        local: MemberId,
        restored_revision: int,
        agreed: Future[None],
        replies: PendingReplies,
        reads: ReadIndexQueue[Callable[[], None]],
        hashes: MemberHashes,
        findings: Findings,
        clock: Clock,
        compare_hashes: Callable[[MemberId], None],
    ) -> None:
        self._cluster_id = cluster_id
        self._local = local
        self._restored_revision = restored_revision
        self._agreed = agreed
        self._replies = replies
        self._reads = reads
        self._hashes = hashes
        self._findings = findings
        self._clock = clock
        self._compare_hashes = compare_hashes
        self._left: dict[MemberId, _Peer] = {}
        """The peers that have not passed yet."""
        self._revisions: dict[MemberId, int] = {}
        self._is_report_due = False

    def may_blame(self, member: MemberId) -> bool:
        """Return False if *member* may have begun with other data. It could be the only one with the right data."""
        return self._agreed.done() and member not in self._left and not self._has_difference()

    def _has_difference(self) -> bool:
        return any(peer.differs for peer in self._left.values())

    def start(self) -> None:
        """Compare all peers, as soon as there is a leader."""
        is_first_start = self._local not in self._published()

        def begin() -> None:  # a new member knows its peers only after a read
            self._left = {member: _Peer() for member in self._hashes.others()}
            for member in self._left:
                if is_first_start or member in self._published():
                    self._compare(member)
            self._conclude()

        self._reads.add(begin, self._clock.monotonic_s())

    @property
    def is_waiting(self) -> bool:
        return bool(self._left)

    def tick(self, now_s: float) -> None:
        """Repeat the comparison with the peers that are left."""
        for member, peer in list(self._left.items()):
            if peer.due_s is None:
                continue
            if member not in self._hashes.others():
                del self._left[member]
                self._conclude()
            elif now_s >= peer.due_s and member in self._published():
                self._compare(member)

    def _members(self) -> Sequence[Member]:
        return self._hashes.cluster.members if self._hashes.cluster else ()

    def _published(self) -> set[MemberId]:
        """Return the members that have run in this cluster.

        Another one may have missed the restore. It then stops by itself, and must not raise the alarm before.
        """
        return {member.id for member in self._members() if member.client_urls}

    def _read_own(self, then: Callable[[int], None]) -> None:
        self._reads.add(partial(self._replies.query, CurrentRevision(), then), self._clock.monotonic_s())

    def _compare(self, member: MemberId, *, is_repeat: bool = False) -> None:
        """Begin three consecutive reads of the revision: this member's, the peer's, and this member's again."""
        self._left[member].due_s = None
        timeout_s = LATER_TIMEOUT_S if self._agreed.done() else FIRST_TIMEOUT_S
        attempt = _Attempt(member, timeout_s, is_repeat)
        self._read_own(partial(self._on_first_read, attempt))

    def _on_first_read(self, attempt: _Attempt, before: int) -> None:
        then = partial(self._on_peer_read, attempt, before)
        self._hashes.request_revision(self._cluster_id, attempt.member, then, attempt.timeout_s)

    def _on_peer_read(self, attempt: _Attempt, before: int, peer: int, is_linearizable: bool) -> None:
        if peer:
            self._read_own(partial(self._on_last_read, attempt, before, peer, is_linearizable))
        else:  # the peer has not reported its revision
            self._retry_later(attempt.member)

    def _on_last_read(self, attempt: _Attempt, before: int, peer: int, is_linearizable: bool, after: int) -> None:
        member = attempt.member
        reads = RevisionReads(before, peer, after, is_linearizable, self._restored_revision)
        self._revisions[self._local] = after
        self._revisions[member] = peer
        if not reads.differ:
            del self._left[member]
            if reads.needs_hashes:
                self._compare_hashes(member)
            self._conclude()
        elif attempt.is_repeat:
            self._left[member].differs = True
            self._is_report_due = True
            self._findings.raise_alarm(WHOLE_CLUSTER)
            self._retry_later(member)
        else:  # the peer's read takes two requests, and a crash between them lowers its revision for a while
            self._compare(member, is_repeat=True)

    def _retry_later(self, member: MemberId) -> None:
        peer = self._left[member]
        is_awaited = member not in self._published()  # tick() then asks it as soon as it has started
        peer.due_s = self._clock.monotonic_s() + (0.0 if is_awaited else peer.retry_s)
        peer.retry_s = min(2 * peer.retry_s, RETRY_S_MAX)
        self._conclude()

    def _conclude(self) -> None:
        """Report a difference, or let clients in, unless an attempt is under way."""
        if any(peer.due_s is None for peer in self._left.values()):
            return
        if self._is_report_due:
            self._is_report_due = False
            named = {each.name or each.hex_id: self._revisions.get(each.id, 0) for each in self._members()}
            self._findings.report_revisions(describe_revisions(named))
        if not self._has_difference() and not self._agreed.done():
            self._agreed.set_result(None)

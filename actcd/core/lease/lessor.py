"""The expiry of leases.

Every member has a lessor, which is notified when leases are granted and revoked. Only the leader's is primary
(`promote`) and measures time. It does not use keys or raft: LeaseActor proposes to revoke expired leases, and the
lessor removes them when the revocation is applied.

The time is passed in as monotonic seconds. Behaviour: section Lease of the etcd v3 API. After a change of leader, a
lease may live longer than its TTL, but never shorter.
"""

from __future__ import annotations

from heapq import heapify, heappop, heappush
from itertools import islice
from math import ceil, inf
from typing import TYPE_CHECKING, NamedTuple

from actcd.core.errors import NotPrimaryLessor

if TYPE_CHECKING:
    from collections.abc import Iterable, KeysView

    from actcd.core.types import LeaseId

EXPIRIES_PER_S_MAX = 750
"""Maximum number of leases that a new primary lets expire per second. etcd revokes at most 1000 per second."""

STEP_LEASES_MAX = 3000
"""Maximum number of leases that one step visits. A million at once would delay heartbeats, and depose the leader."""

OVERDUE_S = 20.0
"""This long after its expiry, a lease is revoked even if its id seems to be granted again. Otherwise a user without
permissions could keep it, with a stream of revocations and grants that all fail."""

_STALE_ENTRIES_MAX = 1000
"""A heap is rebuilt when it has this many more entries than twice the number of leases."""


class Checkpoint(NamedTuple):
    """The remaining time of a lease in whole seconds, to be replicated to all members."""

    lease_id: LeaseId
    remaining_s: int


class _Lease:
    """The TTL of one lease, and its times, which are valid only during the promotion with the number `promotion`.

    `queued_s` and `checkpoint_queued_s` identify its valid heap entries; all others are stale.

    `on_their_way` counts the checkpoints that this primary has proposed and that are not applied yet; proposals may be
    lost. The former primary, unaware of this one, may have renewed the lease until `former_until_s`, if the lease
    existed by then.
    """

    __slots__ = (
        "checkpoint_due_s",
        "checkpoint_queued_s",
        "expiry_s",
        "former_until_s",
        "on_their_way",
        "promotion",
        "queued_s",
        "ttl_s",
    )

    def __init__(self, ttl_s: int, promotion: int) -> None:
        self.ttl_s = ttl_s
        self.promotion = promotion
        self.on_their_way = 0
        self.former_until_s = 0.0
        self.expiry_s = inf
        self.queued_s = inf
        self.checkpoint_due_s = inf
        self.checkpoint_queued_s = inf


class _Spreading:
    """Hands out whole seconds, each to at most EXPIRIES_PER_S_MAX leases."""

    def __init__(self) -> None:
        self._counts: dict[int, int] = {}
        self._later: dict[int, int] = {}
        """For each full second a later one, before which all are full."""

    def take(self, second: int) -> int:
        """Return the first free second from *second* on."""
        full = []
        while second in self._later:
            full.append(second)
            second = self._later[second]
        for each in full:
            self._later[each] = second
        count = self._counts[second] = self._counts.get(second, 0) + 1
        if count >= EXPIRIES_PER_S_MAX:
            self._later[second] = second + 1
        return second


class Lessor:
    """Measures the time of leases. Belongs to LeaseActor.

    Each heap has one valid entry per lease, which is due no later than the lease. A renewal only changes the lease.
    When the outdated entry is due, it is replaced by one with the current time.
    """

    def __init__(self, *, retry_s: float, in_flight_max: int, checkpoint_interval_s: float = inf) -> None:
        """Create a lessor that is not primary.

        If a lease from `expired` still exists after *retry_s*, `expired` returns it again. At most *in_flight_max*
        leases are being revoked at a time. A *checkpoint_interval_s* of infinity disables checkpoints.
        """
        self._retry_s = retry_s
        self._in_flight_max = in_flight_max
        self._checkpoint_interval_s = checkpoint_interval_s
        self._primary = False
        self._leases: dict[LeaseId, _Lease] = {}
        self._checkpoints: dict[LeaseId, int] = {}
        """The remaining seconds in the last applied checkpoint, which is all that the next primary knows."""
        self._promotion = 0
        self._inherited: list[LeaseId] = []
        """Leases from before the promotion that may have no times yet, the oldest last."""
        self._promoted_s = self._inherited_from_s = 0.0
        self._uses_checkpoints = True
        self._spreading = _Spreading()
        self._heap: list[tuple[float, LeaseId]] = []
        self._checkpoint_heap: list[tuple[float, LeaseId]] = []
        # Time of the next attempt for each lease. Insertion order is also the order of the times.
        self._in_flight: dict[LeaseId, float] = {}

    @property
    def primary(self) -> bool:
        """Whether this is the leader's lessor."""
        return self._primary

    def __len__(self) -> int:
        return len(self._leases)

    def __contains__(self, lease_id: LeaseId) -> bool:
        return lease_id in self._leases

    def granted(self, lease_id: LeaseId, ttl_s: int, now_s: float) -> None:
        """Add a lease that was granted, or that the store contained at the start."""
        lease = self._leases[lease_id] = _Lease(ttl_s, self._promotion)
        self._checkpoints.pop(lease_id, None)
        if self._primary:
            lease.expiry_s = now_s + ttl_s
            self._queue(lease_id, lease)
            self._schedule_checkpoint(lease_id, lease, now_s)

    def revoked(self, lease_id: LeaseId) -> None:
        """Remove a lease. An unknown one has no effect."""
        self._leases.pop(lease_id, None)
        self._checkpoints.pop(lease_id, None)
        self._in_flight.pop(lease_id, None)

    def checkpoint(self, lease_id: LeaseId, remaining_s: int) -> None:
        """Record an applied checkpoint: promote will give the lease only this much time. 0 means its whole TTL."""
        lease = self._leases.get(lease_id)
        if lease is None or not remaining_s:
            self._checkpoints.pop(lease_id, None)
            return
        self._checkpoints[lease_id] = remaining_s
        if lease.on_their_way:
            lease.on_their_way -= 1

    def clearings(self, limit: int) -> list[Checkpoint]:
        """Return a checkpoint of 0 for at most *limit* of the leases that have one applied."""
        return [Checkpoint(lease_id, 0) for lease_id in islice(self._checkpoints, limit)]

    def checkpoint_refused(self, lease_id: LeaseId) -> None:
        """Record that a checkpoint from `due_checkpoints` was not proposed."""
        lease = self._leases.get(lease_id)
        if lease is not None and lease.on_their_way:
            lease.on_their_way -= 1

    def checkpointed(self, lease_id: LeaseId) -> bool:
        """Return whether a checkpoint of 0 must be applied before a renewal of this lease may be acknowledged.

        Without it, the next leader would use the remaining time from before the renewal, and the lease would expire
        early. Raises NotPrimaryLessor.
        """
        lease = self._timed(lease_id)
        return lease is not None and (lease_id in self._checkpoints or lease.on_their_way > 0)

    def renew(self, lease_id: LeaseId, now_s: float) -> int | None:
        """Renew the lease and return its TTL, or None if it is unknown or expired. Raises NotPrimaryLessor."""
        lease = self._timed(lease_id)
        if lease is None or lease.expiry_s <= now_s:
            return None
        lease.expiry_s = max(now_s, lease.former_until_s) + lease.ttl_s
        if lease.expiry_s < lease.queued_s:  # possible after promote, which extends leases beyond their TTL
            self._queue(lease_id, lease)
        if lease.checkpoint_due_s == inf:
            self._schedule_checkpoint(lease_id, lease, now_s)
        else:
            lease.checkpoint_due_s = now_s + self._checkpoint_interval_s
        return lease.ttl_s

    def remaining_s(self, lease_id: LeaseId, now_s: float) -> float | None:
        """Return the lease's remaining seconds, 0 if it has expired but is not revoked yet, None if it is unknown.

        Raises NotPrimaryLessor.
        """
        lease = self._timed(lease_id)
        return None if lease is None else max(0.0, lease.expiry_s - now_s)

    def ttl_s(self, lease_id: LeaseId) -> int | None:
        """Return the granted TTL, or None if the lease is unknown."""
        lease = self._leases.get(lease_id)
        return None if lease is None else lease.ttl_s

    def expired(self, now_s: float, limit: int) -> list[LeaseId]:
        """Return at most *limit* leases to revoke now, the earliest expiry first. Empty unless primary.

        Each lease counts as in flight until it is revoked or due for another attempt.
        """
        self._requeue_unanswered(now_s)
        limit = min(limit, self._in_flight_max - len(self._in_flight))
        due: list[LeaseId] = []
        while self._heap and self._heap[0][0] <= now_s and len(due) < limit:
            queued_s, lease_id = heappop(self._heap)
            lease = self._leases.get(lease_id)
            if lease is None or lease.queued_s != queued_s:
                continue
            lease.queued_s = inf
            if lease.expiry_s > queued_s:  # renewed since then; it may have expired again, but is queued again
                self._queue(lease_id, lease)
            else:
                due.append(lease_id)
                self._in_flight[lease_id] = now_s + self._retry_s
        return due

    @property
    def in_flight(self) -> KeysView[LeaseId]:
        return self._in_flight.keys()

    def postpone(self, lease_ids: Iterable[LeaseId]) -> None:
        """Let the next call of `expired` return these leases again, unless they are revoked."""
        for lease_id in lease_ids:
            if self._in_flight.pop(lease_id, None) is not None:
                self._queue(lease_id, self._leases[lease_id])

    def is_overdue(self, lease_id: LeaseId, now_s: float) -> bool:
        """Return whether a lease from `expired` has outlived its time by OVERDUE_S."""
        return now_s - self._leases[lease_id].expiry_s >= OVERDUE_S

    def due_checkpoints(self, now_s: float, limit: int) -> list[Checkpoint]:
        """Return at most *limit* checkpoints to propose now.

        A lease longer than the interval gets one checkpoint per interval, starting at its last renewal.
        """
        due: list[Checkpoint] = []
        for _ in range(STEP_LEASES_MAX):
            if not self._checkpoint_heap or self._checkpoint_heap[0][0] > now_s or len(due) >= limit:
                break
            queued_s, lease_id = heappop(self._checkpoint_heap)
            lease = self._leases.get(lease_id)
            if lease is None or lease.checkpoint_queued_s != queued_s:
                continue
            if lease.checkpoint_due_s > now_s:
                self._queue_checkpoint(lease_id, lease)
            elif lease.expiry_s > now_s:
                remaining_s = ceil(lease.expiry_s - now_s)
                if remaining_s < lease.ttl_s:
                    due.append(Checkpoint(lease_id, remaining_s))
                    lease.on_their_way += 1
                self._schedule_checkpoint(lease_id, lease, now_s)
        return due

    def promote(self, now_s: float, extend_s: float, *, uses_checkpoints: bool = True) -> None:
        """Become primary. Each lease expires after its remaining time or TTL, plus *extend_s*.

        The extension covers renewals that the former leader acknowledged and this member does not know. Call `inherit`
        until it returns False. Renewals need not wait for that.
        """
        self.demote()
        self._primary = True
        self._promotion += 1
        self._promoted_s, self._inherited_from_s = now_s, now_s + extend_s
        self._uses_checkpoints = uses_checkpoints
        self._inherited = list(reversed(self._leases))
        self.inherit()

    def inherit(self) -> bool:
        """Give some more leases from before the promotion their times. Return whether any are left."""
        for _ in range(min(STEP_LEASES_MAX, len(self._inherited))):
            self._timed(self._inherited.pop())
        return bool(self._inherited)

    def demote(self) -> None:
        """Stop being primary, so that no lease expires here."""
        self._primary = False
        self._in_flight.clear()
        self._heap, self._checkpoint_heap, self._inherited = [], [], []
        self._spreading = _Spreading()

    def expiries(self) -> dict[LeaseId, float]:
        """Return the expiry time of each lease; infinity if it has none. The caller sorts them in steps."""
        promotion = self._promotion if self._primary else None
        return {id_: lease.expiry_s if lease.promotion == promotion else inf for id_, lease in self._leases.items()}

    def _timed(self, lease_id: LeaseId) -> _Lease | None:
        """Return the lease with valid times, or None if it is unknown. Raises NotPrimaryLessor."""
        if not self._primary:
            raise NotPrimaryLessor
        lease = self._leases.get(lease_id)
        if lease is not None and lease.promotion != self._promotion:
            length_s = self._checkpoints.get(lease_id, lease.ttl_s) if self._uses_checkpoints else lease.ttl_s
            lease.promotion = self._promotion
            lease.on_their_way = 0  # those that were committed have been applied before the promotion
            lease.former_until_s = self._inherited_from_s
            lease.expiry_s = self._inherited_from_s + self._spreading.take(length_s)
            self._queue(lease_id, lease)
            self._schedule_checkpoint(lease_id, lease, self._promoted_s)
        return lease

    def _requeue_unanswered(self, now_s: float) -> None:
        while self._in_flight:
            lease_id, retry_s = next(iter(self._in_flight.items()))
            if retry_s > now_s:
                return
            del self._in_flight[lease_id]
            self._queue(lease_id, self._leases[lease_id])

    def _queue(self, lease_id: LeaseId, lease: _Lease) -> None:
        lease.queued_s = lease.expiry_s
        heappush(self._heap, (lease.expiry_s, lease_id))
        if not self._inherited and len(self._heap) > 2 * len(self._leases) + _STALE_ENTRIES_MAX:
            self._heap = [(lease.queued_s, id_) for id_, lease in self._leases.items() if lease.queued_s != inf]
            heapify(self._heap)

    def _schedule_checkpoint(self, lease_id: LeaseId, lease: _Lease, now_s: float) -> None:
        if lease.expiry_s - now_s > self._checkpoint_interval_s:
            lease.checkpoint_due_s = now_s + self._checkpoint_interval_s
            self._queue_checkpoint(lease_id, lease)
        else:
            lease.checkpoint_due_s = lease.checkpoint_queued_s = inf

    def _queue_checkpoint(self, lease_id: LeaseId, lease: _Lease) -> None:
        lease.checkpoint_queued_s = lease.checkpoint_due_s
        heappush(self._checkpoint_heap, (lease.checkpoint_due_s, lease_id))
        if not self._inherited and len(self._checkpoint_heap) > 2 * len(self._leases) + _STALE_ENTRIES_MAX:
            leases = self._leases.items()
            self._checkpoint_heap = [
                (it.checkpoint_queued_s, id_) for id_, it in leases if it.checkpoint_queued_s != inf
            ]
            heapify(self._checkpoint_heap)

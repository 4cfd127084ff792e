"""The proposals that an actor makes for its member, such as the revocation of an expired lease, and their durations."""

from __future__ import annotations

from itertools import takewhile
from typing import TYPE_CHECKING, Final

from actcd.actors.messages.raft import Propose
from actcd.actors.messages.serve import Completed, ProposalsDropped
from actcd.core.apply.entry_kinds import metric_label
from actcd.core.metrics import SYNC_BOUNDS_S, Histogram, Sample

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.actors.runtime.address import Address
    from actcd.core.clock import Clock
    from actcd.core.request_id import RequestIds
    from actcd.core.types import LeaseId, RequestId, Term
    from actcd.proto.raft_internal_pb2 import InternalRaftRequest

FAILED_AFTER_S: Final = 7.0
"""A proposal without a result after this time counts as failed (etcd's default timeout of a request). A change of
leader can lose one without a notification."""


class OwnProposals:
    """Belongs to the actor *proposer*, which passes the results that it receives to `note`."""

    def __init__(
        self, ids: RequestIds, raft: Address[Propose], proposer: Address[ProposalsDropped], clock: Clock
    ) -> None:
        self._ids = ids
        self._raft = raft
        self._proposer = proposer
        self._clock = clock
        self._pending: dict[RequestId, tuple[str, float]] = {}
        """The kind and the time of each proposal without a result, oldest first."""
        self._durations: dict[tuple[str, str], Histogram] = {}

    def propose(
        self, *requests: InternalRaftRequest, led_term: Term | None = None, leases: Sequence[Sequence[LeaseId]] = ()
    ) -> RequestId:
        """Give each request an id, and propose them together. Return the id of the last."""
        now_s = self._clock.monotonic_s()
        self._forget_lost(now_s)
        proposals = []
        for request in requests:
            request.header.ID = request_id = self._ids.make()
            self._pending[request_id] = metric_label(request), now_s
            proposals.append((request_id, request.SerializeToString()))
        self._raft.tell(Propose(proposals, self._proposer, led_term, leases))
        return proposals[-1][0]

    def note(self, result: Completed | ProposalsDropped) -> None:
        """Count the proposals that have ended. As in etcd, one that was applied is a success, even with an error."""
        now_s = self._clock.monotonic_s()
        ended = [each for each, _ in result.outcomes] if isinstance(result, Completed) else result.request_ids
        for request_id in ended:
            if request_id in self._pending:
                self._end(request_id, now_s, succeeded=isinstance(result, Completed))

    def samples(self) -> list[Sample]:
        self._forget_lost(self._clock.monotonic_s())
        return [
            Sample("etcd_server_request_duration_seconds", times.distribution(), labels)
            for labels, times in self._durations.items()
        ]

    def _forget_lost(self, now_s: float) -> None:
        lost = takewhile(lambda pending: now_s - pending[1][1] > FAILED_AFTER_S, self._pending.items())
        for request_id, (_, since_s) in list(lost):
            self._end(request_id, since_s + FAILED_AFTER_S, succeeded=False)

    def _end(self, request_id: RequestId, ended_s: float, *, succeeded: bool) -> None:
        kind, since_s = self._pending.pop(request_id)
        labels = (kind, str(succeeded).lower())
        self._durations.setdefault(labels, Histogram(SYNC_BOUNDS_S)).observe(ended_s - since_s)

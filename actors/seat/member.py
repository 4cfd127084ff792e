"""The part of SeatActor that talks to the other actors of a running member."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple, assert_never

from actcd.actors.corruption.hashes import MemberHashes
from actcd.actors.messages.disk_space import ObserveDiskSpace
from actcd.actors.messages.membership import ChangeMembers, MoveLeader, PromoteMember
from actcd.actors.messages.peer_transport import ObserveActivity
from actcd.actors.messages.raft_questions import CurrentPosition
from actcd.actors.messages.state_questions import ActiveAlarms, CopyMark, CurrentCluster, CurrentRevision, FileSizes
from actcd.core.alarms.corruption import PeerHash
from actcd.core.errors import EtcdError
from actcd.core.membership.change import add_member_change, remove_member_change, update_member_change
from actcd.core.raft.bootstrap import BOOTSTRAP_TERM
from actcd.core.seats.leader_step import Add, CompareHashes, Move, Promote, Remove, Transfer
from actcd.proto.rpc_pb2 import AlarmType

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    import structlog

    from actcd.actors.messages.apply import ApplyMessage, LocalQuery
    from actcd.actors.messages.common import PeerActivityUpdate, Reply
    from actcd.actors.messages.membership import MembershipMessage
    from actcd.actors.messages.metrics import Collect
    from actcd.actors.messages.peer_transport import PeerTransportMessage
    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.messages.serve import DiskSpaceUpdate
    from actcd.actors.pending_replies import PendingReplies
    from actcd.actors.runtime.address import Address
    from actcd.actors.runtime.scheduler import Scheduler
    from actcd.core.alarms.corruption import Answer
    from actcd.core.clock import Clock
    from actcd.core.membership.cluster import Cluster
    from actcd.core.mvcc.upkeep.hashing import HashKv
    from actcd.core.seats.memory import Memory
    from actcd.core.seats.report import LogPosition, Report
    from actcd.core.types import MemberId

HASH_LAG_S: Final = 0.3
"""Time for the others to apply the revision that the leader has hashed."""

HASH_TIMEOUT_S_MIN: Final = 5.0
HASH_TIME_FACTOR: Final = 10


class MemberRefs(NamedTuple):
    apply: Address[ApplyMessage]
    raft: Address[RaftMessage]
    peers: Address[PeerTransportMessage]
    membership: Address[MembershipMessage]
    space: Address[ObserveDiskSpace]
    extensions: Address[Collect] | None


class _NoApply:
    def tell(self, message: LocalQuery) -> None:
        raise AssertionError(f"a seat without a member has nobody to ask: {message}")


NO_APPLY: Final = _NoApply()


class SeatedMember:
    def __init__(
        self,
        local: MemberId,
        refs: MemberRefs,
        replies: PendingReplies,
        actor: Address[Reply | PeerActivityUpdate | DiskSpaceUpdate],
        scheduler: Scheduler,
        clock: Clock,
        logger: structlog.stdlib.BoundLogger,
    ) -> None:
        self._local = local
        self._refs = refs
        self._replies = replies
        self._actor = actor
        self._hashes = MemberHashes(local, replies, refs.peers, scheduler, actor)
        self._clock = clock
        self._logger = logger
        self._delayed: tuple[float, Callable[[], None]] | None = None

    def subscribe(self) -> None:
        self._refs.peers.tell(ObserveActivity(self._actor))
        self._refs.space.tell(ObserveDiskSpace(self._actor, writes=False))

    def tick(self) -> None:
        if self._delayed is not None and self._clock.monotonic_s() >= self._delayed[0]:
            (_, then), self._delayed = self._delayed, None
            then()

    def describe(self, own: Report, then: Callable[[Report], None]) -> None:
        """Call *then* with *own*, completed by the state of the store and of raft."""

        def with_cluster(cluster: Cluster) -> None:
            known = own._replace(
                members=tuple(cluster.members), removed=tuple(cluster.removed), cluster_version=cluster.version
            )
            self._replies.query(ActiveAlarms(), partial(with_alarms, known))

        def with_alarms(known: Report, alarms: Sequence[tuple[MemberId, int]]) -> None:
            alarmed = tuple(member for member, alarm in alarms if alarm == AlarmType.CORRUPT)
            known = known._replace(alarmed=alarmed, is_full=any(alarm == AlarmType.NOSPACE for _, alarm in alarms))
            self._replies.query(CopyMark(), partial(with_mark, known))

        def with_mark(known: Report, mark: bytes) -> None:
            self._replies.query(FileSizes(), partial(with_sizes, known._replace(is_copy=bool(mark))))

        def with_sizes(known: Report, sizes: tuple[int, int]) -> None:
            known = known._replace(files_bytes=sizes[0], needed_bytes=sizes[1])
            self._replies.query(CurrentRevision(), partial(with_revision, known))

        def with_revision(known: Report, revision: int) -> None:
            self._replies.query_raft(self._refs.raft, CurrentPosition(), partial(with_log, known, revision))

        def with_log(known: Report, revision: int, log: LogPosition) -> None:
            is_blank = own.is_blank and log.last_term <= BOOTSTRAP_TERM
            then(known._replace(revision=revision, log=log, is_blank=is_blank))

        self._replies.query(CurrentCluster(), with_cluster)

    def carry_out(
        self,
        step: Add | Promote | Remove | Move | Transfer | CompareHashes,
        memory: Memory,
        then: Callable[[str], None],
    ) -> None:
        """Take *step* as the leader. Call *then* with a reason to wait if it has failed, otherwise with ""."""
        if isinstance(step, CompareHashes):
            others = [member for member in step.members if member != self._local]
            self._hashes.own(partial(self._ask_for_hashes, others, memory, then, self._clock.monotonic_s()))
            return
        member, change = step.member, type(step).__name__.lower()

        def with_outcome(outcome: object) -> None:
            if isinstance(outcome, EtcdError):
                then(f"another attempt to {change} {member.name or member.hex_id}: {outcome.text}")
                return
            reason = {"reason": step.reason} if isinstance(step, Remove) else {}
            self._logger.info("followed the list", change=change, seat=member.name, changed_id=member.hex_id, **reason)
            then("")

        token, tell = self._replies.expect(with_outcome), self._refs.membership.tell
        match step:
            case Add():
                tell(ChangeMembers(token, add_member_change(member), self._actor, is_listed=True))
            case Remove():
                tell(ChangeMembers(token, remove_member_change(member.id), self._actor))
            case Move():
                tell(ChangeMembers(token, update_member_change(member.id, member.peer_urls), self._actor))
            case Promote():
                tell(PromoteMember(token, member.id, self._actor, may_forward=False))
            case Transfer():
                tell(MoveLeader(token, member.id, self._actor))
            case _:
                assert_never(step)

    def _ask_for_hashes(
        self, others: list[MemberId], memory: Memory, then: Callable[[str], None], began_s: float, own: HashKv
    ) -> None:
        def with_answers(answers: dict[MemberId, Answer]) -> None:
            hashes = {
                member: answer.made.hash
                for member, answer in answers.items()
                if isinstance(answer, PeerHash) and answer.made.compact_revision == own.compact_revision
            }
            copies = self._hashes.copies(answers)
            is_complete = len(hashes) == len(others)
            memory.keep_hashes(
                {self._local: own.hash, **hashes}, self._clock.monotonic_s(), is_complete=is_complete, copies=copies
            )
            then("")

        # This request blocks the seat's rounds, so its timeout is a multiple of the time that the local hash took.
        timeout_s = HASH_TIMEOUT_S_MIN + HASH_TIME_FACTOR * (self._clock.monotonic_s() - began_s)
        is_latest = own.revision == own.compact_revision
        ask = partial(self._hashes.request, others, own.revision, with_answers, timeout_s, is_latest=is_latest)
        self._delayed = (self._clock.monotonic_s() + HASH_LAG_S, ask)

"""The writes of one listener's clients, within the limits of quota, disk and memory."""

from __future__ import annotations

from functools import partial
from random import Random
from typing import TYPE_CHECKING, Final

from actcd.actors.messages.apply import HurryRemoval
from actcd.actors.messages.raft import Propose
from actcd.actors.messages.serve import DiskSpaceUpdate
from actcd.actors.serve.held_writes import HeldWrites
from actcd.core.alarms.disk_space import BOUNDLESS_BYTES
from actcd.core.alarms.quota import GrowthBudget, Room
from actcd.core.apply.cost import deletion_cost
from actcd.core.apply.guarded import touches
from actcd.core.auth.rules import ANONYMOUS, AuthInfo
from actcd.core.errors import EtcdError, MemberBehind, NoSpace, RequestTooLarge, TooManyRequests, UserEmpty
from actcd.core.raft.lag import LagLevel
from actcd.core.types import LeaseId, MemberId, RequestId, Term
from actcd.core.wire import tags
from actcd.core.wire.varint import field
from actcd.net import supervision
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from actcd.proto.rpc_pb2 import AlarmRequest, AlarmType
from actcd.services.concurrency.inner import InnerCall
from actcd.services.extension_routes import LED_TERM, ExtensionRoutes
from actcd.services.interceptors.auth import refuse
from actcd.services.interceptors.request_keys import key_of_write
from actcd.services.pending_write import PendingWrite

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.extensions.write_guards import WriteGuards
    from actcd.actors.messages.serve import ServeMessage
    from actcd.actors.runtime.address import Address
    from actcd.actors.serve.authenticator import Authenticator
    from actcd.actors.serve.held_writes import HeldWrite
    from actcd.actors.serve.options import ActorRefs, ServerOptions
    from actcd.actors.serve.prefix_limits import PrefixLimits
    from actcd.actors.serve.proposal_queue import ProposalQueue
    from actcd.actors.serve.reads import ServerReads
    from actcd.core.request_id import RequestIds
    from actcd.net.rpc import Call, Status
    from actcd.proto.rpc_pb2 import DeleteRangeRequest, TxnRequest

ACCEPTED_DELETION_BYTES: Final = 256 << 10
"""Deletions up to this cost are accepted even on a full disk, so that clients can always free space in steps. The last
part of the reserve has room for them."""

_AWAITED: Final = (Room.AFTER_REMOVAL, Room.AFTER_MEASUREMENT)


class ServerWrites:
    """Implements services.server.Writes. Belongs to the listener's thread."""

    def __init__(
        self,
        refs: ActorRefs,
        listener: Address[ServeMessage],
        member_id: MemberId,
        request_ids: RequestIds,
        options: ServerOptions,
        proposals: ProposalQueue,
        reads: ServerReads,
        authenticator: Authenticator,
        prefix_limits: PrefixLimits,
        schedule_flush: Callable[[], float],
        now_s: Callable[[], float],
    ) -> None:
        """*schedule_flush* flushes *proposals* at the end of this turn of the loop, and returns the turn's time."""
        self._refs = refs
        self._listener = listener
        self._member_id = member_id
        self._ids = request_ids
        self._lease_ids = Random(request_ids.make())
        self._options = options
        self._request_bytes_max = options.limits.request_bytes_max
        self._proposals = proposals
        self._reads = reads
        self._authenticator = authenticator
        self._prefix_limits = prefix_limits
        self._schedule_flush = schedule_flush
        self._now_s = now_s
        self._budget = GrowthBudget(options.quota)
        self._held = HeldWrites()
        self._disk = DiskSpaceUpdate(BOUNDLESS_BYTES, BOUNDLESS_BYTES)
        self.guards: WriteGuards | None = None
        self._guarded: tuple[bytes, ...] = ()
        """The prefixes of all guards."""
        self._is_inside = False
        self._alarm_proposed = False
        """Whether the alarm was proposed since the last tick. etcd proposes it for every rejected write."""

    # -- for services ------------------------------------------------------------------------------------------------

    @property
    def fits_bytes(self) -> int:
        return self._budget.fits_bytes

    @property
    def quota_bytes(self) -> int:
        limit_bytes = self._options.quota.limit_bytes
        return -1 if limit_bytes is None else limit_bytes

    @property
    def refuses_growth(self) -> bool:
        return self._disk.refuses_growth

    def propose_growing(self, call: Call, tag: bytes, body: bytes, cost: int) -> None:
        room = self._room_for(cost)
        if room not in _AWAITED:
            self._propose_if_enough(call, tag, body, room)
        elif not self._held.add(call, tag, body, cost, self._now_s()):
            refuse(call, TooManyRequests())
        elif len(self._held) == 1:
            self._hurry()

    def check_deletions(self, call: Call, request: DeleteRangeRequest | TxnRequest) -> bool:
        space_bytes = self._disk.entries_bytes
        if deletion_cost(request, self._reads.view.reader.key_index) <= max(space_bytes, ACCEPTED_DELETION_BYTES):
            return True
        self._refuse_growth(call, raise_alarm=False)
        return False

    def propose(self, call: Call, tag: bytes, body: bytes, *, as_caller: bool = True) -> None:
        refusal = self._refusal()
        if refusal is not None and not (isinstance(call, InnerCall) and call.caller.is_admitted):
            refuse(call, refusal)
            return
        if as_caller and self._authenticator.rules.enabled:
            deny = partial(self._deny, call, tag, body)
            self._authenticator.identify(call, partial(self._propose_as, call, tag, body), deny)
            return
        self._guard(call, tag, body, None)

    def make_lease_id(self) -> LeaseId:
        return LeaseId(self._lease_ids.getrandbits(63) or 1)  # random, because leases outlive their members' processes

    # -- for the listener --------------------------------------------------------------------------------------------

    def set_extensions(self, additions: ExtensionRoutes) -> None:
        assert self.guards is not None
        self.guards.replace(additions.guards)
        self._guarded = additions.guarded_prefixes()
        self._is_inside = additions.is_inside

    def set_data_bytes(self, data_bytes: int, is_shrinking: bool) -> None:
        has_shrunk = self._budget.is_shrinking and not is_shrinking
        self._budget.set_data_bytes(data_bytes, is_shrinking)
        if has_shrunk:
            self._review_held()

    def set_disk(self, disk: DiskSpaceUpdate) -> None:
        self._disk = disk
        self._budget.set_disk_bytes(disk.growth_bytes - self._proposals.pending_bytes, is_full=disk.refuses_growth)
        self._review_held()

    def tick(self) -> None:
        self._alarm_proposed = False
        self._review_held()
        if self._held:
            self._hurry()

    def fail_held(self, status: Status) -> None:
        self._held.review(lambda _write: False, lambda write: write.call.fail(status))

    # -- steps -------------------------------------------------------------------------------------------------------

    def _room_for(self, cost: int) -> Room:
        return self._budget.room_for(cost, self._proposals.pending_bytes)

    def _propose_if_enough(self, call: Call, tag: bytes, body: bytes, room: Room) -> None:
        if room is Room.ENOUGH:
            self.propose(call, tag, body)
        else:  # a full disk raises no alarm in the cluster, because it concerns only this member
            self._refuse_growth(call, raise_alarm=room is Room.OVER_QUOTA)

    def _hurry(self) -> None:
        if self._budget.is_shrinking:
            self._refs.apply.tell(HurryRemoval())

    def _review_held(self) -> None:
        self._held.review(self._must_wait, self._release)

    def _must_wait(self, write: HeldWrite) -> bool:
        return self._room_for(write.cost) in _AWAITED and self._now_s() < write.until_s

    def _release(self, write: HeldWrite) -> None:
        self._propose_if_enough(write.call, write.tag, write.body, self._room_for(write.cost))

    def _refusal(self) -> EtcdError | None:
        """Return why this member accepts no new write now."""
        if self._disk.entries_bytes <= 0:
            return NoSpace()
        if self._reads.lag_level is LagLevel.FAR_BEHIND:
            return MemberBehind()
        return None

    def _deny(self, call: Call, tag: bytes, body: bytes, error: EtcdError) -> None:
        self._authenticator.note_refusal(call, error, key_of_write(tag, body))
        refuse(call, error)

    def _refuse_growth(self, call: Call, *, raise_alarm: bool) -> None:
        deny = partial(self._deny, call, b"", b"")

        def refuse_known(identity: AuthInfo) -> None:
            # Anonymous clients must not be able to raise the alarm, which blocks the writes of all others.
            try:
                self._authenticator.rules.check_known(identity)
            except UserEmpty as error:
                deny(error)
                return
            refuse(call, NoSpace())
            if raise_alarm and not self._alarm_proposed:
                self._propose_alarm()

        if self._authenticator.rules.enabled:
            self._authenticator.identify(call, refuse_known, deny)
        else:
            refuse_known(ANONYMOUS)

    def _propose_alarm(self) -> None:
        self._alarm_proposed = True
        alarm = AlarmRequest(action=AlarmRequest.ACTIVATE, memberID=self._member_id, alarm=AlarmType.NOSPACE)
        _, header = self._ids.make_with_header()
        data = InternalRaftRequest(alarm=alarm).SerializeToString() + header
        self._refs.raft.tell(Propose([(RequestId(0), data)], self._listener))

    def _propose_as(self, call: Call, tag: bytes, body: bytes, identity: AuthInfo) -> None:
        if identity == ANONYMOUS and tag != tags.ENTRY_AUTH_STATUS:
            # The request would be rejected when it is applied, but anonymous clients must not fill the log.
            self._reads.read(call, lambda _view: self._reject_anonymous(call, tag, body))
            return
        self._guard(call, tag, body, identity)

    def _guard(self, call: Call, tag: bytes, body: bytes, identity: AuthInfo | None) -> None:
        """Let the guards check a request that concerns them. *identity* is None for an entry without a user."""
        if self.guards is not None and len(self._guarded) > 0 and touches(tag, body, self._guarded):
            then = partial(self._propose_checked, call, tag, body, identity)
            self.guards.check(call, tag, body, identity or ANONYMOUS, self._is_inside, then)
        else:
            self._propose_checked(call, tag, body, identity)

    def _propose_checked(self, call: Call, tag: bytes, body: bytes, identity: AuthInfo | None) -> None:
        if self._prefix_limits.is_active and not self._within_limits(call, tag, body, identity or ANONYMOUS):
            return
        if identity is None:
            request_id, header = self._ids.make_with_header()
        else:
            request_id, header = self._ids.make_with_identity(identity.user, identity.revision)
        self._enqueue(call, tag, request_id, field(tag, body) + header)

    def _within_limits(self, call: Call, tag: bytes, body: bytes, identity: AuthInfo) -> bool:
        self._prefix_limits.is_store_nearly_full = self._budget.is_nearly_full(self._proposals.pending_bytes)
        retry = partial(self.propose, call, tag, body)
        return self._prefix_limits.admit(call, tag, body, self._reads.view, self._authenticator.rules, identity, retry)

    def _reject_anonymous(self, call: Call, tag: bytes, body: bytes) -> None:
        if self._authenticator.rules.enabled:
            self._deny(call, tag, body, UserEmpty())
        else:
            self.propose(call, tag, body)  # auth was disabled through another member, which this one has learned now

    def _enqueue(self, call: Call, tag: bytes, request_id: RequestId, data: bytes) -> None:
        size_bytes = len(data)
        if size_bytes > self._request_bytes_max:
            refuse(call, RequestTooLarge())
        elif not self._proposals.has_room(has_priority=self._options.revokes_first and tag == tags.ENTRY_LEASE_REVOKE):
            refuse(call, TooManyRequests())
        else:
            self._budget.spend(size_bytes)
            write = PendingWrite(request_id, call, self._schedule_flush(), tag, data, supervision.owner())
            if self._is_inside and LED_TERM in call.metadata:
                self._proposals.propose_as_leader(write, Term(int(call.metadata[LED_TERM][0])))
            else:
                self._proposals.add(write)

"""The Cluster service, and Maintenance.MoveLeader."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from actcd.core.errors import EtcdError, MemberBadUrls, MemberNotFound
from actcd.core.membership.change import add_member_change, remove_member_change, update_member_change
from actcd.core.membership.member import Member, checked_peer_urls
from actcd.core.types import MemberId
from actcd.core.wire import tags
from actcd.core.wire.varint import field
from actcd.proto.rpc_pb2 import Member as ClientMember
from actcd.proto.rpc_pb2 import (
    MemberAddRequest,
    MemberListRequest,
    MemberListResponse,
    MemberPromoteRequest,
    MemberRemoveRequest,
    MemberUpdateRequest,
    MoveLeaderRequest,
)
from actcd.services.decode import decode
from actcd.services.errors import status_of
from actcd.services.interceptors.auth import admit, is_root

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.net.rpc import Call
    from actcd.services.server import EtcdServer

    WithMembers = Callable[[Sequence[bytes] | EtcdError], None]


class ClusterService:
    """Handles etcdserverpb.Cluster for one listener."""

    def __init__(self, node: EtcdServer) -> None:
        self._node = node

    def member_list(self, call: Call, payload: bytes) -> None:
        """List the members as this member knows them, or linearizably."""
        request = decode(call, MemberListRequest, payload)
        if request is None:
            return
        with_members = self._answer(call)
        if request.linearizable:
            self._node.reads.read(call, lambda _view: self._node.queries.members(with_members))
        else:
            self._node.queries.members(with_members)

    def member_add(self, call: Call, payload: bytes) -> None:
        """Add a voter or a learner."""
        request = decode(call, MemberAddRequest, payload)
        if request is None:
            return
        try:
            member = Member.added(request.peerURLs, is_learner=request.isLearner, now_s=self._node.wall_s())
        except EtcdError as error:
            call.fail(status_of(error))
            return

        def reply(members: Sequence[bytes] | EtcdError) -> None:
            if isinstance(members, EtcdError):
                call.fail(status_of(members))
                return
            added = ClientMember(ID=member.id, peerURLs=member.peer_urls, isLearner=member.is_learner)
            own = field(tags.MEMBER_ADD_RESPONSE_MEMBER, added.SerializeToString())
            listed = b"".join(tags.MEMBER_ADD_RESPONSE_MEMBERS + encoded[1:] for encoded in members)
            call.reply(self._node.headers.encode(0, self._node.status.term) + own + listed)

        # Permissions are checked last: as in etcd, every client gets errors about the URLs.
        admit(self._node, call, is_root, lambda: self._node.queries.change_members(add_member_change(member), reply))

    def member_remove(self, call: Call, payload: bytes) -> None:
        """Remove a member permanently."""
        request = decode(call, MemberRemoveRequest, payload)
        if request is not None:
            self._node.queries.change_members(remove_member_change(MemberId(request.ID)), self._answer(call))

    def member_update(self, call: Call, payload: bytes) -> None:
        """Change the peer URLs of a member."""
        request = decode(call, MemberUpdateRequest, payload)
        if request is None:
            return
        try:
            change = update_member_change(MemberId(request.ID), checked_peer_urls(request.peerURLs))
        except MemberBadUrls:
            self._node.queries.members(partial(_refuse_update, call, request.ID))
            return
        self._node.queries.change_members(change, self._answer(call))

    def member_promote(self, call: Call, payload: bytes) -> None:
        """Promote a learner to a voter."""
        request = decode(call, MemberPromoteRequest, payload)
        if request is not None:
            self._node.queries.promote_member(MemberId(request.ID), self._answer(call))

    def move_leader(self, call: Call, payload: bytes) -> None:
        """Transfer the leadership to another voter.  The response is empty."""
        request = decode(call, MoveLeaderRequest, payload)
        if request is None:
            return

        def reply(error: EtcdError | None) -> None:
            if error is None:
                call.reply(b"")
            else:
                call.fail(status_of(error))

        self._node.queries.move_leader(MemberId(request.targetID), reply)

    def _answer(self, call: Call) -> WithMembers:
        def reply(members: Sequence[bytes] | EtcdError) -> None:
            if isinstance(members, EtcdError):
                call.fail(status_of(members))
            else:
                # Responses of this service contain no revision.
                call.reply(self._node.headers.encode(0, self._node.status.term) + b"".join(members))

        return reply


def _refuse_update(call: Call, member_id: int, members: Sequence[bytes]) -> None:
    """Refuse bad URLs.  etcd does not check them, so an unknown member gets the same error as there."""
    is_member = any(member_id == each.ID for each in MemberListResponse.FromString(b"".join(members)).members)
    call.fail(status_of(MemberBadUrls() if is_member else MemberNotFound()))

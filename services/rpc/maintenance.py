"""The Maintenance service: status, hashes, alarms, defragmentation and downgrades."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core import crc32c
from actcd.core.errors import EtcdError, MemberBehind, NoLeader, UnknownMethod
from actcd.core.membership.downgrade import validate_downgrade_target
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.mvcc.upkeep.hashing import hash_all, hash_kv_steps
from actcd.core.wire import tags
from actcd.proto.membership_pb2 import DowngradeInfoSetRequest
from actcd.proto.rpc_pb2 import (
    AlarmMember,
    AlarmRequest,
    AlarmResponse,
    DefragmentRequest,
    DefragmentResponse,
    DowngradeInfo,
    DowngradeRequest,
    DowngradeResponse,
    HashKVRequest,
    HashKVResponse,
    HashRequest,
    HashResponse,
    StatusRequest,
    StatusResponse,
)
from actcd.services.decode import decode, decode_entry, reencode
from actcd.services.errors import status_of
from actcd.services.interceptors.auth import admit, is_known, is_root
from actcd.services.rpc.health import Health

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.core.mvcc.upkeep.hashing import HashKv
    from actcd.core.mvcc.view import View
    from actcd.core.steps import Steps
    from actcd.core.types import MemberId
    from actcd.net.rpc import Call
    from actcd.services.server import EtcdServer


class MaintenanceService:
    """Handles etcdserverpb.Maintenance for one listener."""

    def __init__(self, node: EtcdServer, health: Health | None = None) -> None:
        """*health* is notified of defragmentations."""
        self._node = node
        self._health = health or Health()

    def status(self, call: Call, payload: bytes) -> None:
        """Return the status of this member."""
        if decode(call, StatusRequest, payload) is None:
            return
        node = self._node

        def with_alarms(alarms: Sequence[tuple[MemberId, int]]) -> None:
            node.queries.data_size(lambda data_bytes: call.reply(self._status(alarms, data_bytes)))

        node.queries.alarms(with_alarms)

    def _status(self, alarms: Sequence[tuple[MemberId, int]], data_bytes: int) -> bytes:
        node = self._node
        answer = StatusResponse(
            version=node.status.server_version,
            dbSize=data_bytes,
            dbSizeInUse=data_bytes,
            leader=node.leader,
            raftIndex=node.status.commit_index,
            raftTerm=node.status.term,
            raftAppliedIndex=node.reads.view.applied_index,
            isLearner=node.status.is_learner,
            dbSizeQuota=node.writes.quota_bytes,
            storageVersion=node.status.storage_version,
            downgradeInfo=DowngradeInfo(
                enabled=node.status.downgrade.enabled, targetVersion=node.status.downgrade.target
            ),
        )
        if not node.leader:
            answer.errors.append(NoLeader.text)
        if node.is_behind:
            answer.errors.append(MemberBehind.text)
        answer.errors.extend(alarm_text(member, alarm) for member, alarm in alarms)
        return node.header() + answer.SerializeToString()

    def alarm(self, call: Call, payload: bytes) -> None:
        """List alarms for any user; raise or clear them through raft, for administrators only."""
        request = decode_entry(call, AlarmRequest, tags.ENTRY_ALARM, payload)
        if request is None:
            return
        node = self._node
        if request.action == AlarmRequest.GET:
            # A read instead of a log entry as in etcd, because alarms must be visible when the disk is full.
            admit(node, call, is_known, lambda: self._list_alarms(node.reads.times.alarm_list(call), request.alarm))
        else:
            admit(node, call, is_root, lambda: node.writes.propose(call, tags.ENTRY_ALARM, reencode(request)))

    def _list_alarms(self, call: Call, wanted: int) -> None:
        def answer(alarms: Sequence[tuple[MemberId, int]]) -> None:
            listed = AlarmResponse()
            for member, alarm in alarms:
                if wanted in {0, alarm}:
                    listed.alarms.add(memberID=member, alarm=alarm)
            call.reply(self._node.header() + listed.SerializeToString())

        if self._node.writes.refuses_growth:  # this member may be unable to catch up
            self._node.queries.alarms(answer)
        else:
            self._node.reads.read(call, lambda _view: self._node.queries.alarms(answer))

    def defragment(self, call: Call, payload: bytes) -> None:
        """Return unused space to the file system.  Other requests do not wait for it."""
        if decode(call, DefragmentRequest, payload) is None:
            return
        ended = self._health.defragmentation()

        def done(outcome: object) -> None:
            ended()
            if isinstance(outcome, EtcdError):
                call.fail(status_of(outcome))
            else:
                call.reply(DefragmentResponse().SerializeToString())

        self._node.queries.defragment(done)

    def downgrade(self, call: Call, payload: bytes) -> None:
        """Prepare the cluster for members of the previous release, or cancel that."""
        request = decode(call, DowngradeRequest, payload)
        if request is None:
            return
        node = self._node

        def answer() -> None:
            version = node.status.cluster_version.rpartition(".")[0]
            call.reply(node.header() + DowngradeResponse(version=version).SerializeToString())

        def with_view(view: View) -> None:
            if request.action == DowngradeRequest.CANCEL:
                if node.status.downgrade.enabled:
                    node.writes.propose(
                        call, tags.ENTRY_DOWNGRADE_INFO_SET, DowngradeInfoSetRequest().SerializeToString()
                    )
                else:
                    answer()  # as since etcd 3.6; 3.5 returns an error
                return
            try:
                is_alone = len(list(view.bucket_items(Bucket.MEMBERS))) == 1
                target = validate_downgrade_target(
                    request.version, node.status.cluster_version, node.status.downgrade, is_alone=is_alone
                )
            except EtcdError as error:
                call.fail(status_of(error))
                return
            if request.action == DowngradeRequest.VALIDATE:
                answer()
            else:
                wanted = DowngradeInfoSetRequest(enabled=True, ver=str(target))
                node.writes.propose(call, tags.ENTRY_DOWNGRADE_INFO_SET, wanted.SerializeToString())

        if request.action in DowngradeRequest.DowngradeAction.values():
            node.reads.read(call, with_view)
        else:
            call.fail(status_of(UnknownMethod()))

    def hash(self, call: Call, payload: bytes) -> None:
        """Return a hash of the whole store."""
        if decode(call, HashRequest, payload) is None:
            return

        def hashed(view: View) -> Steps[bytes]:
            header = self._node.header()
            made = yield from hash_all(view.pin(), crc32c.extend)
            return header + HashResponse(hash=made).SerializeToString()

        self._node.reads.run(call, hashed)

    def hash_kv(self, call: Call, payload: bytes) -> None:
        """Return a hash of the keys at a revision, to compare members."""
        request = decode(call, HashKVRequest, payload)
        if request is None:
            return
        node = self._node

        def with_view(found: tuple[View, HashKv | None]) -> None:
            view, made = found
            header = node.headers.encode(view.revision, node.status.term)

            def hashed(_newest: View) -> Steps[bytes]:
                result = made or (yield from hash_kv_steps(view, request.revision, crc32c.extend))
                answer = HashKVResponse(
                    hash=result.hash, compact_revision=result.compact_revision, hash_revision=result.revision
                )
                return header + answer.SerializeToString()

            node.reads.run(call, hashed)

        node.queries.hash_question(request.revision, with_view)


def alarm_text(member: MemberId, alarm: int) -> str:
    """Return an alarm as Status shows it: in the text format of protobuf, with Go's spacing."""
    return str(AlarmMember(memberID=member, alarm=alarm)).strip().replace(": ", ":").replace("\n", " ")  # type: ignore[arg-type]

"""Apply entries that change the cluster: its members, their attributes, its version, and downgrades."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core.apply.conf_state import decode_conf_state, encode_conf_state
from actcd.core.apply.v2_request import Attributes, ClusterVersion, decode_v2_request
from actcd.core.errors import EtcdError, without_traceback
from actcd.core.membership.cluster import DOWNGRADE_KEY, Cluster
from actcd.core.membership.downgrade import Downgrade
from actcd.core.membership.member import MalformedMember
from actcd.core.membership.version import is_lower
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.raft.confchange import InvalidConfChangeError, apply_change, members, simplified
from actcd.core.raft.messages import ConfChange, ConfChangeType, ConfChangeV2
from actcd.core.types import MemberId, RequestId
from actcd.core.version import STORAGE_VERSION, storage_note
from actcd.proto.rpc_pb2 import (
    DowngradeResponse,
)

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.core.apply.effects import Effects
    from actcd.core.apply.v2_request import V2Request
    from actcd.core.membership.member import Member
    from actcd.core.mvcc.store import Store
    from actcd.core.raft.messages import ConfState
    from actcd.proto.raft_internal_pb2 import InternalRaftRequest


class MembershipApplier:
    """The cluster and raft's configuration, with their copies in the store. A part of Applier."""

    def __init__(
        self, store: Store, header: Callable[[], bytes], effects: Callable[[], Effects], learners_max: int
    ) -> None:
        """Load the state from *store*. *header* returns a response header, *effects* those of the current batch."""
        self._store = store
        self._header = header
        self._effects = effects
        self.cluster = Cluster.load(store.bucket_items, learners_max=learners_max)
        self.conf_state = decode_conf_state(store.bucket_get(Bucket.META, b"confState"))
        self._record_layout()  # a snapshot from another member has that member's layout version
        self.handlers: dict[str, Callable[[InternalRaftRequest], bytes]] = {
            "cluster_version_set": self._set_cluster_version,
            "cluster_member_attr_set": self._set_attributes,
            "downgrade_info_set": self._set_downgrade,
            # only in logs that etcd's own tests have written
            "downgrade_version_test": lambda _request: self._header(),
        }

    def _set_attributes(self, request: InternalRaftRequest) -> bytes:
        asked = request.cluster_member_attr_set
        attributes = asked.member_attributes
        return self._record_attributes(MemberId(asked.member_ID), attributes.name, tuple(attributes.client_urls))

    def _record_attributes(self, member_id: MemberId, name: str, client_urls: tuple[str, ...]) -> bytes:
        member = self.cluster.set_attributes(member_id, name, client_urls)
        if member is not None:
            self._store_member(member)
            self._effects().cluster_changed = True
        return self._header()

    def _set_cluster_version(self, request: InternalRaftRequest) -> bytes:
        return self._record_version(request.cluster_version_set.ver)

    def _record_version(self, version: str) -> bytes:
        self._effects().version_fell |= is_lower(version, self.cluster.version)
        self.cluster.version = version
        self._effects().cluster_changed = True
        self._store.bucket_put(Bucket.CLUSTER, b"clusterVersion", version.encode())
        self._record_layout()
        return self._header()

    def _record_layout(self) -> None:
        """Keep the stored layout version equal to the cluster version."""
        wanted = storage_note(self.cluster.version)
        if wanted is None or wanted == (self._store.bucket_get(Bucket.META, STORAGE_VERSION) or b""):
            return
        if wanted:
            self._store.bucket_put(Bucket.META, STORAGE_VERSION, wanted)
        else:
            self._store.bucket_delete(Bucket.META, STORAGE_VERSION)

    def _set_downgrade(self, request: InternalRaftRequest) -> bytes:
        asked, cluster = request.downgrade_info_set, self.cluster
        cluster.downgrade = Downgrade(asked.ver if asked.enabled else "")
        self._store.bucket_put(Bucket.CLUSTER, DOWNGRADE_KEY, cluster.downgrade.to_json())
        self._effects().cluster_changed = True
        return self._header() + DowngradeResponse(version=cluster.version.rpartition(".")[0]).SerializeToString()

    def apply_v2(self, request: V2Request) -> None:
        decoded = decode_v2_request(request)
        if isinstance(decoded, Attributes):
            self._record_attributes(decoded.member, decoded.name, decoded.client_urls)
        elif isinstance(decoded, ClusterVersion):
            self._record_version(decoded.version)

    def apply_conf_change(self, change: ConfChange | ConfChangeV2) -> None:
        change = simplified(change)
        if isinstance(change, ConfChangeV2):
            self._apply_joint_change(change)
            return
        effects = self._effects()
        try:
            conf_state = apply_change(self.conf_state, change)
            member = self.cluster.apply(change)
        except (EtcdError, MalformedMember, InvalidConfChangeError) as error:
            # The change was validated before it was proposed. If it is not valid any more, it has no effect on any
            # member.
            effects.conf_changes.append(None)
            if isinstance(error, EtcdError):
                effects.outcomes.append((RequestId(change.id), without_traceback(error)))
            return
        if member is not None:
            self._store_member(member)
        elif change.type is ConfChangeType.REMOVE_NODE:
            self._store_removed(change.node_id)
        self._switch(conf_state, change)
        effects.outcomes.append((RequestId(change.id), self._header()))

    def _apply_joint_change(self, change: ConfChangeV2) -> None:
        try:
            conf_state = apply_change(self.conf_state, change)
            settled, gone = self.cluster.settle(members(self.conf_state), members(conf_state), conf_state.learners)
        except EtcdError, InvalidConfChangeError:
            self._effects().conf_changes.append(None)
            return
        for member in settled:
            self._store_member(member)
        for member_id in gone:
            self._store_removed(member_id)
        self._switch(conf_state, change)

    def _switch(self, conf_state: ConfState, change: ConfChange | ConfChangeV2) -> None:
        self.conf_state = conf_state
        self._store.bucket_put(Bucket.META, b"confState", encode_conf_state(conf_state))
        self._effects().conf_changes.append(change)
        self._effects().cluster_changed = True

    def _store_removed(self, member_id: MemberId) -> None:
        key = f"{member_id:x}".encode()
        self._store.bucket_delete(Bucket.MEMBERS, key)
        self._store.bucket_put(Bucket.MEMBERS_REMOVED, key, b"removed")

    def _store_member(self, member: Member) -> None:
        self._store.bucket_put(Bucket.MEMBERS, member.hex_id.encode(), member.to_json())

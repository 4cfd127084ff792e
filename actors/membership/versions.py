"""A part of MembershipActor: the leader requests the members' versions, and proposes the cluster's version."""

from __future__ import annotations

from functools import partial
from math import inf
from typing import TYPE_CHECKING

from actcd.actors.messages.state_questions import AppliedTerm
from actcd.core.membership.downgrade import is_complete, version_to_lower_to
from actcd.core.membership.version import Version
from actcd.core.membership.version_monitor import VersionSchedule, decide_cluster_version, parse_version_response
from actcd.core.version import MIN_CLUSTER_VERSION, release_of
from actcd.proto.membership_pb2 import ClusterVersionSetRequest
from actcd.proto.raft_internal_pb2 import InternalRaftRequest

if TYPE_CHECKING:
    from actcd.actors.membership.surroundings import Surroundings
    from actcd.actors.messages.peer_transport import PeerResponse
    from actcd.actors.own_proposals import OwnProposals
    from actcd.core.types import MemberId, RequestId


class ClusterVersion:
    """During a downgrade, it checks the versions every *downgrade_check_s*."""

    def __init__(
        self, around: Surroundings, proposals: OwnProposals, server_version: str, downgrade_check_s: float
    ) -> None:
        self._around = around
        self._proposals = proposals
        self._server_version = Version.parse(server_version)
        self._release = release_of(server_version)
        self._schedule = VersionSchedule(downgrade_check_s)
        self._proposed: RequestId | None = None
        """The proposal that has no result yet."""

    def follow_leader(self) -> None:
        if not self._around.role.is_leader:
            self._proposed = None  # the proposal may have been lost without a notification
        self._schedule.check_soon()

    def complete(self, request_id: RequestId) -> None:
        if request_id == self._proposed:
            self._proposed = None
            self._around.logger.info("set cluster version", cluster_version=self._around.cluster.version)

    def drop(self, request_id: RequestId) -> None:
        if request_id == self._proposed:
            self._proposed = None

    @property
    def due_s(self) -> float:
        around = self._around
        is_checking = around.role.is_leader and (around.cluster.downgrade.enabled or not self._is_settled())
        return self._schedule.due_s if is_checking else inf

    def tick(self, now_s: float) -> None:
        around, cluster = self._around, self._around.cluster
        if self._schedule.begin_check(
            now_s,
            is_leader=around.role.is_leader,
            is_downgrading=cluster.downgrade.enabled,
            is_settled=self._is_settled(),
        ):
            around.replies.query(AppliedTerm(), self._ask_members)

    def _is_settled(self) -> bool:
        cluster = self._around.cluster
        return len(cluster.members) < 2 and cluster.version == self._release

    def _ask_members(self, applied_term: int) -> None:
        around = self._around
        if applied_term < around.role.term:
            # The latest changes by earlier leaders may not be applied here yet. etcd also waits for the first entry of
            # its term.
            self._schedule.check_soon()
            return
        reported: dict[MemberId, Version | None] = {}
        asked = [member.id for member in around.cluster.members]

        def with_version(member: MemberId, version: Version | None) -> None:
            reported[member] = version
            if len(reported) == len(asked):
                self._propose(list(reported.values()))

        def with_response(member: MemberId, response: PeerResponse | None) -> None:
            with_version(member, None if response is None else parse_version_response(response.body))

        for member in asked:
            if member == around.local:
                with_version(member, self._server_version)
            else:
                around.ask(member, "GET", "/version", partial(with_response, member))

    def _propose(self, reported: list[Version | None]) -> None:
        around = self._around
        if not around.role.is_leader or self._proposed is not None:
            return
        cluster, downgrade = around.cluster, around.cluster.downgrade
        request = InternalRaftRequest()
        if downgrade.enabled and is_complete(reported, downgrade):
            around.logger.info("the cluster has been downgraded", target_version=downgrade.target)
            request.downgrade_info_set.SetInParent()
        else:
            version = (
                version_to_lower_to(cluster.version, reported, downgrade)
                if downgrade.enabled
                else decide_cluster_version(cluster.version, reported, MIN_CLUSTER_VERSION)
            )
            if version is None:
                return
            request.cluster_version_set.CopyFrom(ClusterVersionSetRequest(ver=version))
        # Propose it only in this term, because the next leader requests the versions itself, and they may have changed.
        self._proposed = self._proposals.propose(request, led_term=around.role.term)

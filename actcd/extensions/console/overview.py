"""The data of the overview page: metrics of the last ten minutes, the members, and current problems."""

from __future__ import annotations

from collections import defaultdict
from itertools import count
from typing import TYPE_CHECKING, Final, cast

from actcd.core.seats.failing_extensions import FailingExtension, failing_extensions
from actcd.extensions.console.access import Denied
from actcd.extensions.console.advice import notices
from actcd.extensions.console.calls import as_json
from actcd.extensions.console.history import ROUND_TRIPS, SYNCS, LastMinute, MetricsHistory, Snapshot, archives_in
from actcd.extensions.console.pending import PendingRequests, Timeout, Visitor, reply_to
from actcd.proto import rpc_pb2 as pb
from actcd.proto.paths import PATHS
from actcd.release import COMMIT, VERSION

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.actors.messages.extension import FailedWork
    from actcd.extension import (
        Metrics,
        NodeApi,
        SlowRequest,
    )
    from actcd.extensions.console.history import ArchiveState
    from actcd.extensions.console.members import Members, MemberState, MemberSyncs
    from actcd.extensions.console.pending import Answer, Question

WATCHED_S: Final = 1.5
UNWATCHED_S: Final = 10.0
"""Intervals between points of the history, while the overview is open and while it is not."""

OTHERS_S: Final = 0.5
"""How long the overview waits for the other members. One that takes longer is shown with its previous state."""

FIRST_TOKEN: Final = -100
"""Requests that wait for the other members count down from here, below the tokens of the node and the archive."""


class Overview:
    """Samples this member's metrics, and collects the state of the other members."""

    def __init__(self, node: NodeApi, pending: PendingRequests, members: Members) -> None:
        self._node = node
        self._pending = pending
        self._members = members
        self._history = MetricsHistory()
        self._metrics = Snapshot(())
        self._slow: Sequence[SlowRequest] = ()
        self._failing: Sequence[FailingExtension] = ()
        self._failed: Sequence[FailedWork] = ()
        self._others: dict[str, MemberState] = {}
        self._times: defaultdict[tuple[str, ...], LastMinute] = defaultdict(LastMinute)
        """Durations of disk syncs by member id (none for this member), and of round trips by member id in
        hexadecimal."""
        self._sampled_s = float("-inf")
        self._tokens = count(FIRST_TOKEN, -1)
        self._waiting_tokens: list[int] = []

    def update_member(self, message: MemberState) -> None:
        self._members.finished(message)
        self._others[message.id] = message
        if not self._members.awaits_status:
            for token in self._waiting_tokens.copy():
                self._pending.resume(token, message)

    def update_syncs(self, message: MemberSyncs) -> None:
        self._members.finished(message)
        if message.syncs is not None:
            self._times[SYNCS, message.id].add(self._node.clock.monotonic_s(), message.syncs)

    async def sample(self, age_s: float) -> None:
        """Read the metrics of this member, unless the last ones are less than *age_s* old."""
        now_s = self._node.clock.monotonic_s()
        if now_s - self._sampled_s < age_s:
            return
        self._sampled_s = now_s
        token = self._pending.ask(self._node.metrics)
        metrics = cast("Metrics", await reply_to(token))
        clock = self._node.clock
        self._metrics = Snapshot(metrics.samples)
        self._slow = metrics.slow_requests
        self._failing = failing_extensions(metrics.samples)
        self._failed = metrics.failed_work
        now_s = clock.monotonic_s()
        self._history.add(now_s, clock.wall_s(), self._metrics)
        for family in (SYNCS, ROUND_TRIPS):
            for labels, times in self._metrics.times(family).items():
                self._times[family, *labels].add(now_s, times)

    async def archives(self) -> list[ArchiveState]:
        """Return the archives whose writers run at this member."""
        await self.sample(WATCHED_S)
        return [each for each in archives_in(self._metrics) if each.lag_s is not None]

    async def answer(self, visitor: Visitor, question: Question) -> Answer:
        """Return the members, current problems, and the points of the history after *since*.

        Only root gets what concerns other clients, archives and extensions.
        """
        since = question.get("since", 0)
        if not isinstance(since, int | float):
            raise Denied(400, "since is not a number")
        await self.sample(WATCHED_S)
        listed = await self._pending.call(PATHS["MemberList"], pb.MemberListRequest(), pb.MemberListResponse)
        status = await self._ask_all(listed.members)
        members = [self._member(each, status) for each in sorted(listed.members, key=lambda each: each.name)]
        archives = archives_in(self._metrics) if visitor.is_root else []
        found = notices(
            [each.labels for each in self._metrics.of("etcd_debugging_server_alarms")],
            members,
            disk_full=self._metrics.total("actcd_disk_refuses_growth") > 0,
            archives=archives,
            failing=self._failing if visitor.is_root else (),
            failed=self._failed,
            follows_list=bool(self._metrics.of("actcd_cluster_waiting")),
        )
        return {
            "member": self._node.member_name,
            "member_id": str(self._node.member_id),
            "release": f"{VERSION} ({COMMIT})",
            "revision": str(status.header.revision),
            "members": members,
            "list": self._list(),
            "notices": [each._asdict() for each in found],
            "archives": [{**each._asdict(), "is_lag_known": each.is_lag_known} for each in archives],
            "points": self._history.since(since),
            "slow": [
                {**each._asdict(), "waited_for": self._history.cause(each.ended_s, each.took_s)}
                for each in reversed(self._slow if visitor.is_root else ())
            ],
        }

    async def leader(self, _visitor: Visitor, _question: Question) -> Answer:
        """Return whether this member knows a leader."""
        return {"known": bool((await self._status()).leader)}

    async def _status(self) -> pb.StatusResponse:
        return await self._pending.call(PATHS["Status"], pb.StatusRequest(), pb.StatusResponse)

    async def _ask_all(self, members: Sequence[pb.Member]) -> pb.StatusResponse:
        """Ask all *members* at the same time, so that their indexes can be compared.  Return this member's status."""
        for member in members:
            if self._node.member_id != member.ID:
                self._members.ask(str(member.ID), member.clientURLs)
        status = await self._status()
        if self._members.awaits_status:
            token = next(self._tokens)
            self._node.later(OTHERS_S, Timeout(token))
            self._waiting_tokens.append(token)
            await reply_to(token)
            self._waiting_tokens.remove(token)
        return status

    def _list(self) -> dict[str, object] | None:
        """Return the state of the seats, if the cluster follows the list `members`."""
        for waiting in self._metrics.of("actcd_cluster_waiting"):
            return {
                "tolerance": self._metrics.total("actcd_cluster_failure_tolerance"),
                "waiting": waiting.labels[0],
                "seats": [[*each.labels, bool(each.value)] for each in self._metrics.of("actcd_cluster_seat_healthy")],
            }
        return None

    def _member(self, member: pb.Member, own: pb.StatusResponse) -> dict[str, object]:
        """Return the state of *member*.  *own* is the status of this member."""
        number = str(member.ID)
        error = ""
        if self._node.member_id == member.ID:
            status, syncs = as_json(own), self._times[(SYNCS,)]
        else:
            state = self._others.get(number)
            status, error = ({}, "") if state is None else (state.status, state.error)
            syncs = self._times[SYNCS, number]
        responds = not error and (bool(status) or number in self._others)
        leads = not error and (status.get("leader") == number if status else own.leader == member.ID)
        return {
            "id": number,
            "name": member.name or "(not started)",
            "urls": list(member.clientURLs),
            "role": "leader" if leads else "learner" if member.isLearner else "follower" if responds else "unknown",
            "status": status,
            "error": error,
            "round_trip_s": None if error else self._times[ROUND_TRIPS, f"{member.ID:x}"].quantile(0.5),
            "sync_s": None if error else syncs.quantile(0.99),
        }

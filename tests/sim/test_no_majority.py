"""Without a majority, a member keeps nothing of the requests whose clients have given up."""

from __future__ import annotations

from typing import TYPE_CHECKING

from google.protobuf.message_factory import GetMessageClass

from actcd.proto import election_pb2, lock_pb2, rpc_pb2
from tests.sim.connections import Call
from tests.sim.leaks import sizes
from tests.sim.quiet import leader_of, quiet_cluster

if TYPE_CHECKING:
    import pytest

    from tests.sim.cluster import Cluster
    from tests.sim.member import SimMember

PATIENCE_S = 1.0
FORGOTTEN_S = 60.0
"""Longer than any request can wait, including its retries, requests between actors, and a round that waits behind
it."""


def ask_everything(cluster: Cluster, member: SimMember, *, patient: bool) -> int:
    """Make one well-formed call of each unary method; return the number of calls."""
    assert member.engine is not None, member.name
    requests = {
        f"/{service.full_name}/{method.name}": GetMessageClass(method.input_type)()
        for module in (rpc_pb2, election_pb2, lock_pb2)
        for service in module.DESCRIPTOR.services_by_name.values()
        for method in service.methods
    }
    requests["/etcdserverpb.KV/Put"] = rpc_pb2.PutRequest(key=b"k", value=b"v")
    requests["/etcdserverpb.KV/Range"] = rpc_pb2.RangeRequest(key=b"k")
    asked = 0
    for method, request in requests.items():
        if method not in member.engine.routes.unary:
            continue
        asked += 1
        call = Call(cluster, member, method, "impatient", request.SerializeToString(), lambda _status, _answer: None)
        if not patient:
            cluster.schedule.after(PATIENCE_S, call.leave)
    return asked


def test_without_a_majority_abandoned_requests_leave_nothing_behind(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise they would fill the memory while clients retry, and take effect much later."""
    cluster = quiet_cluster(monkeypatch)
    schedule = cluster.schedule
    leader_of(cluster)
    alone, *others = cluster.members
    schedule.run_until(schedule.now_s + 10.0)
    for member in others:
        member.end(power=False)
    schedule.run_until(schedule.now_s + FORGOTTEN_S)
    before = sizes(alone)
    for _ in range(20):
        assert ask_everything(cluster, alone, patient=False) > 30
        assert ask_everything(cluster, alone, patient=True) > 30
        schedule.run_until(schedule.now_s + 0.5)
    schedule.run_until(schedule.now_s + FORGOTTEN_S)
    grown = {name: (before.get(name), size) for name, size in sizes(alone).items() if size > before.get(name, 0)}
    assert not grown

"""The state of consensus in /debug/vars, with etcd's names and formats."""

from __future__ import annotations

import json

from actcd.actors.messages.raft_questions import RaftStatus
from tests.unit.core.raft.nodes import make_leader, make_node


def test_a_leader_shows_every_member() -> None:
    """Ids are hexadecimal, and states have etcd's names. The result can be encoded as JSON."""
    leader = make_leader()
    shown = json.loads(json.dumps(RaftStatus().answer(leader)))
    assert shown["id"] == shown["lead"] == f"{leader.id:x}"
    assert shown["raftState"] == "StateLeader"
    assert shown["progress"].keys() == {f"{member:x}" for member in leader.progress}
    states = {progress["state"] for progress in shown["progress"].values()}
    assert states <= {"StateProbe", "StateReplicate", "StateSnapshot"}


def test_a_follower_shows_itself() -> None:
    """The leader is still unknown, and only leaders track progress."""
    shown = RaftStatus().answer(make_node())
    assert (shown["raftState"], shown["lead"], shown["progress"]) == ("StateFollower", "0", {})

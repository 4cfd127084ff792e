"""A namespace: all keys of clients are stored below a prefix that clients do not see.  Pure.

The client's namespace (client/namespace.py) translates keys.  This one adds the names of locks and elections.
"""

from __future__ import annotations

from typing import Any, override

from actcd.client.namespace import KeyNamespace, MethodRewriter
from actcd.core.errors import EmptyKey
from actcd.proto import election_pb2, lock_pb2
from actcd.proto.paths import PATHS


class Namespace(KeyNamespace):
    """The namespace of all keys that begin with *prefix*, which is not empty."""

    @override
    def _empty_key(self) -> Exception:
        return EmptyKey()

    @override
    def _passages(self) -> dict[str, MethodRewriter]:
        election, lock = election_pb2, lock_pb2
        names = (self._enter_name, self._nothing)
        return super()._passages() | {
            PATHS["Lock"]: MethodRewriter(lock.LockRequest, names[0], lock.LockResponse, self._leave_key),
            PATHS["Unlock"]: MethodRewriter(lock.UnlockRequest, self._enter_key, lock.UnlockResponse, names[1]),
            PATHS["Campaign"]: MethodRewriter(
                election.CampaignRequest, names[0], election.CampaignResponse, self._leave_leader
            ),
            PATHS["Proclaim"]: MethodRewriter(
                election.ProclaimRequest, self._enter_leader, election.ProclaimResponse, names[1]
            ),
            PATHS["Leader"]: MethodRewriter(election.LeaderRequest, names[0], election.LeaderResponse, self._leave_kv),
            PATHS["Observe"]: MethodRewriter(election.LeaderRequest, names[0], election.LeaderResponse, self._leave_kv),
            PATHS["Resign"]: MethodRewriter(
                election.ResignRequest, self._enter_leader, election.ResignResponse, names[1]
            ),
        }

    def _enter_name(self, request: Any) -> None:  # any message with a name
        request.name = self.prefix + request.name

    def _enter_leader(self, request: Any) -> None:  # any message with a leader
        if request.HasField("leader"):
            request.leader.name = self.prefix + request.leader.name
            request.leader.key = self.prefix + request.leader.key

    def _leave_leader(self, answer: election_pb2.CampaignResponse) -> None:
        if answer.HasField("leader"):
            answer.leader.name = self.outside(answer.leader.name)
            answer.leader.key = self.outside(answer.leader.key)

    def _leave_kv(self, answer: election_pb2.LeaderResponse) -> None:
        if answer.HasField("kv"):
            self._leave_key(answer.kv)

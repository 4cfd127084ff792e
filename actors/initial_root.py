"""InitialRootActor: turns authentication on before a member serves clients, if its configuration requires users.

It asks through the log whether authentication is on, because the local store may be behind. If not, it proposes the
entries of `role add root`, `user add root`, `user grant-role root root` and `auth enable`, and asks again. Each of them
fails or changes nothing if its work is done. Members can therefore do this at the same time, continue after a crash,
and never change a password.
"""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING, assert_never, final, override

from actcd.actors.messages.apply import ObserveOutcomes
from actcd.actors.messages.common import SoftState, Tick
from actcd.actors.messages.raft import ObserveRole, Propose
from actcd.actors.messages.serve import Completed, ProposalsDropped
from actcd.actors.runtime.actor import Dispatcher, NodeActor
from actcd.core.auth.rules import ROOT_ROLE, ROOT_USER
from actcd.proto import rpc_pb2 as pb
from actcd.proto.auth_pb2 import UserAddOptions
from actcd.proto.raft_internal_pb2 import InternalRaftRequest

if TYPE_CHECKING:
    from concurrent.futures import Future

    import structlog

    from actcd.actors.messages.apply import ApplyMessage
    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.runtime.address import Address
    from actcd.core.request_id import RequestIds
    from actcd.core.types import RequestId

InitialRootMessage = SoftState | Completed | ProposalsDropped | Tick


def enabling(password_hash: str) -> list[InternalRaftRequest]:
    """Return the entries that lead from any state without authentication to one with it."""
    user = pb.AuthUserAddRequest(name=ROOT_USER, hashedPassword=password_hash, options=UserAddOptions())
    return [
        InternalRaftRequest(auth_role_add=pb.AuthRoleAddRequest(name=ROOT_ROLE)),
        InternalRaftRequest(auth_user_add=user),
        InternalRaftRequest(auth_user_grant_role=pb.AuthUserGrantRoleRequest(user=ROOT_USER, role=ROOT_ROLE)),
        InternalRaftRequest(auth_enable=pb.AuthEnableRequest()),
    ]


@final
class InitialRootActor(NodeActor[InitialRootMessage]):
    """Turns authentication on.

    Owns: its pending question. Tells: RaftActor. Resolves *secured* once. Fails when: never by itself.
    """

    def __init__(
        self,
        dispatcher: Dispatcher,
        *,
        password_hash: str,
        without_password: Exception,
        request_ids: RequestIds,
        retry_s: float,
        apply: Address[ApplyMessage],
        raft: Address[RaftMessage],
        secured: Future[None],
        logger: structlog.stdlib.BoundLogger,
    ) -> None:
        """*secured* gets the error *without_password* if authentication is off and *password_hash* is empty."""
        super().__init__(dispatcher)
        self._without_password = without_password
        self._password_hash = password_hash
        self._ids = request_ids
        self._retry_s = retry_s
        self._apply = apply
        self._raft = raft
        self._secured = secured
        self._logger = logger
        self._question: RequestId | None = None
        self._asked_s: float | None = None
        """Time of the first tick after the question."""

    def setup(self) -> None:
        """Subscribe to the results of proposals and to the leader."""
        self._apply.tell(ObserveOutcomes(self._ids.owner, self.actor_ref))
        self._raft.tell(ObserveRole(self.actor_ref))

    @override
    def handle(self, message: InitialRootMessage) -> None:
        if self._secured.done():
            return
        match message:
            case SoftState() if message.leader:  # the previous leader may have lost the question
                self._ask()
            case Tick() if self._question is not None:
                if self._asked_s is None:
                    self._asked_s = message.now_s
                elif message.now_s - self._asked_s > self._retry_s:
                    self._ask()
            case Completed():
                for request_id, outcome in message.outcomes:
                    if request_id == self._question and isinstance(outcome, bytes):
                        self._answered(pb.AuthStatusResponse.FromString(outcome))
            case SoftState() | Tick() | ProposalsDropped():
                pass  # the next leader or a later tick repeats the question
            case _:
                assert_never(message)

    @override
    def idle_until_s(self) -> float:
        return inf if self._secured.done() else -inf

    def _answered(self, status: pb.AuthStatusResponse) -> None:
        if status.enabled:
            self._secured.set_result(None)
        elif not self._password_hash:
            self._secured.set_exception(self._without_password)
        else:
            self._logger.info("turning authentication on, because certificates or initial-root-password-file is set")
            self._ask(*enabling(self._password_hash))

    def _ask(self, *before: InternalRaftRequest) -> None:
        proposals = []
        for request in (*before, InternalRaftRequest(auth_status=pb.AuthStatusRequest())):
            request.header.ID = request_id = self._ids.make()
            proposals.append((request_id, request.SerializeToString()))
        self._question, self._asked_s = proposals[-1][0], None
        self._raft.tell(Propose(proposals, self.actor_ref))

"""InitialRootActor: it reports success only when the log says that authentication is on."""

from concurrent.futures import Future

import pytest

from actcd.actors.initial_root import InitialRootActor
from actcd.actors.messages.common import SoftState, Tick
from actcd.actors.messages.raft import Propose
from actcd.actors.messages.serve import Completed
from actcd.core.errors import RequestTimeout
from actcd.core.request_id import RequestIds
from actcd.core.types import MemberId, Term
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from actcd.proto.rpc_pb2 import AuthStatusResponse
from tests.actors.dispatcher import TestDispatcher
from tests.support.fakes import FakeMailbox

FOLLOWS = SoftState(Term(2), MemberId(9), is_leader=False)
OFF, ON = (AuthStatusResponse(enabled=enabled).SerializeToString() for enabled in (False, True))
STAYS_OPEN = RuntimeError("it stays open")
QUESTION = ["auth_status"]
ENABLING = ["auth_role_add", "auth_user_add", "auth_user_grant_role", "auth_enable", *QUESTION]


class Start:
    def __init__(self, password_hash="aGFzaA=="):
        self.dispatcher, self.raft, self.secured = TestDispatcher(), FakeMailbox(), Future()
        self.actor = self.dispatcher.spawn(
            InitialRootActor,
            password_hash=password_hash,
            without_password=STAYS_OPEN,
            request_ids=RequestIds(MemberId(1), 1, 1),
            retry_s=7.0,
            apply=FakeMailbox(),
            raft=self.raft,
            secured=self.secured,
            logger=self.dispatcher.logger,
        )

    def tell(self, *messages):
        self.dispatcher.tell(self.actor, *messages)

    def answer(self, outcome):
        self.tell(Completed([(self.raft.of(Propose)[-1].proposals[-1][0], outcome)]))

    def batches(self):
        return [
            [
                field.name
                for _, data in message.proposals
                for field, _ in InternalRaftRequest.FromString(data).ListFields()
                if field.name != "header"
            ]
            for message in self.raft.of(Propose)
        ]


@pytest.mark.parametrize(("status", "error"), [(ON, None), (OFF, STAYS_OPEN)], ids=["on", "off"])
def test_without_a_password_authentication_must_be_on(status, error):
    start = Start(password_hash="")
    start.tell(FOLLOWS)
    start.answer(status)
    assert (start.secured.exception(0), start.batches()) == (error, [QUESTION])


def test_nothing_is_changed_if_authentication_is_on():
    start = Start()
    start.tell(FOLLOWS)
    start.answer(ON)
    start.tell(FOLLOWS, Tick(1.0), Tick(100.0))
    assert start.secured.done()
    assert start.batches() == [QUESTION]


def test_the_entries_are_proposed_until_authentication_is_on():
    start = Start()
    start.tell(FOLLOWS)
    start.answer(OFF)
    start.answer(OFF)
    assert not start.secured.done()
    start.answer(ON)
    assert start.secured.done()
    assert start.batches() == [QUESTION, ENABLING, ENABLING]


def test_a_question_without_an_answer_is_repeated_after_a_time_and_for_a_new_leader():
    start = Start()
    start.tell(SoftState(Term(1), MemberId(0), is_leader=False), Tick(1.0), Tick(50.0))
    assert start.batches() == []
    start.tell(FOLLOWS, Tick(51.0), Tick(57.0))
    start.answer(RequestTimeout())
    assert start.batches() == [QUESTION]
    start.tell(Tick(59.0), FOLLOWS._replace(term=Term(3)))
    assert start.batches() == [QUESTION] * 3
    assert not start.secured.done()

"""A RaftActor with recorded mailboxes, alone or as one of three members."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from actcd.actors.messages.apply import ApplyEntries
from actcd.actors.messages.common import Tick
from actcd.actors.messages.raft import (
    Applied,
    Propose,
    SetTransport,
    Step,
)
from actcd.actors.messages.wal import ObserveStalls
from actcd.actors.raft.actor import RaftActor
from actcd.core.raft.messages import (
    MessageType,
)
from actcd.core.raft.role import Role
from actcd.core.types import RequestId, Term
from tests.actors.dispatcher import TestDispatcher
from tests.support.fakes import FakeMailbox
from tests.unit.core.raft.nodes import make_node, message

if TYPE_CHECKING:
    from actcd.core.raft.node import RaftNode

FIRST_READ = 100


class Raft:
    """A RaftActor whose log and state machine the test operates, with a transport that records its messages."""

    def __init__(self, node: RaftNode, catch_up_entries: int = 5000) -> None:
        self.node = node
        self.dispatcher = TestDispatcher()
        self.wal = FakeMailbox()
        self.apply = FakeMailbox()
        self.carrier = FakeMailbox()
        self.asker = FakeMailbox()
        self.actor = self.dispatcher.spawn(
            RaftActor,
            node,
            self.wal,
            self.apply,
            catch_up_entries,
            FIRST_READ,
            self.dispatcher.logger,
            self.dispatcher.clock,
        )
        self.tell(SetTransport(self.carrier))
        self.attended = [asked for asked in self.wal.messages if isinstance(asked, ObserveStalls)]
        self.wal.messages[:] = [message for message in self.wal.messages if not isinstance(message, ObserveStalls)]

    def tell(self, *messages: object) -> None:
        self.dispatcher.tell(self.actor, *messages)

    def sync(self) -> None:
        """Make all appended entries durable, and send the messages that wait for that."""
        for append in self.wal.take():
            if isinstance(append, ObserveStalls):
                self.attended.append(append)
                continue
            for delivery in append.after:
                delivery.send()
        self.dispatcher.run()

    def apply_all(self) -> list[bytes]:
        """Apply all committed entries, and return the data of normal ones."""
        datas = []
        for batch in self.apply.take():
            assert isinstance(batch, ApplyEntries)
            datas += [entry.data for entry in batch.entries if entry.data]
            batch.raft.tell(Applied(batch.entries[-1].index))
        self.dispatcher.run()
        return datas

    def settle(self) -> list[bytes]:
        """Sync and apply until no work is left; return the applied data."""
        datas = []
        while self.wal.messages or self.apply.messages:
            self.sync()
            datas += self.apply_all()
        return datas

    def propose(self, *numbers: int) -> None:
        self.tell(Propose([(RequestId(number), b"%d" % number) for number in numbers], self.asker))


def of_three(**options: Any) -> Raft:
    """Return one of three members, without a known leader."""
    return Raft(make_node([1], commit=1, applied=1, **options))


def led_by_two(raft: Raft) -> None:
    """Make member 2 the leader of term 2."""
    raft.tell(Step([message(MessageType.HEARTBEAT, 2, term=Term(2))]))


def leading_three(catch_up_entries: int = 5000) -> Raft:
    """Return one of three members, as leader with a durable log."""
    raft = Raft(make_node([1], commit=1, applied=1), catch_up_entries)
    raft.node.campaign(transferred=True)
    raft.tell(Tick(0.0))
    raft.sync()
    raft.tell(Step([message(MessageType.VOTE_RESPONSE, 2, term=raft.node.term)]))
    raft.sync()
    assert raft.node.role is Role.LEADER
    raft.tell(Step([message(MessageType.APPEND_RESPONSE, 2, term=raft.node.term, index=raft.node.log.last)]))
    raft.settle()
    raft.carrier.take()
    return raft

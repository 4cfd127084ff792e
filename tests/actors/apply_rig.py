"""An ApplyActor with recorded mailboxes, and the same with authentication."""

from __future__ import annotations

import errno
from typing import TYPE_CHECKING, Any, cast

from actcd.actors.apply.actor import ApplyActor
from actcd.actors.apply.background_compaction import CompactionRate
from actcd.actors.apply.snapshot_trigger import SnapshotPolicy
from actcd.actors.apply.store_writer import GATHER_S_MAX
from actcd.actors.messages.apply import (
    ApplyEntries,
)
from actcd.actors.messages.common import Reply
from actcd.actors.messages.raft import Propose
from actcd.actors.messages.serve import (
    AuthUpdate,
    ReadIndexResult,
)
from actcd.core.auth.permissions import READWRITE, Permission
from actcd.core.auth.rules import AuthRules, Role, User
from actcd.core.auth.tokens import TokenAssigned
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.types import Index, Term
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from tests.actors.dispatcher import TestDispatcher
from tests.actors.serve_rig import Listener
from tests.support.entries import Log, contents, make_applier
from tests.support.fakes import FakeMailbox

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.actors.messages.worker import Work
    from actcd.core.raft.messages import Entry, Snapshot

PAUSE_S = 0.01
SLOW_S = 0.1
OWNER = 2


class Machine:
    """An ApplyActor on a store in memory, with mailboxes for everything that it sends."""

    def __init__(
        self,
        *,
        snapshot_entries: int = 1000,
        quota_bytes: int | None = None,
        last_snapshot: int = 0,
        unsaved_bytes: int = 0,
        revisions_per_batch: int = 1,
        backend: MemoryBackend | None = None,
    ) -> None:
        self.dispatcher = TestDispatcher()
        self.backend = backend or MemoryBackend()
        self.coming: Sequence[tuple[bytes, bytes]] = ()
        """The contents of the store after a snapshot has been installed."""
        self.is_full = False
        self.applier = make_applier(self.backend, quota_bytes)
        self.log = Log(OWNER)
        self.discarded: list[int] = []
        """The raft index of each call of discard_received."""
        self.journal: list[Any] = []
        self.raft, self.wal, self.worker = FakeMailbox(self.journal), FakeMailbox(self.journal), FakeMailbox()
        self.defragmenter, self.writer = FakeMailbox(), FakeMailbox()
        self.listener = FakeMailbox(self.journal)
        self.actor = self.dispatcher.spawn(
            ApplyActor,
            applier=self.applier,
            wal=self.wal,
            worker=self.worker,
            defragmenter=self.defragmenter,
            writer=self.writer,
            later=self.dispatcher.later,
            clock=self.dispatcher.clock,
            replace_store=self._replace_store,
            discard_received=self.discarded.append,
            snapshot=SnapshotPolicy(snapshot_entries, Index(last_snapshot), unsaved_bytes),
            slow_apply_s=SLOW_S,
            compaction=CompactionRate(revisions_per_batch, PAUSE_S),
            logger=self.dispatcher.logger,
        )

    def _replace_store(self, _snapshot: Snapshot) -> None:
        if self.is_full:
            raise OSError(errno.ENOSPC, "full")
        self.backend.write([(key, None) for key, _ in contents(self.backend)])
        self.backend.write(self.coming)

    def tell(self, *messages: object) -> None:
        self.dispatcher.tell(self.actor, *messages)

    def apply(self, *entries: Entry, term: int = 1) -> None:
        commit = entries[-1].index
        self.tell(ApplyEntries(entries, Term(term), commit, self.raft))

    def begin(self, *entries: Entry) -> None:
        """Apply one step at a time, until an entry pauses or all are applied."""
        self.dispatcher.pause_after_each_step()
        self.actor.actor_ref.tell(ApplyEntries(entries, Term(1), entries[-1].index, self.raft))
        while self.applier.unfinished is None and self.dispatcher.deliver_one():
            pass

    def write(self) -> None:
        """Let the time pass after which changes are written, and write them."""
        self.dispatcher.later.advance(GATHER_S_MAX)
        self.dispatcher.run()
        self.work()

    def of(self, kind: type[Any]) -> list[Any]:
        return [message for message in self.journal if type(message) is kind]

    def work(self) -> None:
        """Run the jobs of the writer and the worker, and deliver their results."""
        for work in cast("list[Work]", [*self.writer.take(), *self.worker.take()]):
            work.reply_to.tell(Reply(work.token, work.job()))
        self.dispatcher.run()


def rules(revision: int = 5, *, enabled: bool = True, keys: tuple[bytes, ...] = (b"a", b"b")) -> AuthRules:
    """Return rules with root, and a user who may read and write *keys*."""
    users = [User("root", b"", ("root",)), User("joe", b"", ("role",))]
    role = Role("role", tuple(Permission(READWRITE, key) for key in keys))
    return AuthRules(enabled, revision, {user.name: user for user in users}, {"role": role})


class Guarded(Listener):
    """A listener with auth enabled and a token of the user joe."""

    TOKEN = "word.3"

    def __init__(self, *, quota_bytes: int | None = None) -> None:
        super().__init__(quota_bytes=quota_bytes)
        self.publish(applied=5, commit=5)
        self.tell(AuthUpdate(rules(), [TokenAssigned(self.TOKEN, "joe")]))

    def headers(self) -> list[tuple[str, int]]:
        """Return user and auth revision of every proposed entry."""
        entries = [InternalRaftRequest.FromString(data) for message in self.proposed() for _, data in message.proposals]
        return [(entry.header.username, entry.header.auth_revision) for entry in entries]

    def proposed(self) -> list[Propose]:
        """Return all proposals."""
        return self.raft.of(Propose)

    def end_read_round(self) -> None:
        """Complete the current read round."""
        self.tell(ReadIndexResult(self.rounds()[-1], Index(5)))

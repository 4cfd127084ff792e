"""A kill, a power failure or a full disk at any time: the next start finds everything that was acknowledged.

Random events drive a member's half of the log. WriteScheduler decides, a real log and real snapshot files carry out its
decisions on a simulated disk, and another start reads the result.
"""

from __future__ import annotations

import errno
from contextlib import suppress
from functools import partial
from pathlib import Path
from random import Random
from typing import TYPE_CHECKING, NamedTuple

import pytest

from actcd.core.raft.log import RaftLog
from actcd.core.raft.messages import ConfState, Entry, EntryType, HardState, Snapshot, SnapshotMetadata
from actcd.core.types import Index, MemberId, Term
from actcd.wal.codec import Metadata
from actcd.wal.errors import DiskFull, WalFailed
from actcd.wal.log import WriteAheadLog
from actcd.wal.recovery import recover
from actcd.wal.replay import NO_HARD_STATE
from actcd.wal.snapshots import Snapshotter
from actcd.wal.write_scheduler import WriteBatch, WriteScheduler
from tests.support.memory_filesystem import MemoryFileSystem

if TYPE_CHECKING:
    from collections.abc import Callable

WAL = Path("/data/wal")
SNAP = Path("/data/snap")
SEGMENT_SIZE_BYTES = 3000
VOTERS = ConfState((MemberId(1), MemberId(2)))

STEPS_PER_ROUND = 5
ALL = 20 * STEPS_PER_ROUND
"""The number of steps after which all work is done."""
CHANGES_MAX = 20
"""These steps mostly cause at most this number of changes on the disk."""


class State(NamedTuple):
    """Raft's state in memory: the terms of the entries after *base*, and the last hard state."""

    base: int
    terms: tuple[int, ...]
    """The first term is that of *base*."""
    hard_state: HardState

    @property
    def last(self) -> int:
        """The index of the last entry."""
        return self.base + len(self.terms) - 1

    def cut(self, last: int) -> State:
        """Return the state without the entries after *last*."""
        return self._replace(terms=self.terms[: last - self.base + 1])

    def entry(self, term: int) -> State:
        """Return the state with one more entry."""
        return self._replace(terms=(*self.terms, term))


class Acknowledged:
    """A message that is sent after a sync."""

    def __init__(self, rig: Rig, position: int) -> None:
        self._rig, self._position = rig, position

    def send(self) -> None:
        """Record that other members rely on everything requested before."""
        assert self._position >= self._rig.acknowledged, "in order"
        self._rig.acknowledged = self._position


class Rig:
    """A member over several restarts."""

    def __init__(self) -> None:
        self.fs = MemoryFileSystem()
        self.fs.make_folder(SNAP)
        self.log = WriteAheadLog.create(
            WAL, self.fs, Metadata(MemberId(1), 2), segment_size_bytes=SEGMENT_SIZE_BYTES, max_wals=1
        )
        self.states = [State(0, (0,), NO_HARD_STATE)]
        """Raft's states, entry by entry. A start must find one of them, not older than *acknowledged*."""
        self.acknowledged = 0
        self.received: set[int] = set()
        """Indexes of a leader's snapshots that the store has not loaded."""
        self.store = 0
        """The index that the store has durably."""
        self.live()

    def live(self) -> None:
        """Begin after a restart."""
        self.snapshots = Snapshotter(SNAP, self.fs, 1)
        self.order = WriteScheduler(self.log.hard_state)
        self.file: Snapshot | None = None
        self.batch: WriteBatch | None = None
        self.removals: list[Callable[[], None]] = []
        self.step = 0

    @property
    def now(self) -> State:
        """Raft's current state in memory."""
        return self.states[-1]

    @property
    def term(self) -> int:
        """The lowest possible term of a current leader."""
        return max(self.now.hard_state.term, self.now.terms[-1])

    # -- requests of raft ----------------------------------------------------------------------------------------------

    def append(self, count: int, size: int, back: int) -> None:
        """Append entries. With *back*, a new leader replaces that many uncommitted ones."""
        state = self.now
        commit = state.hard_state.commit
        term = Term(self.term + (back > 0 or not self.term))
        first = max(commit, state.last - back) + 1
        hard_state = HardState(term, MemberId(1), commit)
        entries = [Entry(term, Index(index), EntryType.NORMAL, b"x" * size) for index in range(first, first + count)]
        state = state.cut(first - 1)
        for _ in entries:
            state = state.entry(term)
            self.states.append(state)
        self.states.append(state._replace(hard_state=hard_state))
        self.stage(entries)

    def commit(self, back: int) -> None:
        """Advance the commit index, which needs no sync."""
        state = self.now
        durable = self.states[self.acknowledged]
        index = min(state.last, durable.last) - back
        if (
            state.base == durable.base
            and index > state.hard_state.commit
            and state.terms[: index - state.base] == durable.terms[: index - state.base]
        ):
            self.states.append(state._replace(hard_state=state.hard_state._replace(commit=Index(index))))
            self.order.stage((), self.now.hard_state, (), must_sync=False)

    def snapshot(self, back: int) -> None:
        """Save one of the member's own snapshots, of the durable state of the store."""
        index = self.now.hard_state.commit - back
        if index > self.store and not self.received:
            self.store = index
            self.order.save(snapshot(index, self.now.terms[index - self.now.base]), installs=False)

    def restore(self, ahead: int) -> None:
        """Receive the snapshot of a leader that is *ahead* of the commit index."""
        hard_state = HardState(Term(self.term + 1), MemberId(0), Index(self.now.hard_state.commit + ahead))
        self.received.add(hard_state.commit)
        self.order.save(snapshot(hard_state.commit, hard_state.term), installs=True)
        self.states.append(State(hard_state.commit, (hard_state.term,), hard_state))
        self.stage([])

    def stage(self, entries: list[Entry]) -> None:
        """Write the last state durably, then acknowledge it."""
        after = (Acknowledged(self, len(self.states) - 1),)
        self.order.stage(entries, self.now.hard_state, after, must_sync=True)

    # -- work of the actor ---------------------------------------------------------------------------------------------

    def begin_file(self) -> None:
        """Pass a file to the thread that writes it."""
        self.file = self.order.next_file() or self.file

    def end_file(self) -> None:
        """Finish writing the file."""
        if self.file is not None:
            saving, self.file = self.file, None
            try:
                self.snapshots.save(saving)
            except DiskFull:
                self.order.file_refused()
            else:
                self.order.file_saved()

    def write(self) -> None:
        """Write the next batch."""
        batch = self.order.next_write()
        if batch is not None:
            try:
                self.log.append(batch.entries, batch.hard_state, batch.snapshot)
            except DiskFull:
                self.order.write_refused()
            else:
                self.batch = batch

    def sync(self) -> None:
        """Sync the batch, then do what waited for that."""
        if self.batch is None:
            return
        batch, self.batch = self.batch, None
        try:
            if batch.must_sync:
                self.log.sync()
        except DiskFull:
            self.order.write_refused()
            return
        assert self.order.written() is batch
        for waiting in batch.after:
            waiting.send()
        noted = batch.snapshot
        if noted is not None:
            segments = self.log.release(before=noted.metadata.index)
            self.removals += [partial(self.log.remove, segments), partial(self.snapshots.purge, noted)]
            if noted.metadata.index in self.received:
                self.removals.append(partial(self.take_over, noted.metadata.index))

    def take_over(self, index: int) -> None:
        """Replace the store by a received snapshot, and remove its file."""
        self.store = max(index, self.store)
        self.received.discard(index)

    def remove_next(self) -> None:
        """Execute the oldest removal that the last syncs made possible."""
        if self.removals:
            self.removals.pop(0)()

    def work(self, steps: int) -> None:
        """Execute this number of steps."""
        for _ in range(steps):
            (self.begin_file, self.write, self.end_file, self.sync, self.remove_next)[self.step]()
            self.step = (self.step + 1) % STEPS_PER_ROUND

    # -- faults --------------------------------------------------------------------------------------------------------

    def start(self) -> None:
        """Start again with the remaining files, and compare the state with raft's."""
        self.fs.end_process()
        self.fs.capacity_bytes = None
        self.log, replay, (start, term), _ = recover(
            WAL, self.fs, Snapshotter(SNAP, self.fs, 1), segment_size_bytes=SEGMENT_SIZE_BYTES, max_wals=1
        )
        RaftLog(replay.entries, (start, term))
        terms = (term, *(entry.term for entry in replay.entries))
        last = start + len(replay.entries)
        assert replay.hard_state.commit <= last
        assert start <= self.store <= last or start in self.received, "the store does not belong to the log"
        found = [
            position
            for position, state in enumerate(self.states)
            if state.last == last and state.base <= start and state.terms[start - state.base :] == terms
        ]
        assert found, (start, terms)
        assert found[-1] >= self.acknowledged, (found, self.acknowledged, start, terms)
        states = {state.hard_state[:2] for state in self.states[self.acknowledged :]}
        assert replay.hard_state[:2] in states, (replay.hard_state, states)
        if start in self.received:
            self.take_over(start)
        self.received.clear()
        whole = self.states[found[-1]]
        # Entries in the store were committed, even if the commit index had not been synced.
        commit = max(replay.hard_state.commit, Index(self.store))
        self.states = [whole._replace(hard_state=replay.hard_state._replace(commit=commit))]
        self.acknowledged = 0
        self.live()


def snapshot(index: int, term: int) -> Snapshot:
    """Return a small snapshot."""
    return Snapshot(SnapshotMetadata(VOTERS, Index(index), Term(term)), b"members")


@pytest.mark.parametrize("first", range(0, 60, 15))
def test_a_start_finds_everything_that_was_acknowledged(first: int) -> None:
    """Each random run is repeated with the end of the process, or of the machine, at every change of the disk."""
    for seed in range(first, first + 15):
        for changes in range(CHANGES_MAX):
            live(seed, changes)


def live(seed: int, changes: int) -> None:
    """Run the events that follow from *seed*. *changes* decides when the process ends."""
    random, ends = Random(seed), Random(changes)
    rig = Rig()
    for _ in range(random.randint(1, 30)):
        try:
            do_random_event(rig, random)
            rig.work(random.choice((0, 0, 0, 2, 5, 9, ALL)))
            if random.random() < 0.1:
                end(rig, changes, ends)
                changes = ends.randrange(CHANGES_MAX)
        except WalFailed:  # the process ends, as it should
            rig.start()
    rig.fs.next_sync_error = None
    rig.order.room()
    rig.work(ALL)
    assert rig.order.idle, "something waits for ever"


def do_random_event(rig: Rig, random: Random) -> None:
    """Execute one random event."""
    match random.choice(("append", "append", "append", "commit", "commit", "snapshot", "leader", "full", "fails")):
        case "append":
            rig.append(random.randint(1, 4), random.choice((0, 100, 700)), back=random.choice((0, 0, 1, 3)))
        case "commit":
            rig.commit(random.randint(0, 1))
        case "snapshot":
            rig.snapshot(random.randint(0, 1))
        case "leader":
            rig.restore(random.randint(1, 9))
        case "full":
            rig.fs.capacity_bytes = rig.fs.used_bytes() + random.randrange(2000)
            rig.work(random.randrange(ALL))
            rig.fs.capacity_bytes = None
            rig.order.room()
        case "fails":
            rig.fs.next_sync_error = random.choice((errno.ENOSPC, errno.EIO))
            rig.work(random.randrange(ALL))
            rig.order.room()


def end(rig: Rig, changes: int, random: Random) -> None:
    """Continue for this number of changes on the disk, if there is as much work; then end and start again."""
    rig.fs.changes_left = changes
    with suppress(WalFailed):
        rig.work(ALL)
    match random.choice(("kill", "power", "torn")):
        case "power":
            rig.fs.crash()
        case "torn":
            rig.fs.crash(random)
    rig.start()

"""Checks of the guarantees of raft and the store, after every step.

A term has at most one leader (raft paper 5.2).  Logs that agree on an entry agree on all entries before it (5.3).
Committed entries remain, and every later leader has them (5.4).  Stores with the same applied index have the same
contents.
"""

from __future__ import annotations

from hashlib import blake2b
from typing import TYPE_CHECKING, NamedTuple

from actcd.core.apply.entry_kinds import ENTRY_FIELDS
from actcd.core.mvcc.key_encoding import RECORDS, Bucket, record_revision
from actcd.core.raft.messages import EntryType
from actcd.core.raft.role import Role
from actcd.core.types import Index
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from actcd.testing.history.revisions import Failure
from tests.sim.store import APPLIED_INDEX
from tests.sim.store_model import StoreModel

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.core.mvcc.store import Store
    from actcd.core.raft.messages import Entry
    from actcd.core.raft.node import RaftNode
    from actcd.core.types import Term
    from tests.sim.leases import Leases
    from tests.sim.member import SimMember
    from tests.sim.model import Model
    from tests.sim.store import Changes, SimBackend


class Place(NamedTuple):
    """An entry of any log: its contents, and the term of the entry before it."""

    digest: bytes
    previous_term: int


class Committed(NamedTuple):
    """A committed entry."""

    term: Term
    digest: bytes
    during: Term
    """The term in which a member first knew that it was committed."""


class Seen:
    """The log of one member, as seen at the previous check; it is reset by a restart."""

    def __init__(self, node: RaftNode) -> None:
        self.commit = 0
        self.term = node.term
        self.last = 0
        self.terms: dict[int, Term] = {}


class RaftChecks:
    """All log entries that any member has ever had."""

    def __init__(self) -> None:
        self.committed: dict[int, Committed] = {}
        self.leaders: dict[Term, str] = {}
        self._entries: dict[tuple[int, int], Place] = {}
        self._seen: dict[str, Seen] = {}
        self._checkpoint_ids: dict[Term, int] = {}
        """The request id of each term's last entry with checkpoints."""

    def restarted(self, member: SimMember) -> None:
        """Reset the state of *member*, which has restarted and lost its memory."""
        self._seen[member.name] = Seen(member.raft)
        self.check(member)

    def check(self, member: SimMember) -> None:
        """Check a member after it has handled a message."""
        node, seen = member.raft, self._seen[member.name]
        if node.term < seen.term:
            raise Failure(f"{member.name} went back from term {seen.term} to {node.term}")
        seen.term = node.term
        if node.role is Role.LEADER:
            self._check_leader(member, node)
        self._check_log(member, node, seen)
        self._check_commit(member, node, seen)

    def _check_leader(self, member: SimMember, node: RaftNode) -> None:
        known = self.leaders.get(node.term)
        if known is None:
            self.leaders[node.term] = member.name
            for index, (term, _, during) in self.committed.items():
                # Votes may wait in a mailbox while other members continue.  The winner of an old term lacks entries
                # that were committed in later terms.
                if during < node.term and index >= node.log.first and node.log.term(Index(index)) != term:
                    raise Failure(f"{member.name} leads term {node.term} without the committed entry {index}")
        elif known != member.name:
            raise Failure(f"both {known} and {member.name} lead term {node.term}")
        for peer, progress in node.progress.items():
            indexes = [progress.match, *progress.in_flight, progress.next, node.log.last + 2]
            if indexes != sorted(set(indexes)) or progress.commit_sent > node.commit:
                raise Failure(f"{member.name} breaks an invariant of its progress for {peer:x}: {indexes}")

    def _check_log(self, member: SimMember, node: RaftNode, seen: Seen) -> None:
        log = node.log
        index: int = log.last
        # If this entry was seen here before, all entries before it are unchanged, too.
        while index >= log.first and seen.terms.get(index) != log.term(Index(index)):
            index -= 1
        for entry in log.entries(index + 1, log.last + 1):
            previous = log.term(Index(entry.index - 1)) or 0
            place = Place(_digest(entry), previous)
            if (entry.index, entry.term) not in self._entries:
                self._check_order(member, entry)
            known = self._entries.setdefault((entry.index, entry.term), place)
            if known != place:
                raise Failure(f"{member.name} has a different entry at index {entry.index}, term {entry.term}")
            seen.terms[entry.index] = entry.term
        for gone in range(log.last + 1, seen.last + 1):
            seen.terms.pop(gone, None)
        seen.last = log.last

    def _check_order(self, member: SimMember, entry: Entry) -> None:
        """Checkpoints and their clearings must enter the log in the order in which the leader has proposed them."""
        if entry.type is EntryType.NORMAL and ENTRY_FIELDS.get(entry.data[:1]) == "lease_checkpoint":
            request_id = InternalRaftRequest.FromString(entry.data).header.ID
            if request_id < self._checkpoint_ids.get(entry.term, 0):
                raise Failure(f"{member.name} let a later proposal overtake the checkpoints at index {entry.index}")
            self._checkpoint_ids[entry.term] = request_id

    def _check_commit(self, member: SimMember, node: RaftNode, seen: Seen) -> None:
        if node.commit < seen.commit:
            raise Failure(f"{member.name} took its commit index back from {seen.commit} to {node.commit}")
        first = max(seen.commit + 1, node.log.first)
        for entry in node.log.entries(first, node.commit + 1) if first <= node.commit else ():
            committed = Committed(entry.term, _digest(entry), node.term)
            known = self.committed.setdefault(entry.index, committed)
            if known[:2] != committed[:2]:
                raise Failure(
                    f"{member.name} committed a different entry at index {entry.index}: term {entry.term}, "
                    f"where term {known.term} was committed"
                )
        seen.commit = node.commit


class StoreChecks:
    """Compares one member's store with all others, and its key index with its own records.

    A StoreWatcher, once the store is complete.
    """

    def __init__(self, name: str, backend: SimBackend, store: Callable[[], Store], checks: Checks) -> None:
        self._name = name
        self._backend = backend
        self._store = store
        self._checks = checks
        self._implied: StoreModel

    def whole(self) -> None:
        """Check the whole store, which is open."""
        self.replaced()
        self._implied.check_all(self._store())

    def replaced(self) -> None:
        """Check the contents that have come from another member.  The index is checked at the next write."""
        self._implied = StoreModel(self._name, self._backend)
        index = self._backend.get(APPLIED_INDEX)
        if index is not None:
            self._compare(int.from_bytes(index), self._backend.digest_now())

    def applied(self, key: bytes, value: bytes | None) -> None:
        prefix = key[:1]
        if prefix == RECORDS and value is not None and not self._checks.allow_fork:
            main, sub, tombstone = record_revision(key)
            self._checks.truth.learn(self._name, main, sub, value, tombstone=tombstone)
        elif prefix == Bucket.LEASE.prefix and value is None:
            self._checks.leases.ended(int.from_bytes(key[1:], signed=True))

    def wrote(self, changes: Changes, digest: int) -> None:
        for key, value in changes:
            if key == APPLIED_INDEX and value is not None:
                self._compare(int.from_bytes(value), digest)
        self._implied.wrote(changes, self._store())

    def _compare(self, index: int, digest: int) -> None:
        known = self._checks.digests.setdefault(index, digest)
        if known != digest and not self._checks.allow_fork:
            raise Failure(f"{self._name} has other contents at index {index} than the other members")


class Checks:
    """All checks that run with the cluster."""

    def __init__(self, truth: Model, leases: Leases, *, allow_fork: bool = False) -> None:
        self.allow_fork = allow_fork
        """Whether synced entries were destroyed on purpose, so that members may have different histories."""
        self.raft = RaftChecks()
        self.truth = truth
        self.leases = leases
        self.digests: dict[int, int] = {}
        """Digests of the contents that all stores have in common, by applied index."""

    def store_of(self, name: str, backend: SimBackend, store: Callable[[], Store]) -> StoreChecks:
        """Return the checks of one member's store, which *store* returns while it is open."""
        return StoreChecks(name, backend, store, self)

    def restarted(self, member: SimMember) -> None:
        """Reset the state of *member*, which has restarted."""
        if not self.allow_fork:
            self.raft.restarted(member)

    def check(self, member: SimMember) -> None:
        """Check *member* after its raft actor has handled a message."""
        if not self.allow_fork:
            self.raft.check(member)


def _digest(entry: Entry) -> bytes:
    return blake2b(entry.data, digest_size=8, salt=int(entry.type).to_bytes(8, "big")).digest()

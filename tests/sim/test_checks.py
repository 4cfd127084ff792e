"""Each check of the simulation detects its fault."""

from __future__ import annotations

from random import Random
from typing import TYPE_CHECKING, Any

import pytest

from actcd.core.mvcc.index.key_index import row_of
from actcd.core.mvcc.index.row_block import LEASE, LINK, MAIN, NO_LINK, PLACE, VERSION
from actcd.core.mvcc.key_encoding import Bucket, record_key
from actcd.core.mvcc.store import Store
from actcd.core.types import Index
from actcd.proto.kv_pb2 import KeyValue
from actcd.proto.rpc_pb2 import PutResponse, RangeResponse, ResponseHeader
from actcd.testing.history.revisions import Failure
from tests.sim import operations
from tests.sim.checker import Checks, RaftChecks
from tests.sim.crash import CrashCountdown, SimulatedCrash
from tests.sim.disk import SimFileSystem
from tests.sim.leases import Leases
from tests.sim.model import Model
from tests.sim.schedule import Schedule, Trace
from tests.sim.store import APPLIED_INDEX, SimBackend
from tests.sim.store_model import StoreModel
from tests.unit.core.raft.nodes import make_node

if TYPE_CHECKING:
    from actcd.core.raft.node import RaftNode
    from tests.sim.member import SimMember


class Holder:
    """The parts of a member that the raft checks use."""

    def __init__(self, name: str, node: RaftNode) -> None:
        self.name = name
        self.raft = node


def holder(name: str, terms: list[int], commit: int) -> Any:
    """Return a member whose log contains entries of these terms."""
    return holder_of(name, make_node(terms, commit=commit, applied=0))


def holder_of(name: str, node: RaftNode) -> Any:
    return Holder(name, node)


def kv(key: bytes, value: bytes, revision: int, *, created: int = 0, version: int = 1) -> bytes:
    encoded: bytes = KeyValue(
        key=key, value=value, mod_revision=revision, create_revision=created or revision, version=version
    ).SerializeToString()
    return encoded


def make_backend(fuse: CrashCountdown | None = None) -> SimBackend:
    """Return an empty store whose disk takes no time."""
    return SimBackend(fuse or CrashCountdown(), lambda: None, lambda: None)


def watched_store(name: str, checks: Checks) -> Store:
    """Return an empty store with the checks of *checks*."""
    backend = make_backend()
    store = Store.open(backend)
    watcher = checks.store_of(name, backend, lambda: store)
    watcher.whole()
    backend.watcher = watcher
    return store


def watched_backend(name: str, checks: Checks) -> SimBackend:
    return watched_store(name, checks).backend


def put(store: Store, key: bytes, value: bytes) -> None:
    transaction = store.transaction()
    transaction.put(key, value)
    transaction.end()


def schedule() -> Schedule:
    return Schedule(Random(1), Trace(None))


def test_detects_a_different_committed_entry() -> None:
    """A committed entry is the same on every member."""
    checks = RaftChecks()
    checks.restarted(holder("m1", [1, 1, 2], 3))
    with pytest.raises(Failure, match="committed a different entry at index 3"):
        checks.restarted(holder("m2", [1, 1, 3], 3))


def test_detects_equal_entries_after_different_ones() -> None:
    """Two logs with the same entry at an index are equal up to that index."""
    checks = RaftChecks()
    checks.restarted(holder("m1", [1, 1, 3], 1))
    with pytest.raises(Failure, match="different entry at index 3, term 3"):
        checks.restarted(holder("m2", [1, 2, 3], 1))


def test_detects_a_commit_index_that_decreases() -> None:
    """The commit index of a process never decreases."""
    checks = RaftChecks()
    member: SimMember = holder("m1", [1, 1, 1], 3)
    checks.restarted(member)
    member.raft.commit = Index(2)
    with pytest.raises(Failure, match="took its commit index back"):
        checks.check(member)


def test_detects_a_second_leader_in_a_term() -> None:
    """A term has at most one leader."""
    checks = RaftChecks()
    for name in ("m1", "m2"):
        node = make_node([1], commit=1, applied=1, voters=(1,))
        node.campaign()
        ready = node.take_ready()
        assert ready.stable is not None
        node.stable(*ready.stable)
        if name == "m1":
            checks.restarted(holder_of(name, node))
            continue
        with pytest.raises(Failure, match="both m1 and m2 lead"):
            checks.restarted(holder_of(name, node))


def test_detects_a_store_that_differs_at_an_applied_index() -> None:
    """Applying is a pure function, so members with the same applied index have the same contents."""
    truth = Model()
    checks = Checks(truth, Leases(schedule(), 1.0))
    one, other = watched_backend("m1", checks), watched_backend("m2", checks)
    index = (APPLIED_INDEX, (7).to_bytes(8, "big"))
    role = Bucket.AUTH_ROLES.prefix + b"role"
    one.write([(role, b"x"), index])
    with pytest.raises(Failure, match="m2 has other contents at index 7"):
        other.write([(role, b"y"), index])


def test_detects_a_wrong_snapshot() -> None:
    """The contents of a snapshot are those that other members had at its index."""
    checks = Checks(Model(), Leases(schedule(), 1.0))
    index = (APPLIED_INDEX, (7).to_bytes(8, "big"))
    watched_backend("m1", checks).write([index])
    replaced = make_backend()
    replaced.write([index, (Bucket.AUTH_ROLES.prefix + b"role", b"x")])
    with pytest.raises(Failure, match="m2 has other contents at index 7"):
        checks.store_of("m2", replaced, lambda: Store.open(replaced)).replaced()


def test_detects_a_record_that_differs() -> None:
    """A revision has the same changes on every member."""
    truth = Model()
    checks = Checks(truth, Leases(schedule(), 1.0))
    watched_backend("m1", checks).batch().put(record_key(2, 0), kv(b"k", b"1", 2))
    with pytest.raises(Failure, match=r"different change at revision 2\.0"):
        watched_backend("m2", checks).batch().put(record_key(2, 0), kv(b"k", b"2", 2))


def test_detects_live_keys_that_differ_at_an_applied_index() -> None:
    """A store may lack a record that has been replaced, but not that of a live key."""
    checks = Checks(Model(), Leases(schedule(), 1.0))
    stores = [watched_store(name, checks) for name in ("m1", "m2", "m3")]
    for store in stores:
        put(store, b"k", b"1")
        put(store, b"k", b"2")
        store.advance(7, 1)
    stores[1].staging.remove_record(2, 0)
    stores[2].staging.remove_record(3, 0)
    stores[0].flush()
    stores[1].flush()
    with pytest.raises(Failure, match="m3 has other contents at index 7"):
        stores[2].flush()


WRONG_ROWS = pytest.mark.parametrize(
    ("column", "number", "fault"),
    [
        (PLACE, 1, "live keys"),
        (MAIN, 2, "live keys"),
        (VERSION, 1, "live keys"),
        (LINK, NO_LINK, "histories"),
        (LEASE, 7, "attachments"),
    ],
    ids=["missing", "an old one", "a wrong version", "no history", "a lease that the record lacks"],
)


@WRONG_ROWS
def test_detects_an_index_that_does_not_match_the_records(column: int, number: int, fault: str) -> None:
    """Clients read the index, while members compare only records, so only clients would notice a wrong index."""
    store = Store.open(make_backend())
    put(store, b"k", b"1")
    put(store, b"k", b"2")
    store.flush()
    StoreModel("m1", store.backend).check_all(store)
    rows, row = row_of(store.key_index.locate(b"k"))
    rows[row + column] = number
    with pytest.raises(Failure, match=fault):
        StoreModel("m1", store.backend).check_all(store)


def test_detects_a_key_without_a_record() -> None:
    store = Store.open(make_backend())
    store.key_index.add(store.key_index.locate(b"other"), b"other", 2, 0, (2, 1, 0), 0)
    with pytest.raises(Failure, match="live keys"):
        StoreModel("m1", store.backend).check_all(store)


@WRONG_ROWS
def test_detects_a_wrong_change_of_the_index_immediately(column: int, number: int, fault: str) -> None:
    """Each write is checked immediately, so that the trace ends at the fault."""
    store = watched_store("m1", Checks(Model(), Leases(schedule(), 1.0), allow_fork=True))
    put(store, b"k", b"1")
    store.flush()
    put(store, b"k", b"2")
    rows, row = row_of(store.key_index.locate(b"k"))
    rows[row + column] = number
    with pytest.raises(Failure, match=fault):
        store.flush()


def test_a_crashing_process_makes_no_further_changes() -> None:
    """Code that runs during the crash, such as closing a file, must not change the disk."""
    fuse = CrashCountdown()
    backend = make_backend(fuse)
    fuse.light(1)
    backend.write([(b"a", b"1")])
    for key in (b"b", b"c"):
        with pytest.raises(SimulatedCrash):
            backend.write([(key, b"1")])
    assert list(backend.scan_keys(b"a", b"z")) == [b"a"]


def test_detects_a_write_that_takes_effect_twice() -> None:
    """A request is applied at most once, however often it was forwarded."""
    truth = Model()
    truth.learn("m1", 2, 0, kv(b"k", b"1", 2), tombstone=False)
    with pytest.raises(Failure, match="took effect at revision 2 and again at 3"):
        truth.learn("m1", 3, 0, kv(b"k", b"1", 3, created=2, version=2), tombstone=False)


def test_detects_an_acknowledged_write_that_is_missing() -> None:
    """A response contains the revision of its write."""
    truth = Model()
    truth.learn("m1", 2, 0, kv(b"k", b"1", 2), tombstone=False)
    asked = operations.put(truth, b"k", b"other")
    with pytest.raises(Failure, match="does not hold it"):
        asked.judge(PutResponse(header=ResponseHeader(revision=2)).SerializeToString())


def test_detects_a_read_that_misses_a_write() -> None:
    """A read at a revision includes all its changes."""
    truth = Model()
    truth.learn("m1", 2, 0, kv(b"k", b"1", 2), tombstone=False)
    asked = operations.read(truth, b"k", b"", serializable=False)
    with pytest.raises(Failure, match="a read at revision 2"):
        asked.judge(RangeResponse(header=ResponseHeader(revision=2)).SerializeToString())


def test_detects_a_lease_that_ends_early() -> None:
    """A lease lasts as long as clients were promised, unless a client revokes it."""
    time = schedule()
    leases = Leases(time, 1.0)
    checks = Checks(Model(), leases)
    for lease in (1, 2):
        leases.promised(lease, 10, 0.0)
    leases.revoking(2)
    time.now_s = 9.0
    ends = [Bucket.LEASE.prefix + lease.to_bytes(8, "big") for lease in (2, 1)]
    batch = watched_backend("m1", checks).batch()
    batch.delete(ends[0])
    with pytest.raises(Failure, match="lease 1 ended"):
        batch.delete(ends[1])


def test_a_power_failure_keeps_a_prefix_of_the_store() -> None:
    """LevelDB writes its log in order, so a power failure loses the last writes, but no synced ones."""
    kept = set()
    for seed in range(50):
        backend = make_backend()
        backend.write([(b"a", b"1")], sync=True)
        for key in (b"b", b"c", b"d"):
            backend.write([(key, b"1")])
        backend.fail_power(Random(seed))
        kept.add(b"".join(backend.scan_keys(b"a", b"z")))
    assert kept == {b"a", b"ab", b"abc", b"abcd"}


def test_a_full_store_uses_the_reserve() -> None:
    """Like LevelDB, the store first uses the space of the reserve, and then fails."""
    backend, free_bytes = make_backend(), [3]
    backend.free_bytes = lambda: free_bytes[0]
    backend.make_room = lambda: free_bytes.append(free_bytes.pop() + 4)
    backend.write([(b"key", b"1234")])
    free_bytes[0] = 0
    with pytest.raises(OSError, match="No space left"):
        backend.write([(b"key", b"12345")])
    assert backend.get(b"key") == b"1234"


def test_written_data_survives_a_killed_process(tmp_path: Any) -> None:
    """Written data survives in the machine's cache, but open files and locks end with the process."""
    files = SimFileSystem(CrashCountdown(), lambda: None)
    files.make_folder(tmp_path)
    file = files.create(tmp_path / "x")
    file.lock()
    file.write_at(0, b"written")
    files.end_process()
    with pytest.raises(OSError, match="Bad file descriptor"):
        file.read_at(0, 7)
    again = files.open(tmp_path / "x")
    again.lock()
    assert again.read_at(0, 7) == b"written"

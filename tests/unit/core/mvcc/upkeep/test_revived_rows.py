"""Rows that LevelDB has brought back in a store of the first layout."""

import pytest

from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.key_encoding import CURRENT, HISTORY, RECORDS, TOMBSTONE, attached_key, history_key, record_key
from actcd.core.mvcc.record import encode_key_only, encode_kv, tagged
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.integrity_check import check_integrity_steps
from actcd.core.mvcc.upkeep.rebuild import REBUILD_MARK, needs_rebuild, rebuild_in_place
from actcd.core.mvcc.upkeep.revived_rows import mark_for_check, needs_check, remove_revived
from actcd.core.steps import finish
from actcd.core.wire.varint import varint
from actcd.storage.bbolt.export import export
from actcd.storage.received_snapshot import replace_store


def version(key, revision, *, live, number=1):
    """Return the rows of one version in the first layout."""
    kv = encode_kv(key, varint(revision), varint(revision), number, b"value", 0)
    rows = {record_key(revision, 0): kv, history_key(key, revision, 0): b""}
    return {**rows, CURRENT + key: tagged(kv)} if live else rows


def tombstone(key, revision):
    return {record_key(revision, 0) + TOMBSTONE: encode_key_only(key), history_key(key, revision, 0): TOMBSTONE}


INTACT = {
    **version(b"a", 2, live=False),
    **version(b"a", 3, live=True, number=2),
    **version(b"b", 4, live=True),
    **version(b"c", 5, live=False),
    **tombstone(b"c", 6),
}


@pytest.mark.parametrize(
    "spaces", [[RECORDS], [HISTORY], [CURRENT], [RECORDS, HISTORY], [RECORDS, CURRENT], [HISTORY, CURRENT]]
)
def test_revived_rows_are_removed(spaces):
    """A deleted key must not come back, neither to clients nor to members that take a snapshot."""
    backend = MemoryBackend()
    revived = {at: value for at, value in version(b"gone", 7, live=True).items() if at[:1] in spaces}
    backend.write({**INTACT, **revived}.items())
    mark_for_check(backend)
    assert remove_revived(backend) > 0
    assert not needs_check(backend)
    assert needs_rebuild(backend)
    rebuild_in_place(backend)
    view = Store.open(backend).view()
    assert finish(check_integrity_steps(view)) == ""
    assert len(view.range(b"\0", b"\0")) == 2
    assert not any(b"gone" in kv for _, kv in view.revisions())


def test_an_intact_store_stays_as_it_is():
    """Then nothing has to be derived anew, which takes longer than the check."""
    backend = MemoryBackend()
    backend.write(INTACT.items())
    mark_for_check(backend)
    before = dict(backend.scan(CURRENT, b"z"))
    assert remove_revived(backend) == 0
    assert not needs_rebuild(backend)
    assert dict(backend.scan(CURRENT, b"z")) == before
    assert finish(check_integrity_steps(Store.open(backend).view())) == ""


def test_a_revived_attachment_is_removed():
    """The end of the lease would delete a key that no longer belongs to it."""
    backend = MemoryBackend()
    backend.write({**INTACT, attached_key(9, b"a"): b""}.items())
    assert remove_revived(backend) == 1
    assert list(Store.open(backend).attached_keys()) == []


def test_records_of_an_interrupted_rebuild_are_kept():
    backend = MemoryBackend()
    backend.write([item for item in INTACT.items() if not item[0].startswith(HISTORY)])
    backend.write([(REBUILD_MARK, b"")], sync=True)
    assert remove_revived(backend) == 0
    rebuild_in_place(backend)
    assert len(Store.open(backend).view().range(b"\0", b"\0")) == 2


def test_a_store_that_a_snapshot_has_replaced_is_not_checked(tmp_path):
    """The earlier version was killed during the installation. The check would take all live keys for revived."""
    backend = MemoryBackend()
    backend.write(INTACT.items())
    export(Store.open(backend).view(), tmp_path / "snapshot")
    mark_for_check(backend)
    replace_store(tmp_path / "snapshot", backend, b"")
    assert not needs_check(backend)

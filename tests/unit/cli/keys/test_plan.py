"""Plans, their batches, and the lines of their previews."""

import pytest

from actcd.cli.command import Invocation
from actcd.cli.keys.plan import OPERATIONS_MAX, TXN_BYTES_MAX, Change, batches, plan_import, plan_restore, transaction
from actcd.cli.keys.showing import shows_values
from actcd.client.items import Item
from actcd.proto.kv_pb2 import KeyValue


def test_an_import_puts_in_order_before_it_deletes_and_withholds_keys_with_a_lease():
    rows = ((b"a", 0), (b"held", 7), (b"lock", 8), (b"old", 0), (b"same", 9))
    present = {key: KeyValue(key=key, value=b"1", lease=lease) for key, lease in rows}
    wanted = {b"same": b"1", b"old": b"", b"new": b"", b"held": b"2"}
    found = plan_import(wanted, present, changes_leased=False)
    assert [each[:2] for each in found.changes] == [(b"new", b""), (b"old", b""), (b"a", None)]
    assert ([each.key for each in found.withheld], found.same_count) == ([b"held", b"lock"], 1)
    found = plan_import(wanted, present, changes_leased=True)
    assert (found.changes[0][:3], found.changes[-1][:2], found.withheld) == ((b"held", b"2", 7), (b"lock", None), [])


@pytest.mark.parametrize("overwrite", [False, True])
def test_a_restore_deletes_nothing_and_withholds_newer_values(overwrite):
    present = {key: KeyValue(key=key, value=b"now") for key in (b"newer", b"same", b"surplus")}
    rows = (("ended", b"", 8), ("held", b"", 7), ("newer", b"", 0), ("same", b"now", 0))
    archived = [Item(key, value, 2, 2, 1, lease) for key, value, lease in rows]
    held, newer = Change(b"held", b"", 7, None), Change(b"newer", b"", 0, present[b"newer"])
    changes, withheld = ([held, newer], []) if overwrite else ([held], [newer])
    assert plan_restore(archived, present, {0, 7}, overwrite=overwrite) == (changes, withheld, 1, (b"ended",))


@pytest.mark.parametrize(("count", "lengths"), [(0, []), (128, [128]), (129, [128, 1]), (256, [128, 128])])
def test_a_batch_has_as_many_changes_as_etcd_allows(count, lengths):
    assert [len(each) for each in batches([Change(b"k", b"", 0, None)] * count)] == lengths


@pytest.mark.parametrize(("excess_bytes", "lengths"), [(0, [2, 2]), (1, [1, 2, 1])])
def test_a_batch_has_as_many_bytes_as_etcd_allows(excess_bytes, lengths):
    small = Change(b"k", None, 0, None)
    large = Change(b"k", bytes(TXN_BYTES_MAX - 2 * small.size_bytes + excess_bytes), 0, None)
    assert [len(each) for each in batches([large, small, small, large])] == lengths


def test_the_size_of_a_change_is_not_underestimated():
    change = Change(bytes(20_000), bytes(20_000), -1, KeyValue(mod_revision=2**63 - 1))
    assert transaction([change] * OPERATIONS_MAX).ByteSize() <= OPERATIONS_MAX * change.size_bytes


@pytest.mark.parametrize("is_terminal", [False, True])
def test_a_preview_has_values_on_a_terminal_unless_the_flag_decides(monkeypatch, is_terminal):
    monkeypatch.setattr("sys.stdout.isatty", lambda: is_terminal)
    assert shows_values(Invocation((), {})) == is_terminal
    assert shows_values(Invocation((), {"show-values": not is_terminal})) != is_terminal

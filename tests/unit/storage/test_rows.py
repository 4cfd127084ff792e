"""The rows in memory behave like a sorted dictionary of which each version lasts."""

from random import Random

import pytest

from actcd.storage import rows as module
from actcd.storage.rows import NO_ROWS, PAGE_BYTES_MAX, rows_of


@pytest.mark.parametrize("seed", range(5))
def test_each_version_agrees_with_a_dictionary(seed, monkeypatch):
    monkeypatch.setattr(module, "PAGE_BYTES_MAX", 200)
    chance, versions = Random(seed), [(NO_ROWS, {})]
    keys = [chance.randbytes(chance.randint(1, 3)) for _ in range(150)]
    for number in range(40):
        values = [b"", b"v", bytes(300), *[None] * (30 if number % 10 > 6 else 1)]
        changes = {key: chance.choice(values) for key in chance.sample(keys, chance.choice((0, 1, 5, 150)))}
        rows, model = versions[-1]
        versions.append((rows.changed(changes), {k: v for k, v in (model | changes).items() if v is not None}))
    versions += [(rows_of(sorted(model.items())), model) for _, model in versions]
    for rows, model in versions:
        start, stop = sorted(chance.sample(keys, 2))
        assert list(rows.scan(b"")) == sorted(model.items())
        assert list(rows.scan(start, stop)) == sorted(row for row in model.items() if start <= row[0] < stop)
        assert list(map(rows.get, keys)) == list(map(model.get, keys))
        assert (rows.checksum, rows.size_bytes) == (NO_ROWS.changed(model).checksum, sum(map(len, rows.pages)))


def test_the_checksum_depends_on_each_key_and_value():
    sets = [{}, {b"a": b""}, {b"b": b""}, {b"a": b"1"}, {b"a": b"1", b"b": b"2"}, {b"a": b"2", b"b": b"1"}]
    assert len({NO_ROWS.changed(each).checksum for each in sets}) == len(sets)


def test_a_change_copies_one_small_page_even_beside_a_large_row():
    rows = NO_ROWS.changed({b"L%04d" % number: b"lease" for number in range(2000)} | {b"L0500+": bytes(100_000)})
    assert 3 * rows.size_bytes // PAGE_BYTES_MAX > len(rows.pages) > 10
    for key in (b"L0500", b"L0501"):
        [copied] = set(rows.changed({key: b"other"}).pages) - set(rows.pages)
        assert len(copied) <= PAGE_BYTES_MAX, rows_of


def test_deleted_rows_leave_no_pages():
    keys = [b"L%04d" % number for number in range(2000)]
    assert NO_ROWS.changed(dict.fromkeys(keys, b"lease")).changed(dict.fromkeys(keys)) == NO_ROWS

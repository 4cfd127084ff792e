"""Tables of load stay small, and samples add up to the number of requests."""

from random import Random

import pytest

from actcd.core.usage.load import (
    ROWS_MAX,
    SAMPLES_PER_TICK,
    Load,
    RequestOrigin,
    Sampler,
    host_of,
    prefix_of,
    with_other_work,
)


def test_a_late_heavy_client_is_first_among_many_light_ones():
    load = Load()
    for number in range(5000):
        load.add(
            RequestOrigin(f"u{number}", f"10.0.{number // 250}.{number % 250}:1", "Put", b"/%d/a" % number),
            1,
            1e-3,
            9,
            9,
        )
        if number > 3000 and not number % 100:
            load.add(RequestOrigin("scanner", "[::1]:5", "Range", b"/big/"), 1, 0.5, 9, 9)
    assert max(map(len, load._tables.values())) <= 4 * ROWS_MAX
    first = {row.table: row for row in reversed(load.rows())}
    assert [first[table].name for table in ("users", "addresses", "prefixes")] == [b"scanner", b"::1", b"/big/"]
    assert first["users"].requests == 19


def test_many_requests_are_sampled_and_few_are_all_measured():
    sampler, weights = Sampler(Random(1)), []
    for _ in range(20):
        weights.append([weight for _ in range(5000) if (weight := sampler.weight())])
        sampler.tick()
    assert sum(map(sum, weights)) == pytest.approx(100_000, abs=1500)
    assert max(map(len, weights)) < 10 * SAMPLES_PER_TICK
    assert sum(map(len, weights)) < 20 * 2 * SAMPLES_PER_TICK
    sampler.tick()
    assert [sampler.weight() for _ in range(5)] == [1] * 5


def test_a_scanner_has_more_processor_time_than_the_writers_that_wait_for_it():
    load = Load()
    load.add(RequestOrigin("writers", "a:1", "Txn", None), 999, 99.0, 3_000_000, 9)
    load.add(RequestOrigin("scanner", "b:1", "Range", None), 1, 1.0, 0, 9, 0.6)
    users = {row.name: row.processor_s for row in with_other_work(load.rows(), 1.0) if row.table == "users"}
    assert users == pytest.approx({b"scanner": 0.6, b"writers": 0.4}, abs=0.001)


def test_a_single_client_is_not_charged_with_the_work_for_other_members():
    load = Load()
    load.add(RequestOrigin("probe", "a:1", "Range", None), 1, 0.5, 9, 9)
    methods = {row.name: row.processor_s for row in with_other_work(load.rows(), 0.9) if row.table == "methods"}
    assert methods == pytest.approx({b"Range": 0, b"(unattributed)": 0.9}, abs=0.001)


def test_a_key_in_a_single_sample_counts_as_written_once():
    load = Load()
    for key in (b"rare", b"hot", b"hot", b"hot"):
        load.add_write(key, 70, 10)
    assert [(row.name, row.requests, row.received_bytes) for row in load.rows()] == [
        (b"hot", 141, 1410),
        (b"rare", 1, 10),
    ]


def test_names():
    assert [host_of(peer) for peer in ("10.0.0.1:5", "[::1]:5", "/run/a", "")] == ["10.0.0.1", "::1", "/run/a", ""]
    assert [prefix_of(key) for key in (b"/a/b/c/d", b"a/b", b"/a", b"")] == [b"/a/b/", b"a/", b"", b""]

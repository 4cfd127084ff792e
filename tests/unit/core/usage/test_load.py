"""Tables of load stay small, and samples add up to the number of requests."""

from random import Random

import pytest

from actcd.core.usage.load import ROWS_MAX, SAMPLES_PER_TICK, Load, Origin, Sampler, host_of, prefix_of


def test_a_late_heavy_client_is_first_among_many_light_ones():
    load = Load()
    for number in range(5000):
        load.add(
            Origin(f"u{number}", f"10.0.{number // 250}.{number % 250}:1", "Put", b"/%d/a" % number), 1, 1e-3, 9, 9
        )
        if number > 3000 and not number % 100:
            load.add(Origin("scanner", "[::1]:5", "Range", b"/big/"), 1, 0.5, 9, 9)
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


def test_names():
    assert [host_of(peer) for peer in ("10.0.0.1:5", "[::1]:5", "/run/a", "")] == ["10.0.0.1", "::1", "/run/a", ""]
    assert [prefix_of(key) for key in (b"/a/b/c/d", b"a/b", b"/a", b"")] == [b"/a/b/", b"a/", b"", b""]

"""The verdict of `make age`."""

import pytest

from tests.age.growth import grows, levels, of_cluster


@pytest.mark.parametrize(
    ("count_at", "expected"),
    [
        pytest.param(lambda at: 100 * at, True, id="a leak"),
        pytest.param(lambda at: 100 * at + 50_000 * (at % 7 == 0), True, id="a leak with peaks"),
        pytest.param(lambda at: min(1000 * at, 20_000), False, id="a cache that fills"),
        pytest.param(lambda at: 10_000 * (at % 5), False, id="a log that is cut"),
    ],
)
def test_only_lasting_growth_counts(count_at, expected):
    ((name, found),) = levels([{"objects: dict": count_at(at)} for at in range(40)]).items()
    assert grows(name, *found) is expected


@pytest.mark.parametrize(
    ("mib_at", "expected"),
    [
        pytest.param(lambda at: 77 + (at - 15) / 2, True, id="from 77 to 87 after the warm-up"),
        pytest.param(lambda at: 77 + at / 10 + 10 * (at > 25), False, id="a pool of connections that opens"),
    ],
)
def test_a_steady_rise_of_a_members_memory_counts(mib_at, expected):
    ((name, found),) = levels([{"memory without LevelDB's table in MiB": mib_at(at)} for at in range(40)]).items()
    assert grows(name, *found) is expected


@pytest.mark.parametrize("rounds_each", [40, 20, 10, 1])
@pytest.mark.parametrize(
    ("mib_at", "expected"),
    [
        pytest.param(lambda at: 58 + 1.6 * at, True, id="from 58 to 122"),
        pytest.param(lambda at: 58 + 30 * (at > 30), False, id="the merge of an hour"),
    ],
)
def test_a_steady_rise_of_the_writer_counts_wherever_it_runs(rounds_each, mib_at, expected):
    members = [
        [{"archive writer's memory in MiB": mib_at(at) if at // rounds_each % 3 == member else 24} for at in range(40)]
        for member in range(3)
    ]
    ((name, found),) = levels(of_cluster(members)).items()
    assert grows(name, *found) is expected

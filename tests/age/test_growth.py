"""The verdict of `make age`."""

import pytest

from tests.age.growth import grows, levels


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

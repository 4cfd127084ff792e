"""Ranges that end before they start are permitted exactly where etcd permits them."""

from __future__ import annotations

import pytest

from actcd.core.auth.permissions import KeyRanges

GRANTS = "a-c b d-e f-h f g-m i k-l n-o p r-t s-u v-x w z"
"""A hyphen separates key and range_end."""

PERMITTED = """
b 1
c 00
d 001
e 0000
f 11111
g 000000
h 0000001
i 00000011
j 000000111
k 0000001111
l 00000000000
m 000000000000
n 0000000000011
o 00000000000000
p 000000000001111
q 0000000000000000
r 00000000000000001
s 000000000000000011
t 0000000000000000111
u 00000000000000000000
v 000000000000000000011
w 0000000000000000000111
x 00000000000000000000000
y 000000000000000000000000
z 0000000000000000000000011
"""
"""Verdicts of etcd 3.7 for each key with the ends a, b, c and so on before it; 3.5 and 3.6 agree."""


def parse(grants: str) -> KeyRanges:
    """Return the ranges that *grants* names."""
    return KeyRanges([(key.encode(), end.encode()) for key, _, end in (each.partition("-") for each in grants.split())])


def test_verdicts_are_etcds() -> None:
    """A transaction may read such a range and write elsewhere: a member that refuses it alone loses the write."""
    ranges = parse(GRANTS)
    for row in PERMITTED.split("\n")[1:-1]:
        key, verdicts = row.split()
        ends = [chr(ord("a") + position).encode() for position in range(len(verdicts))]
        assert [ranges.covers(key.encode(), end) for end in ends] == [each == "1" for each in verdicts], key


@pytest.mark.parametrize(
    ("grants", "key", "range_end", "permitted"),
    [
        ("a-b k/-k0", "k/7", "a", False),
        ("a-b k/-k0", "k/7", "k/1", True),
        ("a-b k/-k0", "k/7", "b", True),
        ("k/-k0", "k/7", "a", True),
        ("k/-k0", "k0", "k/", False),
        ("a-b k/-k0", "k/1", "k/1", True),
        ("a-b", "c", "c", False),
        ("", "b", "a", False),
    ],
)
def test_a_few_grants(grants: str, key: str, range_end: str, permitted: bool) -> None:
    """The verdict depends on the other grants, not only on the one that contains the key."""
    assert parse(grants).covers(key.encode(), range_end.encode()) is permitted

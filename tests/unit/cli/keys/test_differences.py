"""A preview shows each difference of two values, or counts those that it leaves out."""

import json
from itertools import pairwise
from random import Random

import pytest

from actcd.cli.keys.differences import GAP_MIN, differences
from actcd.cli.keys.showing import change_text

SETTINGS = json.dumps([{"name": f"service-{number}", "is_enabled": True, "port": 8000} for number in range(60)])


def edited(text, edits):
    """Return *text* with the edits, each a start, an old text and a new one."""
    for start, old, new in reversed(edits):
        assert text[start : start + len(old)] == old
        text = text[:start] + new + text[start + len(old) :]
    return text


@pytest.mark.parametrize("letters", ["a", "ab", "abcdefgh\n"])
def test_the_places_turn_one_text_into_the_other_and_are_apart(letters):
    random = Random(1)
    for _ in range(100):
        old = new = "".join(random.choices(letters, k=random.randrange(400)))
        for _ in range(random.randrange(6)):
            at = random.randint(0, len(new))
            new = new[:at] + "".join(random.choices("ax", k=random.randrange(40))) + new[at + random.randrange(40) :]
        places = list(differences(old, new))
        assert edited(old, places) == new
        assert all(one.start + len(one.old) + GAP_MIN <= other.start for one, other in pairwise(places))


@pytest.mark.parametrize("is_reversed", [False, True])
def test_differences_are_found_beside_an_insertion_into_a_text_that_repeats_itself(is_reversed):
    edits = [(SETTINGS.index("8000", at), "8", "9") for at in (100, 1500, 3000)]
    edits.insert(1, (SETTINGS.index("{", 500), "", '{"name": "added", "is_enabled": true, "port": 8000}, ' * 9))
    texts = (SETTINGS, edited(SETTINGS, edits))
    places = list(differences(*texts[:: -1 if is_reversed else 1]))
    assert [len(each.old + each.new) for each in places] == [len(old + new) for _, old, new in edits]


@pytest.mark.parametrize(("gap", "count"), [(GAP_MIN - 1, 1), (GAP_MIN, 2)])
def test_close_differences_are_one_place(gap, count):
    assert len(list(differences(f"1{'a' * gap}2", f"3{'a' * gap}4"))) == count
    assert len(list(differences("a" * gap, f"3{'a' * gap}4"))) == count


def test_equal_lines_are_compared_with_those_in_the_same_place():
    old = "the same line, again and again\n" * 200
    edits = [(at, old[at], "XY") for at in (5, 1000, 1400, 3000, 4500, 6190)]
    assert list(differences(old, edited(old, edits))) == edits


def test_records_are_matched_by_their_unique_parts():
    same = "a long description that every record has. " * 10
    old, new = ("".join(f"[record {number} of the list] {port} {same}" for number in range(9)) for port in "12")
    assert [each[1:] for each in differences(old, "x" * 900 + new)] == [("", "x" * 900), *[("1", "2")] * 9]


@pytest.mark.parametrize(
    ("before", "after", "text"),
    [
        (None, b"", '+ k ""'),
        (b"", None, '- k ""'),
        (None, "é".encode() * 101, f'+ k "{"é" * 100}"... (202 bytes)'),
        (b"", b"\x1b[2J\n\xff", '~ k "" -> "\\x1b[2J\\n\\xff"'),
        (b"a" * 100, b"b", f'~ k "{"a" * 100}" -> "b"'),
        (b"a" * 101, b"a" * 101, f'~ k "{"a" * 100}"... (101 bytes) -> "{"a" * 100}"... (101 bytes)'),
        (b"a" * 100, b"a" * 100 + b"\n", f'~ k (100 -> 101 bytes)\n    ..."{"a" * 20}" -> ..."{"a" * 20}\\n"'),
        (b"a" * 100, b"b" * 102, f'~ k (100 -> 102 bytes)\n    "{"a" * 100}" -> "{"b" * 100}"... (2 more characters)'),
    ],
)
def test_a_change_has_its_values(before, after, text):
    assert change_text(b"k", before, after) == text


def test_each_difference_of_a_long_value_has_a_line_of_whole_characters():
    before, after = ("é" * 20 + each + "ü" * 100 + each + "ß" * 20 for each in "äö")
    assert change_text("k", before.encode(), after.encode()).splitlines()[1:] == [
        f'    "{"é" * 20}ä{"ü" * 20}"... -> "{"é" * 20}ö{"ü" * 20}"...',
        f'    ..."{"ü" * 20}ä{"ß" * 20}" -> ..."{"ü" * 20}ö{"ß" * 20}"',
    ]


@pytest.mark.parametrize(
    ("count", "rest"), [(10, []), (11, ["and 1 more difference"]), (60, ["and 50 more differences"])]
)
def test_differences_beyond_ten_are_counted(count, rest):
    lines = change_text("k", SETTINGS.encode(), SETTINGS.replace("8000", "80", count).encode()).split("\n    ")
    assert (sum('"port\\": 80}' in line for line in lines), lines[11:]) == (10, rest)

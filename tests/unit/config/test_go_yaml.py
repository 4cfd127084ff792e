"""The keys of a configuration file keep their text."""

import pytest

from actcd.config.go_yaml import parse_yaml


@pytest.mark.parametrize("word", ["y", "No", "on", "true", "null", "~", "3.10", "1.0", "007", "0x10", "1e3", "1_000"])
@pytest.mark.parametrize("form", ["{%s: no}", "<<: {%s: no}"])
def test_a_key_that_a_conversion_would_change_stays_a_text(word, form):
    assert parse_yaml((form % word).encode()).data == {word: False}


def test_other_keys_keep_their_types():
    assert list(parse_yaml(b"{404: a, -1: b, 0.99: c, True: d}").data) == [404, -1, 0.99, True]


def test_keys_of_equal_value_stay_apart():
    assert parse_yaml(b"{1.1: a, 1.10: b, !!binary eA==: c}").data == {1.1: "a", "1.10": "b", b"x": "c"}

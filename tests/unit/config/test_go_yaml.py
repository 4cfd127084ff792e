"""The keys of a configuration file keep their text, where YAML would make a switch of a word."""

import pytest

from actcd.config.go_yaml import parse_yaml


@pytest.mark.parametrize("word", ["y", "N", "yes", "No", "on", "OFF", "null"])
@pytest.mark.parametrize("form", ["{%s: no}", "<<: {%s: no}"])
def test_a_word_is_a_text_as_a_key_and_a_switch_as_a_value(word, form):
    assert parse_yaml((form % word).encode()).data == {word: False}


def test_other_keys_keep_their_types():
    assert list(parse_yaml(b"{true: a, False: b, ~: c, 404: d}").data) == [True, False, None, 404]

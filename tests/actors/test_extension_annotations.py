"""Extensions may be annotated in the style of any supported Python."""

import sys
from pathlib import Path

import pytest

from actcd.config.extensions import ExtensionEntry
from actcd.daemon.wiring.extension_loader import ExtensionLoadError, find_extensions

HEAD = """
from dataclasses import dataclass
from typing import TYPE_CHECKING, Annotated, Literal
from actcd.extension import ExtensionActor, guard
from actcd.inputs.kinds import Input
if TYPE_CHECKING:
    from collections.abc import Sequence
    from decimal import Decimal
    from pathlib import Path
"""
OPTIONS = """
class Lister(ExtensionActor):
    @dataclass(frozen=True)
    class Options:
        value: {}
"""
CONSTRUCTOR = """
def prefixes(options: Decimal) -> Sequence[str]:
    return "/a/"
class Lister(ExtensionActor):
    def __init__(self, value: Sequence[str] = (), other: Decimal | None = None) -> None:
        super().__init__()
    @guard(prefixes)
    def check(self, write: Decimal) -> None: ...
"""
FUTURE = "from __future__ import annotations"
DEFERRED = [FUTURE, ""]
ALIASES = [
    ("type Names = list[str]", "Names | None", ["x"], ["x"]),
    ("type Names = list[str]", "Names", ["x"], ["x"]),
    ("type Port = int\ntype Ports = dict[str, Port]", "Ports", {"a": "1"}, {"a": 1}),
    ("type Pair[A, B] = tuple[B, A]", "Pair[int, str]", ["1", "2"], ("1", 2)),
    ("type Tree = dict[str, Tree] | int", "Tree", {"a": {"b": "1"}}, {"a": {"b": 1}}),
    ("type Same[T] = T", "Same[int]", "1", 1),
    ("type Many[T = int] = list[T]", "Many", ["1"], [1]),
    ("type Many[T = int] = list[T]", "Many[str]", ["1"], ["1"]),
    ("type Few = Literal['a', 'b']", "Literal[Few, 'c']", "a", "a"),
    ("type Wait = Annotated[float, Input.DURATION]", "Wait", 2, 2.0),
]


@pytest.fixture
def load(tmp_path, monkeypatch):
    def value_of(source, value):
        (tmp_path / "lister.py").write_text(source)
        return find_extensions([ExtensionEntry("lister:Lister", {"value": value})])[0].options.value

    monkeypatch.syspath_prepend(tmp_path)
    yield value_of
    sys.modules.pop("lister", None)


@pytest.mark.parametrize("first_line", DEFERRED)
def test_a_constructor_may_name_types_that_only_type_checkers_import(load, first_line):
    assert load(first_line + HEAD + CONSTRUCTOR, ["x"]) == ("x",)
    with pytest.raises(ExtensionLoadError, match="must be a list of texts, not 1"):
        load(first_line + HEAD + CONSTRUCTOR, 1)


@pytest.mark.parametrize("first_line", DEFERRED)
def test_options_are_converted_although_only_type_checkers_import_their_types(load, first_line):
    assert load(first_line + HEAD + OPTIONS.format("Sequence[Path] | None"), ["/x"]) == (Path("/x"),)


@pytest.mark.parametrize("first_line", DEFERRED)
def test_an_unknown_type_of_an_option_is_named(load, first_line):
    with pytest.raises(ExtensionLoadError, match="needs Decimal at run time"):
        load(first_line + HEAD + OPTIONS.format("Decimal"), 1)


@pytest.mark.parametrize(("aliases", "hint", "given", "expected"), ALIASES)
def test_an_alias_stands_for_its_type(load, aliases, hint, given, expected):
    assert load(HEAD + aliases + OPTIONS.format(hint), given) == expected


def test_a_wrong_value_is_refused_with_the_type_behind_its_alias(load):
    with pytest.raises(ExtensionLoadError, match="must be a list of texts, not 1"):
        load(HEAD + "type Names = list[str]" + OPTIONS.format("Names"), 1)


def test_an_unknown_type_within_an_alias_is_named(load):
    with pytest.raises(ExtensionLoadError, match="needs Decimal at run time"):
        load(HEAD + "type Amounts = list[Decimal]" + OPTIONS.format("list[Amounts]"), [[1]])


def test_a_word_that_yaml_has_read_as_a_switch_is_refused_with_the_remedy(load):
    with pytest.raises(ExtensionLoadError, match=r"must be on or off or auto, not False \(.* need quotes"):
        load(HEAD + "type Switch = Literal['on', 'off']" + OPTIONS.format("Literal[Switch, 'auto']"), False)

"""Follows settings to the parts that get them. A place is written as `Class.parameter.attribute`."""

import ast
import inspect
import os
import re
from operator import attrgetter
from types import SimpleNamespace

import pytest

from tests.support.suites import DEFAULT, TESTS, suite_of

needs_sources = pytest.mark.skipif(
    os.environ.get("ACTCD_TESTS") == "compiled", reason="compiled functions cannot be traced"
)


def chosen_in(table):
    return {name: value for name, (value, *_) in table.items()}


def expected_by(table):
    """Return the value of each place in *table*.

    A row has the value of a setting, and then places that get it unchanged, or a dict of places and their values.
    """
    expected = {}
    for value, *places in table.values():
        for each in places:
            expected |= each if isinstance(each, dict) else {each: value}
    return expected


class Recorder:
    """Records the last call of each part. A start uses earlier instances of some classes for itself."""

    def __init__(self, monkeypatch, parts, **roles):
        """A part is a class, or a module and a function's name. *roles* name the calls of a part by their arguments."""
        self.calls, self._roles = {}, roles
        for part in parts:
            owner, attribute, name = (*part, part[1]) if isinstance(part, tuple) else (part, "__init__", part.__name__)
            monkeypatch.setattr(owner, attribute, self._recording(name, getattr(owner, attribute)))

    def _recording(self, name, function):
        def record(*args, **kwargs):
            bound = inspect.signature(function).bind(*args, **kwargs)
            bound.apply_defaults()
            call = SimpleNamespace(**bound.arguments)
            self.calls[self._roles[name](call) if name in self._roles else name] = call
            return function(*args, **kwargs)

        return record

    def value_at(self, place):
        name, _, path = place.partition(".")
        return attrgetter(path)(self.calls[name])

    def values_at(self, places):
        return {place: self.value_at(place) for place in places}

    def arrived(self, table):
        """Return the settings of *table* whose places have the expected values."""
        expected = {name: expected_by({name: row}) for name, row in table.items()}
        return {name for name, values in expected.items() if self.values_at(values) == values}


def covered_by(own_tests):
    """Yield the settings in *own_tests*, which has them by file and test. Each test must exist, in a suite of CI."""
    for path, tests in own_tests.items():
        body = ast.parse((TESTS / path).read_text()).body
        marks = {node.name: node.decorator_list for node in body if isinstance(node, ast.FunctionDef)}
        common = [node for node in body if isinstance(node, ast.Assign) and ast.unparse(node).startswith("pytestmark")]
        for test, settings in tests.items():
            assert test in marks, f"{path} has no {test}"
            words = re.findall(r"\w+", " ".join(map(ast.unparse, common + marks[test])))
            assert suite_of(words) in DEFAULT, f"CI does not run {path}::{test}"
            yield from settings.split()

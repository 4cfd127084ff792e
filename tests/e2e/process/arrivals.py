"""Follows settings to the parts that get them.

A *place* is an argument in the last call of a class or function, or an attribute of that argument:
`Applier.quota.limit_bytes` is `quota.limit_bytes` in `Applier(quota=quota)`. A *table* has a Row for each setting.
"""

import inspect
from importlib import import_module
from operator import attrgetter
from types import SimpleNamespace
from typing import NamedTuple

from tests.support.suites import DEFAULT, suite_of


class Row(NamedTuple):
    chosen: object
    """The value that the setting is given."""
    expected: dict[str, object]
    """The value that each of its places must then have."""


def chosen_in(table):
    return {name: row.chosen for name, row in table.items()}


def expected_by(table):
    """Return the value of each place in *table*."""
    expected = {}
    for row in table.values():
        expected |= row.expected
    return expected


class Recorder:
    """Records the last call of each part. A start uses earlier instances of some classes for itself."""

    def __init__(self, monkeypatch, classes=(), functions=(), roles=None):
        """*functions* are pairs of a module and a name in it.

        Calls are recorded under the name of their class or function. If a class has several uses, *roles* has a
        function for it, which returns the name for the arguments of a call.
        """
        self.calls = {}
        roles = roles or {}
        for each in classes:
            monkeypatch.setattr(each, "__init__", self._recording(each.__init__, each.__name__, roles.get(each)))
        for module, name in functions:
            monkeypatch.setattr(module, name, self._recording(getattr(module, name), name))

    def _recording(self, function, name, role_of=None):
        def record(*args, **kwargs):
            bound = inspect.signature(function).bind(*args, **kwargs)
            bound.apply_defaults()
            call = SimpleNamespace(**bound.arguments)
            recorded_name = role_of(call) if role_of else name
            self.calls[recorded_name] = call
            return function(*args, **kwargs)

        return record

    def value_at(self, place):
        name, _, path = place.partition(".")
        return attrgetter(path)(self.calls[name])

    def values_at(self, places):
        return {place: self.value_at(place) for place in places}

    def arrived(self, table):
        """Return the settings of *table* whose places have the expected values."""
        return {name for name, row in table.items() if self.values_at(row.expected) == row.expected}


def covered_by(own_tests):
    """Yield the settings in *own_tests*, which has them by file and test. Each test must exist, in a suite of CI."""
    for path, tests in own_tests.items():
        module = import_module("tests." + path.removesuffix(".py").replace("/", "."))
        for name, settings in tests.items():
            assert hasattr(module, name), f"{path} has no {name}"
            marks = _marks_of(module) + _marks_of(getattr(module, name))
            assert _runs_in_ci(marks), f"CI does not run {path}::{name}"
            yield from settings


def _marks_of(module_or_test):
    marks = getattr(module_or_test, "pytestmark", [])
    return marks if isinstance(marks, list) else [marks]


def _runs_in_ci(marks):
    """Return whether CI runs a test with these *marks*, and each of its variants."""
    names = {mark.name for mark in marks}
    for mark in marks:
        if mark.name == "parametrize":
            _parameters, variants = mark.args
            for variant in variants:
                names |= {each.name for each in getattr(variant, "marks", ())}
    return suite_of(names) in DEFAULT

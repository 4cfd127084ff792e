"""The process in which SchemaActor checks values that may take long."""

import json
import signal
from contextlib import closing

import pytest

from actcd.extensions.schema_checks import MISMATCH, Checker, schema_fault

pytestmark = pytest.mark.e2e


def test_a_check_without_end_is_refused_and_the_next_one_works():
    tree = {"type": "object", "properties": {"a": {"$ref": "#"}}}
    schema = {"anyOf": [tree, tree, {"type": "string", "pattern": r"(?=.*[A-Z])(?=.*\d).{8,}"}]}
    with closing(Checker(schema, "json")) as checker:
        assert checker.fault('{"a":' * 40 + "1" + "}" * 40, lambda: True) == MISMATCH
        assert checker.fault(json.dumps("a" * 65_000), lambda: True) == "checking the value takes more than 0.5 s"
        assert checker.fault(json.dumps("a" * 20_000_000), lambda: False)  # its client has left
        assert checker.fault('{"a": "Password1"}', lambda: True) == ""


def test_a_killed_process_fails_no_check():
    with closing(Checker({"type": "string", "pattern": "(?:)+"}, "json")) as checker:
        refusal = checker.fault("1", lambda: True)
        process, _ = checker._running()
        process.send_signal(signal.SIGSTOP)
        assert checker.fault("1", lambda: process.kill() or True) == refusal


def test_a_slow_start_outlasts_its_call_and_idle_times():
    with closing(Checker({"pattern": r"^\w{1,50}$"}, "json")) as checker:
        process, _ = checker._running()
        process.send_signal(signal.SIGSTOP)
        assert checker.fault('"a"', lambda: False)
        process.send_signal(signal.SIGCONT)
        checker.tend()
        checker.tend()
        assert "does not match" in checker.fault('"-"', lambda: True)
        assert process.poll() is None


def test_large_patterns_are_judged_by_the_process():
    assert schema_fault(json.dumps({"patternProperties": {r"^\w{1,50}$": {}, "(?!a)": {}}})) == ""
    assert "regex" in schema_fault(json.dumps({"pattern": "("}))

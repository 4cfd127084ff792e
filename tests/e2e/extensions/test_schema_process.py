"""The process in which SchemaActor checks values that may take long."""

import json
from contextlib import closing

import pytest

from actcd.extensions.schema_checks import MISMATCH, Checker

pytestmark = pytest.mark.e2e


def test_a_check_without_end_is_refused_and_the_next_one_works():
    tree = {"type": "object", "properties": {"a": {"$ref": "#"}}}
    schema = {"anyOf": [tree, tree, {"type": "string", "pattern": r"(?=.*[A-Z])(?=.*\d).{8,}"}]}
    with closing(Checker(schema, "json")) as checker:
        assert checker.fault('{"a":' * 40 + "1" + "}" * 40, lambda: True) == MISMATCH
        assert checker.fault(json.dumps("a" * 65_000), lambda: True) == "checking the value takes more than 0.5 s"
        assert checker.fault(json.dumps("a" * 20_000_000), lambda: False)  # its client has left
        assert checker.fault('{"a": "Password1"}', lambda: True) == ""

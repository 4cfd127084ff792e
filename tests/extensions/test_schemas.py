"""SchemaActor names the wrong field, and refuses schemas and values that it cannot check."""

from datetime import date
from types import SimpleNamespace

import pytest

from actcd.actors.extensions.options import OptionsError, read_options
from actcd.extension import Refused, Write
from actcd.extensions.schemas import SchemaActor

SCHEMA = {
    "properties": {"ports": {"items": {"$ref": "#/$defs/port"}}, "since": {"type": "string"}},
    "$defs": {"port": {"type": "integer"}},
}


def check(write, **given):
    options = read_options(SchemaActor.Options, {"prefix": "", "schema": SCHEMA, **given})
    try:
        SchemaActor.check(SimpleNamespace(node=SimpleNamespace(options=options)), write)
    except Refused as refused:
        return str(refused)
    return "accepted"


@pytest.mark.parametrize(
    ("kind", "value", "result"),
    [
        ("json", b'{"ports": [80]}\r\n', "accepted"),
        ("json", b'{"ports": [80, "x"]}', "$.ports[1]: 'x' is not of type 'integer'"),
        ("json", b'{"ports": ["' + b"x" * 5000 + b'"]}', "xx' is not of type 'integer'"),
        ("json", b'{"since": 1, "since": ""}', "occurs twice"),
        ("json", b"NaN", "not a number"),
        ("json", b"[0.5, -1e999]", "-1e999 is not a number"),
        ("json", b"", "not valid JSON"),
        ("json", b"\xef\xbb\xbf{}", "byte order mark"),
        ("json", b"\xff", "not UTF-8"),
        ("json", b" " * 70_000, "max-bytes"),
        ("yaml", b"\xef\xbb\xbfsince: 2026-01-05\r\nports: [80]\r\n1: 2", "accepted"),
        ("yaml", b"ports:\n- http", "$.ports[0]"),
        ("yaml", b"a: &a [1]\nb: *a", "aliases"),
        ("yaml", b"a: 1\n\tb: 2", "line 2"),
        ("yaml", b"a: !!bool perhaps", "not valid YAML"),
        ("yaml", b"a: \x00", "not valid YAML"),
        ("yaml", b"a: 1\n---\nb: 2", "expected a single document"),
        ("yaml", b"- " * 2000, "nested too deeply"),
    ],
    ids=lambda value: repr(value)[:20],
)
def test_values(kind, value, result):
    assert result in check(Write("k", value), format=kind)


def test_writes_without_a_value_pass():
    assert check(Write("k", is_delete=True)) == check(Write("k", keeps_value=True)) == "accepted"


@pytest.mark.parametrize("name", ["schema.json", "schema.yaml"])
@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_schema_can_be_a_file(tmp_path, name, encoding):
    (tmp_path / name).write_text('{"type": "string"}\r\n', encoding)
    assert check(Write("k", b"1"), schema=str(tmp_path / name)) == "$: 1 is not of type 'string'"


@pytest.mark.parametrize(
    ("schema", "text"),
    [
        ({"items": {"$ref": "other.json"}}, "other documents are not loaded"),
        ({"$ref": "#/$defs/absent"}, "does not contain"),
        ({"type": "text"}, "the schema is invalid"),
        ({"properties": {True: {}}}, "properties: YAML reads a name as True"),
        ({"allOf": [{"properties": {404: {}}}]}, "YAML reads a name as 404"),
        ({"enum": [None, date(2026, 1, 5)]}, "2026-01-05 as a date"),
        ("absent.json", "No such file"),
    ],
)
def test_an_unusable_schema_is_refused_at_the_start(schema, text):
    with pytest.raises(OptionsError, match=text):
        check(Write("k"), schema=schema)

"""SchemaActor names the wrong field, and refuses schemas and values that it cannot check."""

import json
import re
from contextlib import nullcontext
from datetime import date
from types import SimpleNamespace

import pytest

from actcd.actors.extensions.options import OptionsError, read_options
from actcd.extension import Refused, Write
from actcd.extensions.schema_checks import validator_of, verdicts
from actcd.extensions.schemas import SchemaActor

SCHEMA = {
    "properties": {"ports": {"items": {"$ref": "#/$defs/port"}}, "since": {"type": "string"}},
    "$defs": {"port": {"type": "integer"}},
}


def check(write, **given):
    options = read_options(SchemaActor.Options, {"prefix": "", "schema": SCHEMA, **given})
    validator = validator_of(options.content)
    checker = SimpleNamespace(fault=lambda text, _: list(verdicts(validator, options.format, text))[-1])
    node = SimpleNamespace(options=options, is_write_pending=None)
    try:
        SchemaActor.check(SimpleNamespace(node=node, _checker=checker), write)
    except Refused as refused:
        return str(refused)
    return "accepted"


@pytest.mark.parametrize(
    ("kind", "value", "result"),
    [
        ("json", b'{"ports": [80]}\r\n', "accepted"),
        ("json", b'{"ports": [80, "x"]}', '$.ports[1]: "x" is not of type "integer"'),
        ("json", b'{"ports": ["' + b"x" * 5000 + b'"]}', 'xx" is not of type "integer"'),
        ("json", b'{"since": 1, "since": ""}', "occurs twice"),
        ("json", rb'{"since": "cut \ud83d", "\uDC00": 1}', "accepted"),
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
    assert check(Write("k", b"1"), schema=str(tmp_path / name)) == '$: 1 is not of type "string"'


@pytest.mark.parametrize(
    ("schema", "text"),
    [
        ({"items": {"$ref": "other.json"}}, "other documents are not loaded"),
        ({"$ref": "#/$defs/absent"}, "does not exist"),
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


def test_a_reference_to_an_existing_file_is_not_followed(tmp_path):
    (tmp_path / "other.json").write_text("{}")
    with pytest.raises(OptionsError, match="other documents are not loaded"):
        check(Write("k"), schema={"$ref": (tmp_path / "other.json").as_uri()})


@pytest.mark.parametrize(
    ("text", "fault"),
    [
        ("required: [a]\nrequired: [b]", "line 2: required is given twice"),
        ('{"required": ["a"], "required": ["b"]}', "required is given twice"),
        ("items: {anyOf: [{require: [a]}]}", "$.items.anyOf[0]: require has no effect; did you mean required?"),
        ("type: string\nenum: [on, off]", "line 2: YAML reads on as a boolean"),
        ("properties: {default: {const: {at: [12:30]}}}", "line 1: YAML reads 12:30 as a number"),
        ("enum: [01, 02]", "line 1: YAML reads 01 as a number"),
        ("maximum: 0700", "line 1: YAML reads 0700 as a number"),
        ("x-a: &a [no]\nenum: *a", "line 1: YAML reads no as a boolean"),
        ("enum: [1, -0.5, .5, 1.0e+3, '0700', True, null]\nmaximum: 1_000\nminimum: 01\ndefault: 0700", None),
        ("properties: {enum: {additionalProperties: no}}", None),
        ("id: {type: integer}", "belongs below properties"),
        ("items: {not: {}, not: {}}", "line 1: not is given twice"),
        ("{a: 1, b: 1, c: 1, d: 1}", "c has no effect; begin names of your own with x- (1 more)"),
        ("x-a: &a {type: string}\nitems: {<<: *a, type: integer}", None),
        ("then: {type: string}", "without if"),
        ("oneOf: [{type: integer}]\ndiscriminator: {propertyName: kind, mapping: {a: '#/$defs/A'}}", None),
        ("example: {a: 1}\nexternalDocs: {url: 'https://example.org'}\nxml: {name: a}", None),
        ("nullable: false", "nullable has no effect"),
        (
            "require: [a]\nminimun: 1\nz: 1",
            "did you mean required? $: minimun has no effect; did you mean minimum? $: z",
        ),
        ("$schema: http://json-schema.org/schema#", None),
        ("$schema: https://json-schema.org/draft-07/schema\nprefixItems: []", "no effect in http://"),
        ("$schema: http://json-schema.org/draft-07/schema#\nitems: {$ref: '#', maxItems: 1}", "beside $ref"),
        ("x-owner: me\nproperties: {require: {default: {a: 1}, enum: [true, 'on']}}\nuniqueItems: yes", None),
    ],
)
def test_a_part_without_its_effect_is_refused(tmp_path, text, fault):
    path = tmp_path / ("schema.json" if text.startswith('{"') else "schema.yaml")
    path.write_text(text)
    with pytest.raises(OptionsError, match=re.escape(fault)) if fault else nullcontext():
        assert check(Write("k", b"1"), schema=str(path)) == "accepted"


@pytest.mark.filterwarnings("ignore::FutureWarning")
@pytest.mark.parametrize(
    "pattern",
    [
        r"^a\Z",
        r"^a{,2}$",
        r"^\${a}$",
        r"^\w{1,3}$",
        r"^[[\]]$",
        r"^[]a]$",
        r"^\<a\>$",
        r"^[a&&b]$",
        r"(?i)^A",
        r"^(?!a)",
        r"^(?P<x>a)(?P=x)",
        r"\u00e9",
        r"[\_\-\/]",
        r"^[^\0]$",
        r"^[a-z--]+$",
        r"[+--]",
        r"[--/]",
        r"[a&&&b]",
        r"[]-a]",
        r"[\000-\037]",
        r"\012|\141",
        r"[\12]",
        r"(a)\1",
        r"\N{AMPERSAND}",
        r"(?a)^\w+$",
        r"(?ai)^[^\W\d]$",
        r"(?a)a\b",
        r"^[^\ud800-\udfff]$",
        r"^[b-\ud800]$",
    ],
)
def test_patterns_mean_the_same_as_in_python(pattern):
    for text in ("a", "aaa", "${a}", "é", "[", "]", "<a>", "&", "-", ".", "\n.", "1", "aé", "\U0001f600", r"\ud83d"):
        result = check(Write("k", json.dumps(text).encode()), schema={"pattern": pattern})
        assert (result == "accepted") == bool(re.search(pattern, text)), text


@pytest.mark.parametrize("name", ["a b", "größe", "List[int]", "Map<a,b>", "5%"])
def test_a_reference_needs_no_percent_encoding(name):
    schema = {"$id": "my schema", "$ref": f"#/$defs/{name}", "$defs": {name: {"minimum": 1, "maximum": float("inf")}}}
    assert check(Write("k", b"1"), schema=schema) == "accepted"
    assert "minimum" in check(Write("k", b"0"), schema=schema)


def test_the_options_offer_a_validator():
    validator = SchemaActor.Options("/", {"type": "integer"}).validator
    assert (validator.is_valid(1), len(list(validator.iter_errors("one")))) == (True, 1)

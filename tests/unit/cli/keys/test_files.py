"""Files of keys: any bytes survive, typed texts stay, and a damaged file is refused with its place."""

import json
from random import Random

import pytest
import yaml

from actcd.cli.keys import yaml_reader
from actcd.cli.keys.entries import KeyFile
from actcd.cli.keys.file_reader import BadKeyFile, read_key_file
from actcd.cli.keys.file_writer import json_pieces, yaml_pieces
from actcd.config.go_yaml import parse_yaml
from actcd.testing.seed import read_data

TYPED = ["0700", "no", "1.10", "y", "Off", "TRUE", "1e3", "0x1f", "1_000", "12:30", "2001-01-01", ".inf", "<<", "="]
PIECES = [
    *(each.encode() for each in (*TYPED, "null", "---", "...", "# end of export", "# actcd export:", "\\udcff")),
    *(each.encode() for each in "aaa/ \t\r\0\x1b\x7f\x85\xa0\u2028\ufeff\u202eé😀:#'\"\\-?|>&*!%@[{,~"),
    *(b"\n", b"\n", b"\n", b"\n", b"\xff", b"k" * 510),
]
FORMS = pytest.mark.parametrize("pieces", [yaml_pieces, json_pieces])


def written(pieces, keys):
    return "".join(pieces(keys.items())).encode()


def read(content):
    content = content.encode() if isinstance(content, str) else content
    return {key: value for key, value, _ in read_key_file(content, "f").entries}


def random_keys(seed):
    random = Random(seed)

    def text(least):
        return b"".join(random.choices(PIECES, k=random.randint(least, 5)))

    return {text(1): text(0) for _ in range(1500)} | {each: each for each in PIECES}


@FORMS
def test_any_bytes_survive_in_a_file_without_control_characters(pieces):
    content = written(pieces, keys := random_keys(1))
    assert read(content) == read(content.replace(b"\n", b"\r\n")) == keys
    lines = content.decode().split("\n")
    assert [line for line in lines if not line.replace("\t", "").isprintable() or line != line.rstrip()] == []


def test_other_parsers_read_the_same_texts():
    content = written(yaml_pieces, keys := dict([*random_keys(2).items()][-400:]))
    for data in (yaml.safe_load(content), parse_yaml(content).data):
        pairs = ([each if isinstance(each, bytes) else each.encode() for each in pair] for pair in data.items())
        assert dict(pairs) == keys


def test_each_line_of_a_value_has_a_line_in_the_file():
    keys = {b"/a": b"http://h:1/x y", b"/b": b"1\n\n\t2\n", b"/c": b"1\n2", b"/d": b"1\r\n 2 \n", b"/\xff": b"\xfe"}
    assert written(yaml_pieces, keys).decode().splitlines()[1:] == [
        "/a: http://h:1/x y",
        *("/b: |", "  1", "", "  \t2"),
        *("/c: |-", "  1", "  2"),
        *('/d: "1\\r\\n\\', '  \\ 2 \\n"'),
        "!!binary L/8=: !!binary /g==",
        "# end of export",
    ]
    assert json.loads(written(json_pieces, {"é".encode(): b"\xfe", b"\xff": b"", b"a": b"b"})) == {
        "a": "b",
        "é": {"value_base64": "/g=="},
        "\\xff": {"key_base64": "/w==", "value_base64": ""},
    }
    assert written(json_pieces, {b"a": "é".encode()}).decode() == '{\n  "a": "é"\n}\n'


@FORMS
def test_an_export_that_is_cut_anywhere_has_no_keys(pieces):
    content = written(pieces, {b"/a": b"plain", b"/b": b"1\n# end of export\n", b"/c": "é".encode(), b"/d": b"\xff"})
    for length in range(len(content) - 1):
        try:
            assert read_key_file(content[:length], "f").is_blank
        except BadKeyFile as error:
            assert str(error).startswith("f, line ")  # noqa: PT017 - either result is right
    assert not read_key_file(content[:-1], "f").may_be_cut


@FORMS
def test_an_export_of_nothing_is_not_blank(pieces):
    assert read_key_file(written(pieces, {}), "f") == KeyFile([])


def test_a_line_can_be_added_to_an_export_of_nothing():
    assert read(written(yaml_pieces, {}).replace(b"\n# end", b"\na: b\n# end")) == {b"a": b"b"}


@pytest.mark.parametrize(
    "content",
    ["a: */5 * *", "a: note: hi", 'a: "C:\\Users"', "a:1\nb: 2", "a: 1\nb:2", "{}\na: b", "```yaml\na: b\n```"],
)
def test_a_syntax_error_has_a_remedy(content):
    with pytest.raises(BadKeyFile, match=r"line \d: .*`KEY: VALUE`, with a space"):
        read(f"{content}\n")


def test_exports_can_be_joined_if_each_is_whole():
    first, second = (written(yaml_pieces, {key: b"v"}) for key in (b"a", b"b"))
    assert read(b"# a remark\n" + first + second + b"\n") == {b"a": b"v", b"b": b"v"}
    for content in (first.removesuffix(b"# end of export\n") + second, first + b"c: v\n"):
        with pytest.raises(BadKeyFile, match=r"line 5: the export is cut off|line 4: .* has lines after its end"):
            read(content)


def test_typed_scalars_stay_text():
    keys = [each for each in TYPED if each != "<<"]
    assert read("".join(f"{each}: {each}\n" for each in keys)) == {each.encode(): each.encode() for each in keys}
    assert read("a: <<\n") == {b"a": b"<<"}
    assert list(read('{"a": 1.10, "b": 1e3, "c": true, "d": -0}').values()) == [b"1.10", b"1e3", b"true", b"-0"]


@pytest.mark.parametrize(
    ("content", "may_be_cut"), [(b"a: b", True), (b"a: |\n  b\n ", True), (b"a: b\n", False), (b'{"a": "b"}', False)]
)
def test_handwritten_yaml_without_a_last_line_end_may_be_cut(content, may_be_cut):
    assert read_key_file(content, "f").may_be_cut == may_be_cut


@pytest.mark.parametrize(
    ("content", "problem"),
    [
        ("a: b\nc:\n", "line 2: c has no value"),
        ("a: #fff\n", "line 1: a has no value"),
        ('{"a": null}', "f: a has no value"),
        ("a:\n  b: c\n", "line 1: the value of a is nested"),
        ("a: {value_base64: '', other: ''}\n", "is nested"),
        ("a: {value_base64: '', value_base64: ''}\n", "is nested"),
        ("a: {key_base64: YQ==}\n", "is nested"),
        ('{"a": {"value_base64": "YQ"}}', "invalid base64 for a"),
        ("a: b\nc: !!binary Y*Q==\n", "line 2: invalid base64"),
        ("a: !secret b\n", "line 1: only !!binary"),
        ("a: *b\n", "line 1: an alias has no anchor"),
        ("'': b\n", "line 1: a key is empty"),
        ("[a]: b\n", "line 1: a key must be a text"),
        ("[a]: {b: c}\n", "line 1: a key must be a text"),
        ("<<: [{a: b}]\n", "line 1: merges with << are not read"),
        ("~: b\n", "line 1: a key must be a text"),
        ("a: {value_base64: null}\n", "is nested"),
        ("a: {value_base64: []}\n", "is nested"),
        ('a: "b\n\nc: "d"\n', r"line 3: .* \(.* that begins in line 1\)"),
        ("- a\n", "expected keys and values"),
        ("a=b\n", "expected keys and values"),
        ("a: b\n---\nc: d\n", "line 2: a second document"),
        ('é: "b\nc\n', "line 2: the file ends too early"),
        ('{\n"a": "b",\n', "line 3: the JSON is invalid or cut off"),
        ('{"a": "b",\n/* remark */ "c": "d"}', "line 2: the JSON is invalid"),
        ("a: b\nc: d: e\n", "line 2: mapping values are not allowed in this context at column 5"),
        ("é: b\nc: \0\0\n", r"line 2: the character U\+0000"),
        (b"a: b\nc: \xe9\n", "line 2: it is not UTF-8"),
        ('{"a": "\\ud83d"}', "the escape .* is half of a character"),
        ('a: "\\ud83d"\n', "line 1: .*escape"),
        ('a: "\\UFFFFFFFF"\n', "escape"),
        pytest.param('{"a":' * 1_000_000, "it is nested", id="deep"),
    ],
)
def test_a_fault_is_named_with_its_place(content, problem):
    with pytest.raises(BadKeyFile, match=problem):
        read(content)


@pytest.mark.parametrize(
    ("start", "problem"),
    [
        ("- a\n- b\n", "line 1: .* a list begins"),
        ("a:\n- b\n- c\n", "line 1: the value of a is nested"),
        ("a:\n  b: 1\n  c: 2\n  d: 3\n  e: 4\n", "line 1: the value of a is nested"),
        ("a:\n  b:\n    c: 1\n    d: 2\n", "line 1: the value of a is nested"),
        ("a:\nb: c\nd: e\n", "line 1: a has no value"),
    ],
)
def test_yaml_is_read_only_up_to_its_first_fault(start, problem):
    with pytest.raises(BadKeyFile, match=problem):
        read(start + '"a syntax error\n')


@pytest.mark.parametrize("content", ["a:\n  b: c\n", "- a\n", "a=b\n", "<<: {a: b}\n", '{"a": {"b": 1}}', '{"a": [1]}'])
def test_a_refused_form_gets_an_example_that_can_be_read(content):
    with pytest.raises(BadKeyFile) as raised:
        read(content)
    example = str(raised.value).split("`")[1]
    assert (read(example), example[0] == "{") == ({b"/config/db/host": b"localhost"}, content[0] == "{")


def test_the_texts_of_aliases_count_towards_the_size_of_a_file(monkeypatch):
    content = "a: &x éé\n*x : *x\n".encode()
    monkeypatch.setattr(yaml_reader, "DATA_BYTES_MAX", len(content) + 8)
    assert read(content) == {b"a": "éé".encode(), "éé".encode(): "éé".encode()}
    with pytest.raises(BadKeyFile, match="line 2: with the texts of its aliases, the file exceeds the limit"):
        read(content + b"\n")


def test_bytes_in_yaml_may_have_the_form_of_json():
    assert read("a: {key_base64: /w==, value_base64: YQ==}\nb: c\n") == {b"\xff": b"a", b"b": b"c"}
    assert read("a: &x old\nb: &x {value_base64: YQ==}\nc: *x\n")[b"c"] == b"a"


def dump(*kvs, **fields):
    """Return the output of `etcdctl get -w json`, which omits empty fields."""
    listed = {"kvs": [{"create_revision": 2, "mod_revision": 2, "version": 1} | kv for kv in kvs], "count": len(kvs)}
    header = {"cluster_id": 1, "member_id": 2, "revision": 4, "raft_term": 2}
    return json.dumps({"header": header} | (listed if kvs else {}) | fields).encode()


KV = {"key": "YQ==", "value": "/w=="}


def test_a_dump_of_etcdctl_has_its_keys_with_a_lease_apart():
    file = read_key_file(dump(KV, {"key": "Yg=="}, {"key": "Yw==", "value": "eA==", "lease": 2**62}), "f")
    assert file == KeyFile([(b"a", b"\xff", 0), (b"b", b"", 0)], leased=[(b"c", b"x", 0)])
    assert read_key_file(dump(), "f") == KeyFile([], leased=[])
    assert read(dump({"key": "YQ==", "value": ""}, {"key": "Yg=="})) == {b"a": b"", b"b": b""}


def test_keys_may_have_the_names_of_the_fields_of_a_dump():
    assert read('{"header": {"value_base64": "eA=="}, "kvs": "revision"}') == {b"header": b"x", b"kvs": b"revision"}


@pytest.mark.parametrize(
    ("content", "problem"),
    [
        (dump(KV, more=True), "incomplete"),
        (dump(KV, count=2), "incomplete"),
        (dump(count=2), "incomplete"),
        (dump(KV, count=[]), "incomplete"),
        (dump({"key": "YQ=="}), "no values, as after --keys-only"),
        (dump(deleted=1, prev_kvs=[KV]), "no list of keys"),
        (dump(kvs="a"), "no list of keys"),
        (dump(kvs=["a"]), "no list of keys"),
        (dump(KV).replace(b'"count": 1', b'"kvs": []'), "no list of keys"),
        (dump({"value": "eA=="}), "a key is empty"),
        (dump(KV | {"value": "decoded text"}), "invalid base64 for a"),
        (dump(KV | {"value": None}), "invalid base64 for a"),
        (dump(KV) + b"\n" + dump(KV), "line 2: .*Write one object"),
    ],
)
def test_a_dump_that_would_give_other_keys_than_its_cluster_had_is_refused(content, problem):
    with pytest.raises(BadKeyFile, match=problem):
        read(content)


@pytest.mark.parametrize(
    "content",
    [
        "",
        "---\n# nothing\n",
        "'<<': b\nc: !!str null\n",
        "a: first\na: last\n",
        "a: &x text\nb: *x\nc: !!str 1\nd: !!binary |\n  /w\n  ==\n",
        '{\t"\\udcff": "\\ud83d\\ude00", "a": "1", "a": "2"}',
        "%YAML 1.1\n---\n{a: 'b', }\n...\n",
    ],
)
def test_a_seed_has_the_keys_that_the_usual_parsers_find(content, tmp_path):
    (tmp_path / "seed").write_text(content)
    usual = (json.loads(content) if content.startswith("{") else yaml.safe_load(content)) or {}
    assert read_data(tmp_path / "seed") == {
        key: value if isinstance(value, bytes) else value.encode(errors="surrogateescape")
        for key, value in usual.items()
    }

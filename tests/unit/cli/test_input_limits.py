"""Input beyond a limit is refused before the work, and users' text cannot flood or control a terminal."""

import json
import shutil
import subprocess
import time
from pathlib import Path

import pytest

from actcd.cli.tools.bucket_items import describe_item
from actcd.cli.tools.requests import as_json, describe_request
from actcd.config.errors import Fault
from actcd.config.file import read_file
from actcd.core.errors import NestedTooDeeply, TooManyOps
from actcd.core.wire.varint import field
from actcd.proto.auth_pb2 import User
from actcd.proto.rpc_pb2 import TxnRequest
from actcd.services.gateway.handler import decoded
from actcd.services.gateway.json_values import JsonFault
from tests.fuzz.mutations import nested
from tests.support.entries import Log

HOSTILE = '\x1b[2J\n\x9b\N{RIGHT-TO-LEFT OVERRIDE}"ann'


def nested_json(levels):
    return b'{"success":[{"requestTxn":' * (levels - 1) + b'{"success":[{}]}' + b"}]}" * (levels - 1)


@pytest.mark.parametrize(
    ("body", "error"),
    [
        # The first operation cannot be converted, so the error shows that the limit was checked before.
        (b'{"failure":[1' + b",{}" * 128 + b"]}", TooManyOps),
        (b'{"success":[1,{"request_txn":{"compare":[1' + b",{}" * 126 + b"]}}]}", TooManyOps),
        (nested_json(50), NestedTooDeeply),
    ],
    ids=["wide", "nested", "deep"],
)
def test_the_limits_of_a_json_transaction_are_checked_before_it_is_converted(body, error):
    with pytest.raises(JsonFault, match=error.text):
        decoded(TxnRequest, body, many=False, txn_ops_max=128)


def test_a_json_transaction_at_the_limits_is_converted():
    for body in (nested_json(49), b'{"success":[{}' + b",{}" * 127 + b"]}"):
        assert decoded(TxnRequest, body, many=False, txn_ops_max=128)


def test_a_long_number_is_cut_in_its_error():
    with pytest.raises(JsonFault) as raised:
        decoded(TxnRequest, b'{"compare":[{"version":' + b"9" * 100_000 + b"}]}", many=False)
    assert len(str(raised.value)) < 300


def levels(first, pattern):
    return f"a0: &a0 {first}\n" + "".join(
        f"a{n}: &a{n} {pattern % ','.join([f'*a{n - 1}'] * 9)}\n" for n in range(1, 10)
    )


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (levels("[x,x]", "[%s]") + "name: *a9", "excessive aliasing"),
        (levels("{x: y}", "{<<: [%s]}"), "excessive aliasing"),
        ("a: &a " + "x" * 50_000 + "\nname: [" + "*a," * 30 + "]", "excessive aliasing"),
        ("name: &a [*a]", "contains itself"),
        ("name: " + "[" * 200_000, "exceeded max"),  # a new libyaml has a limit of depth, too
    ],
    ids=["lists", "merges", "texts", "cycle", "depth"],
)
def test_a_file_that_expands_beyond_the_limit_is_refused(text, reason):
    began_s = time.thread_time()
    [fault] = read_file(text.encode()).faults
    assert reason in str(fault)
    assert time.thread_time() - began_s < 5.0


def test_ordinary_aliases_work():
    found = read_file(b"listen-client-urls: &urls http://127.0.0.1:1\nadvertise-client-urls: *urls")
    assert found.by_name["advertise-client-urls"] == "http://127.0.0.1:1"


def test_a_fault_is_one_short_printable_line_with_its_reason():
    value = HOSTILE + "x" * 100_000
    line = str(Fault("name", value, f'invalid value "{value}" for name: too long'))
    assert line.isprintable()
    assert len(line) < 1200
    assert line.endswith("for name: too long")


def test_dumps_escape_names():
    entry, _ = Log().request(auth_user_add={"name": HOSTILE})
    assert r'name:"\x1b[2J\n\x9b\u202e\"ann"' in describe_request(entry, values=False)
    assert describe_item(b"authUsers", b"a", User(roles=[HOSTILE]).SerializeToString(), values=False).isprintable()
    assert describe_item(b"members", b"a", HOSTILE.encode(), values=False).isprintable()


def test_dump_log_shows_the_outer_levels_of_a_deep_transaction():
    entry = Log().entry(field(b"\x32", nested(3000)))
    assert "request_txn:<...>" in describe_request(entry, values=False)
    assert '"..."' in json.dumps(as_json(entry, values=False))


@pytest.mark.skipif(not shutil.which("node"), reason="needs Node.js")
def test_the_console_shows_different_keys_differently():
    keys = [
        "a b",
        "a  b",
        "a b ",
        " a b",
        "a\tb",
        "a\xa0b",
        "a\u200bb",
        "\ufeffa b",
        r"a\x09b",
        "\xe9",
        "e\u0301",
        "ü/日本",
    ]
    source = (Path(__file__).parents[3] / "actcd/extensions/console/assets/binary.js").read_text()
    script = f"{source}\nconsole.log(JSON.stringify({json.dumps(keys)}.map((key) => name(fromText(key)))));"
    done = subprocess.run(["node", "--input-type=module"], input=script.encode(), capture_output=True, check=True)
    assert json.loads(done.stdout) == [
        *("a b", r"a\x20\x20b", r"a b\x20", r"\x20a b", r"a\x09b", r"a\u{a0}b", r"a\u{200b}b", r"\u{feff}a b"),
        *(r"a\\x09b", "\xe9", r"e\u{301}", "ü/日本"),
    ]

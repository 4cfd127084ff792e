"""Texts that clients choose can neither fill the logs nor control a terminal."""

import io
import json
import sys

import pytest

from actcd.cli.client import errors, program
from actcd.cli.client.printing import PrintOptions, print_response
from actcd.cli.tools.output import put_line
from actcd.config.schema import Logging
from actcd.daemon.logging.logger import make_logger
from actcd.extensions.audit_record import record
from actcd.net.rpc import OK, Code, Status
from actcd.proto import rpc_pb2
from actcd.services.interceptors.audit import AuditEvent

LONG = "\0" * 200_000
FULL_TXN = rpc_pb2.TxnRequest(success=[{"request_put": {"key": b"k" * 1000}}] * 128)


def recorded(method, request, status):
    event = AuditEvent(
        0, 0, f"/etcdserverpb.{method}", "", False, "", "", request.SerializeToString(), b"", status, False
    )
    return record(event, "a")


@pytest.mark.parametrize(
    ("method", "refused"),
    [
        ("Auth/Authenticate", rpc_pb2.AuthenticateRequest(name=LONG)),
        ("Cluster/MemberAdd", rpc_pb2.MemberAddRequest(peerURLs=[""] * 50_000)),
        ("KV/Txn", rpc_pb2.TxnRequest(success=[{"request_txn": FULL_TXN}] * 5)),
    ],
)
def test_the_record_of_a_refused_call_is_small(method, refused):
    assert len(json.dumps(recorded(method, refused, Status(Code.INVALID_ARGUMENT, LONG)))) < 20_000


def test_an_ordinary_transaction_is_recorded_whole_and_a_cut_one_says_so():
    assert "truncated" not in recorded("KV/Txn", FULL_TXN, OK)["request"]
    assert recorded("KV/Txn", rpc_pb2.TxnRequest(success=[{"request_txn": FULL_TXN}] * 9), OK)["request"]["truncated"]


def test_each_field_of_a_log_line_is_bounded():
    out = io.BytesIO()
    logger = make_logger(Logging(), lambda *_: out)
    logger.error(LONG, urls=["u"] * 50_000, names={LONG}, other=ValueError(LONG), exc_info=ValueError(LONG))
    assert len(out.getvalue()) < len(LONG)


def captured(monkeypatch, name, is_terminal):
    out = type("Output", (io.BytesIO,), {"isatty": lambda _: is_terminal})()
    monkeypatch.setattr(sys, name, io.TextIOWrapper(out, encoding="utf-8", write_through=True))
    return out


@pytest.mark.parametrize(("is_terminal", "shown"), [(True, "\\x1b[2Jé\n"), (False, "\x1b[2Jé\n")])
def test_names_are_escaped_only_for_a_terminal(monkeypatch, is_terminal, shown):
    out = captured(monkeypatch, "stdout", is_terminal)
    print_response(None, PrintOptions(said=("\x1b[2Jé",)))
    assert out.getvalue().decode() == shown


@pytest.mark.parametrize(("name", "is_terminal"), [("actcd", True), ("actcd", False), ("etcdctl", True)])
def test_keys_and_values_are_escaped_only_for_a_terminal_and_not_by_etcdctl(monkeypatch, name, is_terminal):
    monkeypatch.setattr(sys, "argv", [name])
    out = captured(monkeypatch, "stdout", is_terminal)
    harmless = "\ta\r\nb\u3000\u200d\\é\n".encode()
    stored = [{"key": b"\x1b[2J", "value": b"\r\xc2\x9b\x9b" + harmless}]
    print_response(rpc_pb2.RangeResponse(kvs=stored), PrintOptions())
    shown = b"\\x1b[2J\n\\r\\x9b\\x9b" if is_terminal and name == "actcd" else b"\x1b[2J\n\r\xc2\x9b\x9b"
    assert out.getvalue() == shown + harmless + b"\n"


@pytest.mark.parametrize(("is_terminal", "shown"), [(True, b"\\x1b[2J"), (False, b"\x1b[2J")])
def test_lines_and_errors_are_escaped_only_for_a_terminal(monkeypatch, is_terminal, shown):
    out, err = (captured(monkeypatch, name, is_terminal) for name in ("stdout", "stderr"))
    put_line("\x1b[2J")
    errors.report("\x1b[2J")
    program.run(["lease", "\x1b[2J"], {})
    assert (out.getvalue().count(shown), err.getvalue().count(shown)) == (1, 2)

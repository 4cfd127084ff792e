"""Lines, outputs and levels of the log, and the removal of secrets."""

from __future__ import annotations

import io
import json
import logging
import subprocess
import sys
import threading
from datetime import UTC, datetime, timedelta, timezone
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest
import structlog

from actcd.config.config_warnings import ConfigWarning
from actcd.config.schema import Logging
from actcd.daemon.logging.libraries import route_libraries
from actcd.daemon.logging.logger import LevelFollower, make_logger, open_stream, write_notes

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

MOMENT = datetime(2026, 3, 4, 5, 6, 7, 89, tzinfo=UTC)
URL = "https://app:hunter2@db.example/"


class Terminal(io.BytesIO):
    """A stream that claims to be a terminal."""

    def isatty(self) -> bool:
        return True


class Broken(io.BytesIO):
    """A stream whose disk is full."""

    def write(self, line: Any, /) -> int:
        raise OSError(28, "No space left on device")


def logger_on(stream: io.BytesIO, *, now: datetime = MOMENT, **settings: Any) -> structlog.stdlib.BoundLogger:
    return make_logger(Logging(**settings), lambda _output, _rotation: stream, lambda: now)


def lines_of(stream: io.BytesIO) -> list[dict[str, Any]]:
    return [json.loads(line) for line in stream.getvalue().splitlines()]


def lose() -> None:
    raise KeyError("lost")


def test_a_line_has_etcds_keys_in_etcds_order() -> None:
    """Log collectors depend on these four keys. Times have microseconds, and Z for UTC."""
    stream = io.BytesIO()
    logger_on(stream).info("became leader", term=3)
    line = stream.getvalue().decode()
    assert list(json.loads(line)) == ["level", "ts", "caller", "msg", "term"]
    assert line.startswith('{"level":"info","ts":"2026-03-04T05:06:07.000089Z","caller":"logging/test_logs.py:')
    assert line.endswith(',"msg":"became leader","term":3}\n')


def test_other_zones_show_their_offset() -> None:
    """Etcd logs the local time. The offset makes it unambiguous."""
    stream = io.BytesIO()
    logger_on(stream, now=MOMENT.astimezone(timezone(timedelta(hours=2)))).info("x")
    assert lines_of(stream)[0]["ts"] == "2026-03-04T07:06:07.000089+0200"


def test_levels_have_etcds_names() -> None:
    """Zap's warn and fatal are Python's warning and critical."""
    stream = io.BytesIO()
    log = logger_on(stream, log_level="debug")
    for method in ("debug", "info", "warning", "error", "critical"):
        getattr(log, method)("x")
    assert [line["level"] for line in lines_of(stream)] == ["debug", "info", "warn", "error", "fatal"]


@pytest.mark.parametrize(
    ("level", "written"),
    [
        ("debug", ["debug", "info", "warn", "error", "fatal"]),
        ("info", ["info", "warn", "error", "fatal"]),
        ("warn", ["warn", "error", "fatal"]),
        ("error", ["error", "fatal"]),
        ("dpanic", ["fatal"]),
        ("panic", ["fatal"]),
        ("fatal", ["fatal"]),
    ],
)
def test_lesser_levels_are_off(level: str, written: list[str]) -> None:
    """--log-level is the lowest level that is written."""
    stream = io.BytesIO()
    log = logger_on(stream, log_level=level)
    for method in ("debug", "info", "warning", "error", "critical"):
        getattr(log, method)("x")
    assert [line["level"] for line in lines_of(stream)] == written


def test_a_new_level_applies_to_bound_loggers_but_not_to_other_logs() -> None:
    stream = io.BytesIO()
    log, other = logger_on(stream), logger_on(stream)
    bound = log.bind(actor="raft")
    LevelFollower(log).tell(SimpleNamespace(config=SimpleNamespace(logging=Logging(log_level="debug"))))
    bound.debug("%d of %d", 1, 2)
    other.debug("off")
    assert [line["msg"] for line in lines_of(stream)] == ["1 of 2"]
    assert [each.is_enabled_for(logging.DEBUG) for each in (bound, other)] == [True, False]


def test_a_logger_takes_any_level_but_cannot_change_that_of_the_log() -> None:
    stream = io.BytesIO()
    log = logger_on(stream)
    with pytest.raises(AttributeError):
        log.setLevel(logging.ERROR)
    for level in (5, 15, 25, 35):
        log.log(level, "odd")
    assert [line["level"] for line in lines_of(stream)] == ["info", "warn"]


def test_bound_fields_are_in_every_line() -> None:
    """An actor binds its member id once."""
    stream = io.BytesIO()
    log = logger_on(stream).bind(member_id="8e9e05c52164694d")
    log.info("a")
    log.warning("b", term=1)
    assert [line["member_id"] for line in lines_of(stream)] == ["8e9e05c52164694d"] * 2


@pytest.mark.parametrize(
    ("key", "value", "shown"),
    [
        ("password", "hunter2", "<redacted>"),
        ("auth_token", "abc", "<redacted>"),
        ("Value", b"abc", "<redacted>"),
        ("prev_value", "abc", "<redacted>"),
        ("request", {"user": "root", "password": "hunter2"}, {"user": "root", "password": "<redacted>"}),
        ("kvs", [{"key": "a", "value": "b"}], [{"key": "a", "value": "<redacted>"}]),
        ("headers", {b"Authorization": b"a.1"}, {"Authorization": "<redacted>"}),
        ("tokens", ["a"], "<redacted>"),
        ("token", None, None),
        ("value_size_bytes", 7, 7),
    ],
)
def test_secrets_are_redacted(key: str, value: object, shown: object) -> None:
    """Passwords, tokens and users' values never reach a log, at any depth."""
    stream = io.BytesIO()
    logger_on(stream).info("x", **{key: value})
    assert lines_of(stream)[0][key] == shown


@pytest.mark.parametrize(
    "call",
    [
        pytest.param({"event": URL}, id="message"),
        pytest.param({"field": URL}, id="text"),
        pytest.param({"field": URL + "x" * 100_000}, id="long text"),
        pytest.param({"field": URL.encode()}, id="bytes"),
        pytest.param({"field": b"\xff" * 100_000 + URL.encode()}, id="long bytes"),
        pytest.param({"field": bytearray(URL.encode())}, id="other object"),
        pytest.param({"field": ["a", (URL.encode(),)]}, id="item"),
        pytest.param({"field": {URL}}, id="set"),
        pytest.param({"field": {"a": URL}}, id="value of a mapping"),
        pytest.param({"field": {URL: 1}}, id="key of a mapping"),
        pytest.param({"field": [{"a": {URL.encode(): 1}}]}, id="nested key in bytes"),
        pytest.param({URL: 1}, id="name of a field"),
        pytest.param({"field": OSError(URL)}, id="exception"),
        pytest.param({"exc_info": OSError(URL)}, id="exception with its stack"),
        pytest.param({"stacktrace": URL}, id="stack as text"),
    ],
)
@pytest.mark.parametrize("log_format", ["json", "console"])
def test_a_password_in_a_url_is_redacted_wherever_it_stands(call, log_format):
    stream = io.BytesIO()
    logger_on(stream, log_format=log_format).error(**{"event": "x", **call})
    assert b"https://<redacted>@db.example" in stream.getvalue()
    assert b"hunter2" not in stream.getvalue()


@pytest.mark.parametrize(("name", "half"), [("field", 2000), ("stacktrace", 8000)])
@pytest.mark.parametrize("secret", ["https://app:{}@db", "BEGIN PRIVATE KEY\n{}\nEND PRIVATE KEY", "?sig={}"])
def test_no_cut_shows_a_part_of_a_secret(name, half, secret):
    secret = secret.format("Z" * 30)
    stream = io.BytesIO()
    for shift in range(len(secret) + 1):
        for middle in (100, 100_000):
            text = " " * (half - shift) + secret + " " * middle + secret + " " * (half - shift)
            logger_on(stream).info("x", **{name: text})
    assert {("more characters" in line[name], "Z" in line[name]) for line in lines_of(stream)} == {(True, False)}


def test_keys_that_differ_only_in_their_secrets_keep_their_values():
    stream = io.BytesIO()
    logger_on(stream).info("x", counts={f"https://app:{number}@db.example": number for number in range(3)})
    assert list(lines_of(stream)[0]["counts"].values()) == [0, 1, 2]


@pytest.mark.parametrize(
    ("given", "shown"),
    [
        (float("nan"), "nan"),
        (b"\xff", "\\xff"),
        ("\ud800", "\ud800"),
        (OSError("disk"), "disk"),
        (OSError(), "OSError"),
        ({3: {2, 1}}, {"3": ["1", "2"]}),
        ((1, None, True), [1, None, True]),
        (MOMENT, str(MOMENT)),
    ],
)
def test_any_field_becomes_json(given: object, shown: object) -> None:
    """No field can break the JSON of a line."""
    stream = io.BytesIO()
    logger_on(stream).info("x", field=given)
    assert lines_of(stream)[0]["field"] == shown


def test_fields_cannot_hide_etcds_keys() -> None:
    """A field with one of these four names is renamed."""
    stream = io.BytesIO()
    logger_on(stream).info("x", msg="y", level="z")
    assert lines_of(stream)[0] | {"msg": "x", "msg_": "y", "level": "info", "level_": "z"} == lines_of(stream)[0]


def test_exceptions_bring_error_and_stack() -> None:
    """The last line of a crashed actor shows the cause."""
    stream = io.BytesIO()
    log = logger_on(stream)
    try:
        lose()
    except KeyError as error:
        log.exception("crashed")
        log.critical("again", exc_info=error)
    for line in lines_of(stream):
        assert line["error"] == "'lost'"
        assert line["stacktrace"].endswith("KeyError: 'lost'")


def test_console_lines_are_tab_separated() -> None:
    """This is the format of etcd's --log-format=console."""
    stream = io.BytesIO()
    logger_on(stream, log_format="console").info("two\nlines", term=3)
    columns = stream.getvalue().decode().rstrip("\n").split("\t")
    assert columns[:2] == ["2026-03-04T05:06:07.000089Z", "info"]
    assert columns[2].startswith("logging/test_logs.py:")
    assert columns[3:] == ["two\\nlines", '{"term": 3}']


@pytest.mark.parametrize(
    ("log_format", "stream", "is_json"), [("", Terminal(), False), ("json", Terminal(), True), ("", io.BytesIO(), True)]
)
def test_format_follows_the_terminal_unless_given(log_format: str, stream: io.BytesIO, is_json: bool) -> None:
    """People read columns, log collectors JSON."""
    logger_on(stream, log_format=log_format).info("x")
    assert stream.getvalue().startswith(b"{") is is_json


def test_every_output_gets_every_line() -> None:
    """If one output fails, the others still get the line."""
    streams = {"stderr": io.BytesIO(), "full": Broken(), "/var/log/x": io.BytesIO()}
    log = make_logger(Logging(log_outputs=tuple(streams)), lambda output, _: streams[output], lambda: MOMENT)
    log.info("x")
    assert streams["stderr"].getvalue() == streams["/var/log/x"].getvalue() != b""


def test_dev_null_silences_everything() -> None:
    """As in etcd, /dev/null among the outputs disables the log. The others are not even opened."""

    def refuse(output: str, _rotation: object) -> io.BytesIO:
        raise AssertionError(output)

    make_logger(Logging(log_outputs=("/dev/null", "stderr")), refuse).critical("x")


def test_files_are_appended_to(tmp_path: Path) -> None:
    """A restart keeps the earlier lines."""
    path = tmp_path / "log"
    path.write_bytes(b"before\n")
    stream = open_stream(str(path))
    make_logger(Logging(log_outputs=(str(path),)), lambda _output, _rotation: stream).info("after")
    assert path.read_bytes().startswith(b"before\n{")
    stream.close()


def test_a_file_that_cannot_be_opened_is_an_error(tmp_path: Path) -> None:
    """There is no log yet to record the error."""
    with pytest.raises(OSError, match="No such file or directory"):
        open_stream(str(tmp_path / "none" / "log"))


def test_lines_of_many_threads_do_not_mix() -> None:
    """Actors log from several threads."""
    stream = io.BytesIO()
    log = logger_on(stream)
    threads = [threading.Thread(target=lambda: [log.info("x" * 50) for _ in range(50)]) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert {line["msg"] for line in lines_of(stream)} == {"x" * 50}
    assert len(lines_of(stream)) == 200


@pytest.fixture
def root_logger() -> Iterator[None]:
    """Undo route_libraries after the test."""
    root = logging.getLogger()
    handlers, level = list(root.handlers), root.level
    hooks = threading.excepthook, sys.unraisablehook
    configuration = structlog.get_config()
    yield
    threading.excepthook, sys.unraisablehook = hooks
    structlog.configure(**configuration)
    logging.captureWarnings(capture=False)
    root.handlers[:] = handlers
    root.setLevel(level)


@pytest.mark.usefixtures("root_logger")
def test_the_standard_library_logs_here_too() -> None:
    """Pykka, asyncio and grpc have their own loggers. Their lines have the same format and name their source."""
    stream = io.BytesIO()
    route_libraries(logger_on(stream))
    library = logging.getLogger("pykka")
    library.debug("off")
    library.warning("Unhandled %s", "exception")
    library.warning("does not fit %d", "x")
    try:
        lose()
    except KeyError:
        library.exception("crashed")
    first, second, third = lines_of(stream)
    assert (first["level"], first["msg"], first["logger"]) == ("warn", "Unhandled exception", "pykka")
    assert first["caller"].startswith("logging/test_logs.py:")
    assert second["msg"] == "does not fit %d"
    assert (third["level"], third["error"]) == ("error", "'lost'")


@pytest.mark.usefixtures("root_logger")
def test_fields_of_libraries_may_have_any_name_and_value() -> None:
    stream = io.BytesIO()
    route_libraries(logger_on(stream))
    endless: list[object] = []
    endless.append(endless)
    structlog.get_logger().info("%d left", 2, name="tea", level="high")
    logging.getLogger("shop").warning("odd", extra={"self": 1, 2: 3, "event": "shop-odd", "token": "t"})
    logging.getLogger("shop").warning("endless", extra={"items": endless})
    first, second, third = lines_of(stream)
    assert first.items() >= {"msg": "2 left", "name": "tea", "level": "info", "logger": "structlog"}.items()
    assert first["caller"].startswith("logging/test_logs.py:")
    assert second.items() >= {"msg": "odd", "self": 1, "2": 3, "event": "shop-odd", "token": "<redacted>"}.items()
    assert third["msg"] == "endless"


@pytest.mark.usefixtures("root_logger")
def test_a_structlog_logger_with_an_output_of_its_own_keeps_it() -> None:
    stream, own = io.BytesIO(), io.StringIO()
    route_libraries(logger_on(stream))
    structlog.wrap_logger(structlog.PrintLogger(own)).info("sold")
    assert "sold" in own.getvalue()
    assert lines_of(stream) == []


def test_a_process_without_standard_output_has_a_log() -> None:
    program = (
        "from actcd.config.schema import Logging; from actcd.daemon.logging import libraries, logger; "
        "log = logger.make_logger(Logging()); libraries.route_libraries(log); log.info('started')"
    )
    done = subprocess.run(["sh", "-c", '"$0" -c "$1" >&-', sys.executable, program], capture_output=True, check=True)
    assert json.loads(done.stderr)["msg"] == "started"


def test_credentials_among_the_headers_of_a_request_are_redacted() -> None:
    stream = io.BytesIO()
    logger_on(stream).info("asked", headers={"authorization": "a.1", "cookie": "b", "host": "c"})
    assert lines_of(stream)[0]["headers"] == {"authorization": "<redacted>", "cookie": "<redacted>", "host": "c"}


FORKING = """
import os, signal, threading, warnings
from actcd.config.schema import Logging
from actcd.daemon.logging.logger import make_logger, open_stream

class Stalled:
    flush = isatty = bool

    def write(self, line):
        if os.getpid() == parent:
            writes.set()
            threading.Event().wait()

warnings.simplefilter("ignore")
parent, writes = os.getpid(), threading.Event()
log = make_logger(Logging(log_outputs=("a", "stdout")), lambda name, _: Stalled() if name == "a" else open_stream(name))
threading.Thread(target=log.info, args=["parent"], daemon=True).start()
writes.wait()
if not os.fork():
    signal.alarm(30)
    log.info("child")
    os._exit(0)
os.wait()
"""


def test_a_fork_during_a_write_of_another_thread_can_log_and_end_at_once() -> None:
    output = subprocess.check_output([sys.executable, "-c", FORKING])
    assert json.loads(output)["msg"] == "child"


def test_warnings_of_the_configuration_are_logged() -> None:
    """Warnings from the time before the log are not lost."""
    stream = io.BytesIO()
    write_notes(logger_on(stream), [ConfigWarning("info", "a"), ConfigWarning("warning", "b", {"key": "c"})])
    assert [(line["level"], line["msg"], line.get("key")) for line in lines_of(stream)] == [
        ("info", "a", None),
        ("warn", "b", "c"),
    ]


def test_warnings_and_errors_have_an_event_id() -> None:
    stream = io.BytesIO()
    log = logger_on(stream)
    log.warning("slow fdatasync", took_s=2)
    log.critical("cannot start")
    log.error("a message of a library")
    assert [line["event"] for line in lines_of(stream)] == ["wal-slow-sync", "start-refused", "library"]
    assert list(lines_of(stream)[0]) == ["level", "ts", "caller", "msg", "event", "took_s", "took"]


@pytest.mark.parametrize(
    ("stream", "no_color", "level"),
    [(Terminal, "", "\x1b[31merror\x1b[0m"), (Terminal, "1", "error"), (io.BytesIO, "", "error")],
)
def test_levels_have_colour_only_on_a_terminal_that_wants_it(monkeypatch, stream, no_color, level) -> None:
    monkeypatch.setenv("NO_COLOR", no_color)
    logger_on(output := stream(), log_format="console").error("x")
    assert output.getvalue().decode().split("\t")[1] == level


def test_a_terminal_gets_no_control_characters_and_no_endless_fields(monkeypatch) -> None:
    monkeypatch.setenv("NO_COLOR", "1")
    stream = Terminal()
    logger_on(stream).warning("x", user="\x9b2J\N{RIGHT-TO-LEFT OVERRIDE}" + "a" * 100_000)
    line = stream.getvalue().decode()
    assert line.replace("\t", "").removesuffix("\n").isprintable()
    assert len(line) < 5000

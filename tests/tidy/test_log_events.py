"""docs/reference/log-events.md describes exactly the events that the code logs."""

from __future__ import annotations

import ast
import re
from functools import cache
from typing import TYPE_CHECKING

from actcd.config.schema import DECLARED
from actcd.core.log_rates import RATES
from actcd.daemon.logging.event_ids import LIBRARY, MESSAGES
from tests.tidy.sources import MAY_IMPORT, ROOT, modules, nodes_of, parsed

if TYPE_CHECKING:
    from collections.abc import Iterator

DOCUMENT = ROOT / "docs" / "reference" / "log-events.md"
FROZEN = ROOT / "tests" / "tidy" / "event_ids.txt"
"""Every event id that was ever given. Lines are only added."""
LEVELS = {
    "debug": "debug",
    "info": "info",
    "warning": "warn",
    "error": "error",
    "exception": "error",
    "critical": "fatal",
}
LOGGERS = {"log", "_log", "logger", "_logger"}
PASSED_ON = {"setting.note"}
"""Expressions for messages that are checked elsewhere: notes of settings."""

Event = tuple[str, str]
"""Message and level."""


@cache
def logged() -> set[Event]:
    """Return every message in the code, with its level."""
    events = {(each.setting.note, "warn") for each in DECLARED if each.setting.note is not None}
    for layer in MAY_IMPORT:
        for path in modules(layer):
            tree = parsed(path)
            for call in (node for node in nodes_of(path) if isinstance(node, ast.Call)):
                level, message = _logging(call)
                if message is not None and ast.unparse(message) not in PASSED_ON:
                    events |= {(text, level) for text in _texts(message, tree, f"{path}:{call.lineno}")}
    return events


def _logging(call: ast.Call) -> tuple[str, ast.expr | None]:
    """Return level and message if *call* writes to the log, or creates a warning for it."""
    called = call.func
    if isinstance(called, ast.Name) and called.id == "ConfigWarning" and isinstance(call.args[0], ast.Constant):
        return LEVELS[str(call.args[0].value)], call.args[1]
    if isinstance(called, ast.Attribute) and called.attr in LEVELS:
        owner = called.value
        name = owner.attr if isinstance(owner, ast.Attribute) else owner.id if isinstance(owner, ast.Name) else ""
        if name in LOGGERS:
            return LEVELS[called.attr], call.args[0]
    return "", None


def _texts(message: ast.expr, tree: ast.Module, place: str) -> Iterator[str]:
    """Yield the possible values of *message*: a literal, one of two, or a name with literal values."""
    match message:
        case ast.Constant(value=str(text)):
            yield text
        case ast.IfExp():
            yield from _texts(message.body, tree, place)
            yield from _texts(message.orelse, tree, place)
        case ast.Name():
            assigned = [
                node.value
                for node in ast.walk(tree)
                if isinstance(node, ast.Assign)
                and any(isinstance(target, ast.Name) and target.id == message.id for target in node.targets)
                and isinstance(node.value, ast.Constant)
            ]
            assert assigned, f"{place}: {message.id} is no literal"
            for value in assigned:
                yield from _texts(value, tree, place)
        case _:
            raise AssertionError(f"{place}: a message is a literal, so that it can be searched for")


def documented() -> list[Event]:
    """Return message and level of every row in the document."""
    rows = re.findall(
        r"^\| (.+?) \| (debug|info|warn|error|fatal) (?:`[a-z0-9-]+` )?\|", DOCUMENT.read_text(), re.MULTILINE
    )
    return [(message, level) for message, level in rows if message not in LEVELS.values()]


def test_every_event_is_documented_and_every_documented_one_is_logged() -> None:
    """Operators can look up every line of the log, and the document has no lines that never occur."""
    events, rows = logged(), set(documented())
    assert sorted(events - rows) == [], f"add a row for each to {DOCUMENT.relative_to(ROOT)}"
    assert sorted(rows - events) == [], "in the document, but not logged"


def test_no_event_is_documented_twice() -> None:
    """Each line has a single description."""
    rows = documented()
    assert sorted(row for row in set(rows) if rows.count(row) > 1) == []


def test_every_warning_and_error_has_an_event_id() -> None:
    serious = {message for message, level in logged() if level not in {"debug", "info"}}
    assert sorted(serious - set(MESSAGES.values())) == [], (
        "A new message needs an id in actcd/daemon/logging/event_ids.py, in tests/tidy/event_ids.txt, and in "
        "docs/reference/log-events.md: | warn `the-id` |. A reworded one keeps its id: change its text in event_ids.py"
    )
    named = {message for message, _ in logged()} & set(MESSAGES.values())
    assert sorted(MESSAGES.values()) == sorted(named), "event_ids.py has a message twice, or one that is not logged"
    rows = re.findall(r"^\| (.+?) \| (?:info|warn|error|fatal) `([a-z0-9-]+)` \|", DOCUMENT.read_text(), re.MULTILINE)
    assert {event: message for message, event in rows} == MESSAGES, "in the document, write: | warn `the-id` |"


def test_event_ids_never_change() -> None:
    """An alert on an id that was renamed would fall silent."""
    frozen = FROZEN.read_text().splitlines()
    assert sorted({*MESSAGES, LIBRARY} - set(frozen)) == [], f"add each new id to {FROZEN.name}"
    gone = [each for each in frozen if each not in {*MESSAGES, LIBRARY} and not each.endswith(" retired")]
    assert gone == [], f"keep these ids; if the condition cannot occur any more, append ' retired' in {FROZEN.name}"
    names = [each.split()[0] for each in frozen]
    assert len(names) == len(set(names)), "an id is never given again"


def test_each_rate_belongs_to_an_event() -> None:
    """A misspelt id would limit nothing."""
    assert RATES.keys() - MESSAGES.keys() == set()


def test_only_released_events_have_other_names_for_a_client() -> None:
    """New events call its address `remote`, and its user `user`."""
    others = {"peer", "remote_addr", "client", "client_address", "user_name", "username", "by"}
    rows = re.findall(r"^\| (.+?) \| [a-z]+ (?:`(.+?)` )?\|(.*?)\|", DOCUMENT.read_text(), re.MULTILINE)
    found = {event or message for message, event, fields in rows if others & set(re.findall(r"\w+", fields))}
    assert found == {
        *("auth-changed", "login-failed", "user-password-empty"),
        *("connection-ended", "peer-message-refused", "request-slow", "tls-client-rejected", "tls-peer-rejected"),
        *("call answered", "stream opened"),
    }

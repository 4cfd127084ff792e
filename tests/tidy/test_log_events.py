"""actcd/daemon/logging/events.py declares exactly the events that the code logs."""

from __future__ import annotations

import ast
import re
from collections import Counter
from functools import cache
from typing import TYPE_CHECKING

from actcd.config.schema import DECLARED
from actcd.core.log_rates import RATES
from actcd.daemon.logging.events import LIBRARY, MESSAGES, SECTIONS
from tests.tidy.sources import MAY_IMPORT, ROOT, modules, nodes_of, parsed

if TYPE_CHECKING:
    from collections.abc import Iterator

EVENTS = [event for events in SECTIONS.values() for event in events]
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


def test_every_event_is_declared_and_every_declared_one_is_logged() -> None:
    """Operators can look up every line of the log, and the reference has no lines that never occur."""
    declared = {(event.message, event.level) for event in EVENTS}
    assert sorted(logged() - declared) == [], "declare each in actcd/daemon/logging/events.py"
    assert sorted(declared - logged()) == [], "declared, but not logged. A reworded message keeps its id"


def test_no_event_is_declared_twice() -> None:
    """Each line has a single description, and each id a single message."""
    named = [event for event in EVENTS if event.id]
    lines = [(event.message, event.level) for event in EVENTS]
    for names in (lines, [event.id for event in named], [event.message for event in named]):
        assert [name for name, count in Counter(names).items() if count > 1] == []


def test_every_warning_and_error_has_an_event_id() -> None:
    assert [event.message for event in EVENTS if event.level not in {"debug", "info"} and not event.id] == []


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
    found = {event.id or event.message for event in EVENTS if others & set(re.findall(r"\w+", event.fields))}
    assert found == {
        *("auth-changed", "login-failed", "user-password-empty"),
        *("connection-ended", "peer-message-refused", "request-slow", "tls-client-rejected", "tls-peer-rejected"),
        *("call answered", "stream opened"),
    }

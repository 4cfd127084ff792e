"""Sends the output of libraries and extensions to the log: their loggers, warnings and uncaught exceptions.

This changes the whole process, so a member inside another program does not use it.
"""

from __future__ import annotations

import _thread
import logging
import sys
import threading
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import structlog

if TYPE_CHECKING:
    from structlog.stdlib import BoundLogger
    from structlog.typing import EventDict

_LEVEL_OF_METHOD: Final = {**logging.getLevelNamesMapping(), "EXCEPTION": logging.ERROR}
_NOT_FIELDS: Final = frozenset(("_record", "message", "asctime"))
"""ExtraAdder's input, and the attributes that the formatter of another handler leaves in a record."""
_DEFAULT_PROCESSORS: Final = tuple(structlog.get_config()["processors"])


class _DefaultOutput(structlog.PrintLogger):
    """The output of structlog's loggers, unless their user has chosen another."""


def route_libraries(log: BoundLogger) -> None:
    """Give them the format, level, outputs and redaction of *log*, which is from make_logger."""
    root = logging.getLogger()
    root.handlers[:] = [_Routed(log)]
    root.setLevel(log.level)
    structlog.configure(
        processors=[structlog.contextvars.merge_contextvars, partial(_route_structlog, log), *_DEFAULT_PROCESSORS],
        logger_factory=lambda *_names: _DefaultOutput(),
    )
    logging.captureWarnings(capture=True)
    threading.excepthook = partial(_log_crash_of_thread, log)
    sys.unraisablehook = partial(_log_ignored_exception, log)


def set_level_of_libraries(level: int) -> None:
    """Change their level if they are routed to the log."""
    root = logging.getLogger()
    if any(isinstance(handler, _Routed) for handler in root.handlers):
        root.setLevel(level)


def _route_structlog(log: BoundLogger, output: object, method: str, call: EventDict) -> EventDict:
    """Forward a call of structlog's default logger. A logger with an output of its own keeps it."""
    if not isinstance(output, _DefaultOutput):
        return call
    level = _LEVEL_OF_METHOD.get(method.upper(), logging.INFO)
    _write(log.bind(logger="structlog"), level, call.pop("event", ""), call)
    raise structlog.DropEvent


def _write(log: BoundLogger, level: int, message: str, fields: EventDict) -> None:
    try:
        log.log(level, message, _fields=fields)
    except Exception:  # noqa: BLE001 - a field that cannot be shown must not fail the code that logs it
        log.log(level, message)


class _Routed(logging.Handler):
    """Forwards records of the standard library to our logger."""

    def __init__(self, log: BoundLogger) -> None:
        super().__init__()
        self._log = log
        self._add_extra = structlog.stdlib.ExtraAdder()

    def emit(self, record: logging.LogRecord) -> None:
        log = self._log.bind(logger=record.name, exc_info=record.exc_info, _caller=(record.pathname, record.lineno))
        _write(log, record.levelno, _message_of(record), self._extra_of(record))

    def _extra_of(self, record: logging.LogRecord) -> dict[str, Any]:
        extra = self._add_extra(logging.root, record.levelname, {"_record": record})
        fields = {str(name): value for name, value in extra.items() if name not in _NOT_FIELDS}
        if "event" in fields:
            fields["_event"] = fields.pop("event")
        return fields


def _message_of(record: logging.LogRecord) -> str:
    try:
        return record.getMessage()
    except TypeError, ValueError:
        return str(record.msg)  # the arguments do not match the format, which alone is still useful


def _log_crash_of_thread(log: BoundLogger, crash: threading.ExceptHookArgs) -> None:
    if crash.exc_type is not SystemExit:
        thread = crash.thread or threading.current_thread()
        log.error("a thread has ended with an exception", thread=thread.name, exc_info=crash.exc_value)


def _log_ignored_exception(log: BoundLogger, ignored: sys.UnraisableHookArgs) -> None:
    """Log on a new thread, without waiting for its start: a garbage collection may run within the locks of the log."""
    error = ignored.exc_value
    with suppress(RuntimeError):  # the interpreter is ending, or the process has no threads left
        _thread.start_new_thread(lambda: log.warning("Python has ignored an exception", exc_info=error), ())

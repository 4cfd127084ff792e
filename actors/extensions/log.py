"""The log of an extension."""

from __future__ import annotations

import traceback
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    import structlog

    class _TypedLogger(structlog.stdlib.BoundLogger):
        """structlog's logger, as type checkers see it with a message that is not named ``event``."""

        def info(self, message: object = None, /, *args: Any, **fields: Any) -> None: ...

        debug = warning = warn = error = exception = critical = fatal = info

else:
    _TypedLogger = object

LEVELS: Final = frozenset(("debug", "info", "warning", "warn", "error", "exception", "critical", "fatal"))


class ExtensionLogger(_TypedLogger):
    """A logger that accepts the field ``event`` beside a message. structlog uses that name for the message itself."""

    def __init__(self, logger: structlog.stdlib.BoundLogger) -> None:
        self._wrapped = logger

    def bind(self, **fields: object) -> ExtensionLogger:
        return ExtensionLogger(self._wrapped.bind(**fields))

    def __getattr__(self, name: str) -> Any:
        found = getattr(self._wrapped, name)

        def write(*message: object, **fields: object) -> None:
            if message and "event" in fields:
                fields["_event"] = fields.pop("event")
            found(*message, **fields)

        return write if name in LEVELS else found


def describe(error: BaseException) -> tuple[str, str]:
    """Return *error* in one line, and its stack trace, even if its own methods fail."""
    try:
        has_input = isinstance(error, UnicodeError)  # its repr quotes the whole value
        text = f"{type(error).__name__}({str(error)!r})" if has_input else repr(error)
        return text, "".join(traceback.format_exception(error))
    except BaseException:  # noqa: BLE001 - foreign code may raise anything
        return type(error).__name__, "".join(traceback.format_tb(error.__traceback__))


def log_failure(logger: structlog.stdlib.BoundLogger, handler: str, error: BaseException, **cause: object) -> None:
    """Log an exception that the extension survives, with the fields of the request or change that is its *cause*."""
    text, stacktrace = describe(error)
    logger.error(
        "a handler of an extension raised an exception", handler=handler, **cause, error=text, stacktrace=stacktrace
    )


def log_mistake(logger: structlog.stdlib.BoundLogger, handler: str, advice: str) -> None:
    """Warn of code that is valid, but probably does not do what its author means."""
    logger.warning("an extension probably has a mistake", handler=handler, advice=advice)

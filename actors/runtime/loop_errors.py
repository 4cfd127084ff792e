"""Handles the exceptions that reach an asyncio loop, which by itself would log them and go on.

A callback that was interrupted may have left shared state half changed, so the process ends.
"""

from __future__ import annotations

from traceback import walk_tb
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    import asyncio
    from collections.abc import Callable

_LIBRARIES: Final = frozenset(("asyncio", "concurrent", "grpc", "selectors", "socket", "ssl"))


def handle_loop_error(
    fatal: Callable[[BaseException], None], loop: asyncio.AbstractEventLoop, context: dict[str, Any]
) -> None:
    """Handle an exception that has reached *loop* (asyncio's exception handler)."""
    error = context.get("exception")
    if not isinstance(error, Exception) or _stayed_in_libraries(error):
        loop.default_exception_handler(context)
    else:
        fatal(error)


def _stayed_in_libraries(error: Exception) -> bool:
    """Whether *error* has interrupted only the code of libraries, and none of ours."""
    modules = [frame.f_globals.get("__name__", "") for frame, _ in walk_tb(error.__traceback__)]
    if modules == ["asyncio.events"]:  # the call of a callback has failed
        return False
    return all(name.partition(".")[0] in _LIBRARIES for name in modules)

"""Looks for a backup on the machine of an empty seat, without holding up its return to a running cluster."""

from __future__ import annotations

from concurrent.futures import Future, wait
from threading import Thread
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.daemon.wiring.extension_loader import Extension

USUAL_S: Final = 1.0
"""The wait for the result before the first report, so that a sound folder never counts as unknown."""
UNKNOWN: Final = "(unknown: its backup folder does not respond)"
"""It counts as a backup, so it prevents an empty bootstrap."""


def search_local_backup(extensions: Sequence[Extension], member_name: str) -> Callable[[], str]:
    """Ask the *extensions* on a thread, because a mount may hang. Return a function that gives the current result."""
    found: Future[str] = Future()

    def search() -> None:
        try:
            backups = (each.make.local_backup(each.options, member_name) for each in extensions)
            found.set_result(next(filter(None, backups), ""))
        except BaseException as error:  # noqa: BLE001 - result() raises it
            found.set_exception(error)

    Thread(target=search, name="LocalBackup", daemon=True).start()
    wait([found], USUAL_S)
    return lambda: found.result() if found.done() else UNKNOWN

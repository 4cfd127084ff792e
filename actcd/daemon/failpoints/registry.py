"""The failpoints of a process: their names and their current actions.

A panic ends the process immediately: no thread continues, and nothing is flushed, as after a kill.
"""

from __future__ import annotations

import os
import sys
import threading
import time
from random import Random
from typing import TYPE_CHECKING, Final

from actcd.daemon.failpoints.terms import FailpointTermsError, Terms

if TYPE_CHECKING:
    from collections.abc import Mapping

NAMES: Final = (
    "applyBeforeOpenSnapshot",
    "afterCommit",
    "beforeApplyOneConfChange",
    "beforeCommit",
    "compactAfterCommitBatch",
    "compactAfterCommitScheduledCompact",
    "compactAfterSetFinishedCompact",
    "compactBeforeCommitBatch",
    "compactBeforeCommitScheduledCompact",
    "compactBeforeSetFinishedCompact",
    "defragBeforeCopy",
    "defragBeforeRename",
    "installAfterWrite",
    "installBeforeWrite",
    "raftAfterApplySnap",
    "raftAfterSave",
    "raftAfterSaveSnap",
    "raftBeforeApplySnap",
    "raftBeforeFollowerSend",
    "raftBeforeLeaderSend",
    "raftBeforeSave",
    "raftBeforeSaveSnap",
    "snapshotAfterSave",
    "snapshotBeforeSave",
    "storeAfterSync",
    "storeBeforeSync",
    "walAfterSync",
    "walBeforeSync",
)
"""docs/internals/failpoints.md describes their places."""

EXIT_PANIC: Final = 2
"""Exit code of a panic in Go."""


class UnknownFailpointError(Exception):
    """The failpoint does not exist.  The text is gofail's."""

    def __init__(self) -> None:
        super().__init__("failpoint: failpoint does not exist")


class Failpoints:
    """All failpoints.  Can be used from any thread."""

    def __init__(self, initial: str = "") -> None:
        """Create them with *initial*, ``NAME=TERMS;NAME=TERMS``.

        Unknown names are ignored.  Raises FailpointTermsError.
        """
        self.answering = threading.Lock()
        """Held by code that a panic must not interrupt."""
        self.receives_snapshot = False
        """Whether the next raft snapshot to be saved is from the leader."""
        self._random = Random()
        self._guard = threading.Lock()
        self._terms: dict[str, Terms | None] = dict.fromkeys(NAMES)
        for name, text in parse(initial).items():
            if name in self._terms:
                self.enable(name, text)

    def enable(self, name: str, text: str) -> None:
        """Set the terms of *name*.  Raises UnknownFailpointError or FailpointTermsError."""
        self.find(name)
        terms = Terms(text, self._random)
        with self._guard:
            self._terms[name] = terms

    def disable(self, name: str) -> bool:
        """Disable *name*; return whether it was set.  Raises UnknownFailpointError."""
        found = self.find(name)
        with self._guard:
            self._terms[name] = None
        return found is not None

    def find(self, name: str) -> Terms | None:
        """Return the terms of *name*; None if it is disabled.  Raises UnknownFailpointError."""
        if name not in self._terms:
            raise UnknownFailpointError
        return self._terms[name]

    def all(self) -> Mapping[str, str]:
        """Return all names with their terms, which are empty for disabled ones."""
        return {name: "" if terms is None else terms.text for name, terms in sorted(self._terms.items())}

    def hit(self, *names: str) -> None:
        """Pass these failpoints in order, and execute their actions."""
        for name in names:
            terms = self._terms[name]
            if terms is None:
                continue
            with self._guard:
                act = terms.take()
            if act is None:
                continue
            if act.name == "sleep":
                time.sleep(act.sleep_s)
            elif act.name == "print":
                print("failpoint print:", name, flush=True)  # noqa: T201 - the action
            elif act.name == "panic":
                with self.answering:
                    sys.stderr.write(f"panic: failpoint panic: {name}\n")
                    sys.stderr.flush()
                    os._exit(EXIT_PANIC)


def parse(text: str) -> dict[str, str]:
    """Return the names and terms in ``NAME=TERMS;NAME=TERMS``.  Raises FailpointTermsError."""
    found: dict[str, str] = {}
    for part in filter(None, text.split(";")):
        name, equals, terms = part.partition("=")
        if not equals or "=" in terms:
            raise FailpointTermsError(f'bad failpoint "{part}"')
        found[name] = terms
    return found

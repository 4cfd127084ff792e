"""Record a cluster into an archive, until it is stopped. The work is done by actors (jobs/)."""

from __future__ import annotations

import secrets
import time
from concurrent.futures import Future, InvalidStateError
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from actcd.allocator import return_free_memory, share_one_heap
from actcd.archive.format.encryption import Recipients
from actcd.archive.format.layout import codecs
from actcd.archive.writing.jobs.host import ThreadHost
from actcd.archive.writing.jobs.job import World
from actcd.archive.writing.jobs.messages import Report, Stop
from actcd.archive.writing.jobs.writer import WriterActor
from actcd.archive.writing.options import Status
from actcd.archive.writing.recorder import Now
from actcd.waiting import wait_interruptibly

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

    from actcd.archive.buckets.objects import Objects
    from actcd.archive.writing.options import Options
    from actcd.archive.writing.source import Source

_JOIN_S: Final = 5.0
"""Longest wait for jobs that are in the middle of a request when the recording has ended."""
_REPORT_S: Final = 5.0
TRIM_S: Final = 10.0
"""Interval between two returns of the memory that merges and bases have freed."""


def read_clocks() -> Now:
    """Return the current time."""
    return Now(time.time_ns() // 1_000_000, time.monotonic_ns() // 1_000_000)


class Recording:
    """Writes the history of *source* to *objects*, and manages the memory of its process."""

    def __init__(
        self,
        source: Source,
        objects: Objects,
        options: Options,
        logger: structlog.stdlib.BoundLogger,
        clocks: Callable[[], Now] = read_clocks,
    ) -> None:
        """Prepare it. Raises ArchiveError if a package is missing, or a public key is invalid."""
        share_one_heap()
        self._trimmed_s = time.monotonic()
        codecs()
        recipients = Recipients(options.encrypt_to) if options.encrypt_to else None
        self.url = objects.url
        self._source = source
        self._ended: Future[BaseException | None] = Future()
        self._host = ThreadHost(lambda _actor, error: self._end(error))
        world = World(source, objects, options, recipients, logger, clocks, self._host)
        self._writer = WriterActor(self._host, world, secrets.token_hex(8), self._end)

    def stop(self) -> None:
        """Write the changes received so far, and let `run` return. Called by any thread, or a signal handler."""
        self._writer.actor_ref.tell(Stop())

    def status(self) -> Status:
        """Return the present state. Called by any thread."""
        reply: Future[Status] = Future()
        self._writer.actor_ref.tell(Report(reply))
        with suppress(TimeoutError):
            return reply.result(0 if self._ended.done() else _REPORT_S)
        return Status(error="the writer has ended, or does not respond", failing_count=1)

    def run(self) -> None:
        """Record until `stop` is called, then close the source.

        Raises Refused if the archive is that of another cluster, and any unexpected exception of an actor.
        """
        self._host.start(self._writer)
        try:
            error = wait_interruptibly(self._trim_and_wait, TimeoutError)
        finally:
            self._source.close()
            self._host.close(_JOIN_S)
        if error is not None:
            raise error

    def _trim_and_wait(self, timeout: float) -> BaseException | None:
        if time.monotonic() - self._trimmed_s >= TRIM_S:
            return_free_memory()
            self._trimmed_s = time.monotonic()
        return self._ended.result(timeout)

    def _end(self, error: BaseException | None) -> None:
        with suppress(InvalidStateError):  # only the first reason counts
            self._ended.set_result(error)

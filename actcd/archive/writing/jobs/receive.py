"""WatchActor: reads the changes from a watch of all keys."""

from __future__ import annotations

from typing import TYPE_CHECKING, final, override

from actcd.archive.errors import ArchiveError
from actcd.archive.writing import recorder
from actcd.archive.writing.events import Fragments, read_events, read_puts
from actcd.archive.writing.jobs.job import Job
from actcd.archive.writing.jobs.messages import Connected, Disconnect, Paused, Resume, Skipped
from actcd.archive.writing.recognition import check_digests, check_position
from actcd.archive.writing.source import watch
from actcd.client.errors import Unavailable
from actcd.proto.rpc_pb2 import WatchResponse

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.archive.writing.recognition import Landmarks
    from actcd.archive.writing.source import Stream


class Uncomparable(ArchiveError):
    """The store has compacted the last received revisions, so the archive has to go on with a new chain."""


@final
class WatchActor(Job):
    """Pauses after a share of the buffer, so that WriterActor can end the watch."""

    name = "watch"

    @override
    def setup(self) -> None:
        self._known: Landmarks | None = None
        self._stream: Stream | None = None
        self._responses: Iterator[bytes] = iter(())
        self._fragments = Fragments()
        self._read_bytes = 0
        self.wake()

    @override
    def take(self, message: Resume | Disconnect) -> None:
        if isinstance(message, Resume):
            self._known, self._read_bytes = message.known, 0
        else:
            self.teardown()
        self.wake()

    @override
    def step(self) -> float | None:
        known, self._known = self._known, None
        try:
            if known is not None:
                self._open(known)
            while known is None and self._may_read and self._read():
                pass
        except BaseException:
            self.teardown()
            raise
        if self._may_read:
            return 0.0
        self.tell(Paused(self._stream is not None))
        return None

    @property
    def _may_read(self) -> bool:
        return self._stream is not None and self._read_bytes < recorder.BUFFER_SIZE_BYTES_MAX // 64

    @override
    def has_recovered(self) -> bool:
        return self._stream is not None

    @override
    def teardown(self) -> None:
        stream, self._stream = self._stream, None
        self._responses = iter(())
        self._fragments = Fragments()
        if stream is not None:
            stream.close()

    def _open(self, known: Landmarks) -> None:
        """Begin a watch. The store is checked afterwards, because one that is replaced later ends the watch."""
        source = self.world.source
        self._stream = watch(source, known.revision + 1)
        self._responses = iter(self._stream)
        created = WatchResponse.FromString(self._next())
        check_position(source, known)
        if known.digests and not check_digests(source, known):
            raise Uncomparable(f"the store has compacted revision {known.revision}")
        if created.header.revision < known.revision and not created.canceled:
            raise Unavailable("the member lags behind the others")
        if self._continues(created):
            self.tell(Connected(created.header.revision))

    def _read(self) -> bool:
        """Wait for a response, and pass it on. Return whether it had changes."""
        answer = self._next()
        self._read_bytes += len(answer)
        received = None if self._fragments.waiting else read_puts(answer)
        if received is None:
            response = WatchResponse.FromString(answer)
            if not self._continues(response):
                return False
            received = read_events(self._fragments.whole_revisions(response), response.header.revision)
        self.tell(received)
        return bool(received.rows)

    def _next(self) -> bytes:
        answer = next(self._responses, None)
        if answer is None:
            raise Unavailable("the watch has ended")
        return answer

    def _continues(self, response: WatchResponse) -> bool:
        if response.compact_revision:
            self.tell(Skipped(response.compact_revision))
            self.teardown()
            return False
        if response.canceled:
            raise Unavailable(f"the watch was ended: {response.cancel_reason}")
        return True

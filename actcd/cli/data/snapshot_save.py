"""`actcd snapshot save`: downloads a snapshot from a running member into a file or a stream.

A file gets its final name only when it is complete and its SHA-256 is correct.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, BinaryIO, override

from actcd.cli.client.errors import CallError, CommandError
from actcd.client.blocking.admin import Admin
from actcd.client.snapshot_file import SnapshotFile, SnapshotReceiver

if TYPE_CHECKING:
    from pathlib import Path

    from actcd.cli.client.connection import CommandClient
    from actcd.cli.tools.output import ProgressLine


class _Streamed(SnapshotReceiver):
    """Passes a snapshot on to a stream, which its owner closes."""

    def __init__(self, stream: BinaryIO) -> None:
        super().__init__()
        self._stream = stream

    @override
    def write(self, blob: bytes) -> None:
        self._stream.write(blob)
        super().write(blob)


def save(
    path: Path, stream: BinaryIO | None, client: CommandClient, timeout_s: float | None, progress: ProgressLine
) -> str:
    """Download the snapshot of the only endpoint of *client*, within *timeout_s*, to *stream* or else to *path*.

    Return the storage version that the member reports, which is empty before etcd 3.6.  Raises CommandError, and then
    leaves no file.
    """
    (endpoint,) = client.endpoints

    file = None
    try:
        file = _Streamed(stream) if stream else SnapshotFile(path)  # a wrong path is reported before the connection
        download = partial(Admin.snapshot, path=file, on_progress=partial(progress, "bytes"), timeout=timeout_s)
        with client:
            return client.administer(download).version
    except CallError as error:
        raise CommandError(f"{endpoint} sent no snapshot: {error}") from error
    except OSError as error:
        raise CommandError(f"{error.filename or path}: {error.strerror}") from error
    finally:
        if file is not None:
            file.discard()

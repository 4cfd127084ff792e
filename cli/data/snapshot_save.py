"""`actcd snapshot save`: downloads a snapshot from a running member into a file.

The file gets its final name only when it is complete and its SHA-256 is correct.
"""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from actcd.cli.client.connection import SNAPSHOT, CommandClient
from actcd.cli.client.errors import CallError, CommandError
from actcd.proto.rpc_pb2 import SnapshotRequest
from actcd.storage.bbolt.pages import TRAILER_SIZE_BYTES
from actcd.storage.bbolt.status import BadTrailer, check_trailer
from actcd.wal.datasync import full_sync

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from actcd.cli.client.connection import Settings
    from actcd.cli.tools.output import Progress


def save(path: Path, settings: Settings, timeout_s: float | None, progress: Progress) -> str:
    """Download the snapshot of the only endpoint in *settings*, within *timeout_s*.

    Return the storage version that the member reports, which is empty before etcd 3.6.  Raises CommandError, and then
    leaves no file.
    """
    part, (endpoint,) = path.with_name(path.name + ".part"), settings.endpoints
    try:
        descriptor = os.open(part, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
        with os.fdopen(descriptor, "wb") as file, CommandClient(settings) as client:
            version = _receive(client, timeout_s, file.write, progress)
            file.flush()
            full_sync(file.fileno())
        check_trailer(part)
        part.rename(path)
    except CallError as error:
        raise CommandError(f"{endpoint} sent no snapshot: {error}") from error
    except OSError as error:
        raise CommandError(f"{error.filename or path}: {error.strerror}") from error
    except BadTrailer as error:
        raise CommandError(str(error)) from error
    except KeyboardInterrupt:
        raise CommandError("interrupted") from None
    finally:
        part.unlink(missing_ok=True)
    return version


def _receive(client: CommandClient, timeout_s: float | None, write: Callable[[bytes], int], progress: Progress) -> str:
    version = ""
    received_bytes = 0
    for chunk in client.stream(SNAPSHOT, SnapshotRequest(), last=True, timeout_s=timeout_s):
        write(chunk.blob)
        version = chunk.version or version
        received_bytes += len(chunk.blob)
        progress("bytes", received_bytes, received_bytes + chunk.remaining_bytes)
    if received_bytes <= TRAILER_SIZE_BYTES:
        raise CommandError("the member sent an empty snapshot")
    return version

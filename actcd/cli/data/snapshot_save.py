"""`actcd snapshot save`: downloads a snapshot from a running member into a file.

The file gets its final name only when it is complete and its SHA-256 is correct.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from actcd.cli.client.connection import CommandClient
from actcd.cli.client.errors import CallError, CommandError
from actcd.client.blocking.admin import Admin
from actcd.client.snapshot_file import SnapshotFile

if TYPE_CHECKING:
    from pathlib import Path

    from actcd.cli.client.connection import Settings
    from actcd.cli.tools.output import Progress


def save(path: Path, settings: Settings, timeout_s: float | None, progress: Progress) -> str:
    """Download the snapshot of the only endpoint in *settings*, within *timeout_s*.

    Return the storage version that the member reports, which is empty before etcd 3.6.  Raises CommandError, and then
    leaves no file.
    """
    (endpoint,) = settings.endpoints

    file = None
    try:
        file = SnapshotFile(path)  # a wrong path is reported before the connection
        download = partial(Admin.snapshot, path=file, on_progress=partial(progress, "bytes"), timeout=timeout_s)
        with CommandClient(settings) as client:
            return client.administer(download).version
    except CallError as error:
        raise CommandError(f"{endpoint} sent no snapshot: {error}") from error
    except OSError as error:
        raise CommandError(f"{error.filename or path}: {error.strerror}") from error
    except KeyboardInterrupt:
        raise CommandError("interrupted") from None
    finally:
        if file is not None:
            file.discard()

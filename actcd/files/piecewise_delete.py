"""Delete large files in small steps, so that syncs of the log do not have to wait.

If the disk is notified of freed blocks (ext4 mounted with ``discard``), the file system's journal does this during a
commit, and every sync of any file waits for the commit. Deleting 64 MiB in one step delays syncs by 45 to 100 ms, in
pieces by less than 10 ms.

This is only for the member's own files. A program that has the file open would read a part of it without any error, so
files that exist to be copied, such as snapshots and logs, are only unlinked.
"""

from __future__ import annotations

import os
from contextlib import suppress
from typing import TYPE_CHECKING

from actcd.files.datasync import datasync

if TYPE_CHECKING:
    from pathlib import Path

PIECE_BYTES = 1 << 20
"""Size of the blocks that are freed with one commit of the journal."""


def delete_in_pieces(path: Path, *, missing_ok: bool = False) -> None:
    """Delete the file at *path*, which must not be in use, and free its blocks in pieces of PIECE_BYTES.

    The name is removed first, so a crash leaves nothing behind. A file with another hard link keeps its content. This
    takes about two milliseconds per MiB, so do not call it on a loop. Raises OSError if the name cannot be removed,
    except for a missing file with *missing_ok*.
    """
    try:
        descriptor = os.open(path, os.O_WRONLY | os.O_CLOEXEC | os.O_NOFOLLOW)
    except OSError:  # missing, or not writable, but perhaps it can be removed
        path.unlink(missing_ok=missing_ok)
        return
    try:
        path.unlink(missing_ok=missing_ok)
        # The file is deleted already. If freeing it in pieces fails, the system frees the rest.
        with suppress(OSError):
            _free_blocks(descriptor)
    finally:
        os.close(descriptor)


def _free_blocks(descriptor: int) -> None:
    state = os.fstat(descriptor)
    if state.st_nlink:
        return
    for size_bytes in range(state.st_size - PIECE_BYTES, 0, -PIECE_BYTES):
        os.ftruncate(descriptor, size_bytes)
        datasync(descriptor)  # commits the journal, which would otherwise collect the pieces

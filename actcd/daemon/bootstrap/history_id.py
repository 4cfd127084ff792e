"""The id of a store's history: of two states with the same id, the one with the lower revision precedes the other.

A cluster with the list `members` draws a new id at each bootstrap, restore and recovery, so that id serves. Other
clusters compute theirs from names and URLs, and get the same one after a wipe, after a restore, and on another machine.
Their members therefore keep a random id, which ends with their data.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from threading import Lock
from typing import TYPE_CHECKING, Final

from actcd.files.replace import replacing
from actcd.files.streams import read_file

if TYPE_CHECKING:
    from actcd.config.schema import Config

HISTORY_ID: Final = "member/history-id"
_SIZE_BYTES: Final = 8
_DRAWING: Final = Lock()
"""Each extension asks on its own thread."""


def history_id(config: Config, cluster_id: int) -> int:
    """Return the id of the member's history. Raises OSError."""
    return cluster_id if config.seats.members else stored_history_id(Path(config.member.data_dir))


def stored_history_id(data_dir: Path) -> int:
    """Return the id in *data_dir*. A missing or damaged one is replaced by a new one. Raises OSError."""
    path = data_dir / HISTORY_ID
    with _DRAWING:
        with suppress(FileNotFoundError):
            if len(stored := read_file(path)) == _SIZE_BYTES:
                return int.from_bytes(stored)
        drawn = os.urandom(_SIZE_BYTES)
        with replacing(path) as file:
            file.write(drawn)
        return int.from_bytes(drawn)

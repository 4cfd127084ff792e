"""Lowers the priority of LevelDB's merges, so that requests and heartbeats come first on busy processors.

LevelDB has one thread for the merges of all databases in a process, and no setting for it. It starts the thread for the
first merge, and on Linux a new thread has the priority of its creator. So a thread with a low priority merges an empty
database in memory. Threads that run Python keep their priority, because the others wait for their GIL.
"""

from __future__ import annotations

import os
import sys
from contextlib import closing, suppress
from threading import Thread
from typing import Final

from actcd.files.unfinished import unfinished_folder
from actcd.storage import plyvel
from actcd.storage.leveldb_mappings import MEMORY_FOLDER

NICENESS: Final = 5
"""Niceness of the merging thread. It gets a third of the time of a busy loop, which is enough for a bulk load."""


def lower_merge_priority() -> None:
    """Start LevelDB's merging thread with a low priority. Call it before a store is opened.

    It has an effect only on Linux, and only with /dev/shm.
    """
    if sys.platform == "linux":  # elsewhere, the priority is that of the whole process
        thread = Thread(target=_start_merge_thread, name="Merge priority")
        thread.start()
        thread.join()


def _start_merge_thread() -> None:
    with suppress(OSError, plyvel.Error), unfinished_folder(MEMORY_FOLDER) as folder:
        os.nice(NICENESS)
        with closing(plyvel.DB(str(folder), create_if_missing=True)) as database:
            database.compact_range(start=b"a", stop=b"a")

"""Limits the descriptors of LevelDB's tables, so that they fit among those that clients leave free (rlimit.py).

LevelDB keeps tables open up to a fifth of the limit of open files, and opens each further one for the time of a read.
It has no setting for that share, but reads the limit only at its first use in a process. Its setting `max_open_files`
would also drop the tables' indexes and filters from memory.
"""

from __future__ import annotations

import os
import resource
from contextlib import suppress
from typing import Final

from actcd.storage import plyvel

_LIMIT_DIVISOR: Final = 8
"""Gives the tables a fortieth of the limit, which is at most a quarter of the spare descriptors."""


def limit_table_descriptors() -> None:
    """Call it before LevelDB is used, and before other threads open files: it lowers the limit for a moment."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft == resource.RLIM_INFINITY:
        return
    with suppress(OSError, ValueError, plyvel.Error):
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft // _LIMIT_DIVISOR, hard))
        try:
            plyvel.DB(os.devnull)  # fails, after LevelDB has read the limit
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))

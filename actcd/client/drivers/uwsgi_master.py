"""Protects the workers of uWSGI from the threads that a client starts in their master.

uWSGI forks right after the import of the application, without taking the GIL and without Python's hooks.
"""

from __future__ import annotations

import sys
import threading
import time
from functools import cache
from typing import Final

SETTLE_S: Final = 0.2
"""Seconds that a new thread gets to connect and reach its first long wait."""


def prepare_for_fork() -> None:
    """Call this after starting a thread.  It acts only while uWSGI imports the application."""
    worker_id = getattr(sys.modules.get("uwsgi"), "worker_id", None)
    if worker_id is not None and worker_id() == 0 and threading.current_thread() is threading.main_thread():
        _forget_waiters_at_forks()
        time.sleep(SETTLE_S)  # if a thread has the GIL at the fork, the worker hangs for ever


@cache
def _forget_waiters_at_forks() -> None:
    """Let the C library clear Python's table of threads that wait for locks, in each child.

    The table's entries lie on the stacks of these threads.  A child's new threads overwrite those stacks, and the
    release of any lock can then crash.
    """
    import ctypes

    library, forget = ctypes.CDLL(None), ctypes.pythonapi["_PyParkingLot_AfterFork"]
    if hasattr(library, "__register_atfork"):  # glibc does not export pthread_atfork
        library["__register_atfork"](None, None, forget, None)
    else:
        library.pthread_atfork(None, None, forget)

"""Keeps glibc from holding memory that is no longer used.  Each function concerns the whole process."""

from __future__ import annotations

import ctypes
import sys
from typing import Any, Final

_LIBRARY: Final[Any] = ctypes.CDLL(None) if sys.platform == "linux" else None
_IS_GLIBC: Final = hasattr(_LIBRARY, "malloc_trim")
_M_ARENA_MAX: Final = -8


def return_free_memory() -> None:
    """Return the free pages of glibc's heaps to the system.  Other threads can run during the call."""
    if _IS_GLIBC:
        _LIBRARY.malloc_trim(ctypes.c_size_t(0))


def share_one_heap() -> None:
    """Create no further heaps for threads.  Each could keep up to 64 MiB at its end, despite `return_free_memory`."""
    if _IS_GLIBC:
        _LIBRARY.mallopt(_M_ARENA_MAX, 1)

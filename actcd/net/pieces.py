"""Unsent output is a queue of pieces, so that its bytes are copied only once, when they are written."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections import deque


def take_front(queue: deque[bytes | memoryview], size_bytes_max: int) -> tuple[list[bytes | memoryview], int]:
    """Remove up to *size_bytes_max* from the front of *queue*. Return these pieces, and their size."""
    taken: list[bytes | memoryview] = []
    room_bytes = size_bytes_max
    while queue and room_bytes > 0:
        piece = queue.popleft()
        if len(piece) > room_bytes:
            whole = memoryview(piece)
            queue.appendleft(whole[room_bytes:])
            piece = whole[:room_bytes]
        taken.append(piece)
        room_bytes -= len(piece)
    return taken, size_bytes_max - room_bytes

# Made by tools/genclient.py of client/aio/queue.py: change that one.
"""Queues.  Each value is taken by one client."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

from actcd.client.cursor import Watched
from actcd.client.errors import Compacted
from actcd.client.items import encode, prefix_end
from actcd.client.recipes import claim, create, last_key, next_in_sequence
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from actcd.client.blocking.connections import Connections
    from actcd.client.items import Text, Value

CLAIMED_AT_ONCE = 16
"""Number of values per read, so that several clients can take different ones at the same time."""


class Queue:
    """A queue whose oldest value is taken first."""

    _sort_target = rpc.RangeRequest.MOD

    def __init__(self, connections: Connections, name: Text) -> None:
        self._connections = connections
        self._prefix = encode(name) + b"/"

    def put(self, value: Value) -> None:
        """Add *value* at the end."""
        while True:
            key = self._prefix + b"%d" % time.time_ns()
            if (self._connections.txn(create(key, encode(value)), repeatable=False)).succeeded:
                return

    def get(self, timeout: float | None = None) -> bytes | None:
        """Take the first value, and wait for one if need be; None if there is none within *timeout* seconds.

        After an OutcomeUnknown, the value may be taken.
        """
        connections = self._connections.within(timeout)
        end = prefix_end(self._prefix)
        request = rpc.RangeRequest(
            key=self._prefix,
            range_end=end,
            limit=CLAIMED_AT_ONCE,
            sort_target=self._sort_target,
            sort_order=rpc.RangeRequest.ASCEND,
        )
        while True:
            answer = connections.read(request)
            for kv in answer.kvs:
                if (self._connections.txn(claim(kv.key, kv.mod_revision), repeatable=False)).succeeded:
                    return bytes(kv.value)
            if answer.kvs:
                continue  # others were quicker
            watched = Watched(self._prefix, end, without_deletes=True)
            with connections.watch(watched, answer.header.revision + 1) as watch:
                try:
                    event = watch.next(connections.left_s)
                except Compacted:
                    continue
            if event is None and not connections.left_s:
                return None


class PriorityQueue(Queue):
    """A queue whose value with the lowest number is taken first, and of several ones the oldest."""

    _sort_target = rpc.RangeRequest.KEY

    def put(self, value: Value, priority: int = 0) -> None:
        """Add *value* behind all whose *priority*, from 0 to 65535, is lower or the same."""
        if not 0 <= priority <= 0xFFFF:
            raise ValueError(f"a priority is a number from 0 to 65535, not {priority}")
        prefix = self._prefix + b"%05d" % priority
        while True:
            last = self._connections.read(last_key(prefix))
            attempt = next_in_sequence(prefix, last, encode(value))
            if (self._connections.txn(attempt, repeatable=False)).succeeded:
                return

"""The end of a loop's turn: its responses are sent, but only for a limited time."""

from __future__ import annotations

from actcd.net.server_state import FLUSH_S
from tests.unit.net.harness import FakeLoop, World


class Full:
    """A connection whose responses take time to send."""

    def __init__(self, loop: FakeLoop, sent: list[Full], took_s: float) -> None:
        self._loop = loop
        self._sent = sent
        self._took_s = took_s

    def flush(self) -> None:
        self._loop.now_s += self._took_s
        self._sent.append(self)


def test_large_responses_are_sent_in_several_turns() -> None:
    """A mebibyte for each of a thousand clients takes the loop a second. Raft's heartbeats cannot wait that long."""
    world, sent = World(), list[Full]()
    connections = [Full(world.loop, sent, FLUSH_S / 2) for _ in range(10)]
    for connection in connections:
        world.commons.flush_later(connection)
    turns = 0
    while world.loop.soon:
        before = len(sent)
        callbacks, world.loop.soon = world.loop.soon, []
        for callback in callbacks:
            callback()
        assert len(sent) - before <= 3
        turns += 1
    assert turns >= 4
    assert sent == connections


class Reader:
    used_s, queued = 0.0, False

    def proceed(self):
        return False


def test_only_a_lone_connection_ends_its_batches_at_once_however_long_a_read_takes():
    world, batches, readers = World(), [], [Reader() for _ in range(10)]
    world.commons._on_batch_end = lambda: batches.append(True)
    world.commons.handle_input(readers[0])
    world.loop.turn()
    for reader in readers:
        world.loop.now_s += 0.001  # as for decrypting
        world.commons.handle_input(reader)
        assert len(batches) == 2
    world.loop.turn()
    assert len(batches) == 3

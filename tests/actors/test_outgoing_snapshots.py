"""The batches in which a leader reads a snapshot for a peer."""

from io import BytesIO
from random import Random

import pytest

from actcd.actors.peer_transport.outgoing_snapshots import BATCH_BYTES, PIECE_BYTES, read_batch
from actcd.net.rafthttp.client import TIMEOUT_S_MIN


def batch_lengths(piece_s):
    """Read a snapshot whose pieces take *piece_s* each. Return the number of pieces in each batch."""
    content = Random(1).randbytes(2 * BATCH_BYTES + 1)
    export = BytesIO(content)
    batches = list(iter(lambda: read_batch(export, lambda: export.tell() / PIECE_BYTES * piece_s), []))
    assert b"".join(piece for batch in batches for piece in batch) == content
    return [len(batch) for batch in batches]


def test_a_fast_disk_fills_each_batch():
    assert batch_lengths(0.001) == [BATCH_BYTES // PIECE_BYTES] * 2 + [1]


@pytest.mark.parametrize("piece_s", [0.7, 4.0])
def test_a_slow_disk_ends_each_batch_before_the_peers_timeout(piece_s):
    assert max(batch_lengths(piece_s)) * piece_s < TIMEOUT_S_MIN

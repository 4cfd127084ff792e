"""A mirror tells a restore of its destination from the writes of others."""

import pytest

from actcd.cli.client.mirror_copy import shows_restore
from actcd.proto.rpc_pb2 import ResponseHeader


@pytest.mark.parametrize(
    ("cluster_id", "rise", "elapsed_s", "is_restore"),
    [
        (1, 0, 0, False),
        (2, 1, 0, True),
        (1, -1, 0, True),
        (1, 50_000, 0, False),
        (1, 50_001, 0, True),
        (1, 500_000, 9, False),
        (1, 500_001, 9, True),
        (1, 500_000_000, 1e6, False),
        (1, 500_000_001, 1e6, True),
    ],
)
def test_a_restore_changes_the_id_or_moves_the_revision_as_writes_cannot(cluster_id, rise, elapsed_s, is_restore):
    last, header = ResponseHeader(cluster_id=1, revision=7), ResponseHeader(cluster_id=cluster_id, revision=7 + rise)
    assert shows_restore(last, header, elapsed_s) == is_restore

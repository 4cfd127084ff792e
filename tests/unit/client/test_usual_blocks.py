"""The header blocks that the client knows without decoding them."""

import pytest
from hpack import Decoder

from actcd.client.headers import USUAL_BLOCKS, read_block


@pytest.mark.parametrize("block", USUAL_BLOCKS)
def test_a_usual_block_has_the_fields_that_hpack_finds(block):
    assert dict(Decoder().decode(block, raw=True)) == USUAL_BLOCKS[block]


def test_a_block_that_only_begins_like_a_usual_one_is_decoded():
    for block in USUAL_BLOCKS:
        assert read_block(b"\x20" + block + b"\x00\x0bgrpc-status\x017")[1].code == 7

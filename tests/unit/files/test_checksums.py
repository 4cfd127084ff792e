"""A scratch file returns what was appended, or an error."""

import os
from random import Random

import pytest

from actcd.files.checksums import BLOCK_BYTES, ScratchFile


def test_reads_between_appends_of_any_size_return_the_appended_bytes(tmp_path):
    random, model = Random(1), b""
    with ScratchFile(tmp_path) as file:
        for _ in range(100):
            data = random.randbytes(random.choice((0, 1, 999, BLOCK_BYTES, -len(model) % BLOCK_BYTES, 40_000)))
            assert file.append(data) == len(model)
            model += data
            at, size = random.randrange(len(model) + 9), random.randrange(3 * BLOCK_BYTES)
            assert file.read_at(at, size) == model[at : at + size]
        assert file.read() == model


@pytest.mark.parametrize("damage", [lambda file: os.pwrite(file, b"y", 20_000), lambda file: os.ftruncate(file, 0)])
def test_a_changed_block_raises_an_error_that_names_the_folder(tmp_path, damage):
    with ScratchFile(tmp_path) as file:
        file.append(b"x" * 50_000)
        damage(file._temporary.fileno())
        with pytest.raises(OSError, match=f"other bytes.*{tmp_path.name}"):
            file.read()

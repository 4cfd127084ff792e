"""bbolt files: written data can be read back, and damage causes no other error than BoltCorrupt."""

from __future__ import annotations

import io
from hashlib import sha256
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

from hypothesis import given, settings
from hypothesis import strategies as st

from actcd.storage.bbolt.builder import BoltBuilder
from actcd.storage.bbolt.pages import PAGE_HEADER_SIZE_BYTES, SECTOR_SIZE_BYTES, TRAILER_SIZE_BYTES, Meta
from actcd.storage.bbolt.reader import BadTrailer, BoltCorrupt, BoltFile
from actcd.storage.bbolt.writer import write_buckets

if TYPE_CHECKING:
    from collections.abc import Mapping

PAGE_SIZES = st.sampled_from([512, 1024, 4096])
SMALL = st.dictionaries(st.binary(min_size=1, max_size=40), st.binary(max_size=200), max_size=60)
LARGE = st.builds(
    lambda lengths: {b"%08d" % at: bytes([at % 251]) * length for at, length in enumerate(lengths)},
    st.lists(st.sampled_from([0, 1, 30, 400, 3000, 4064, 9000, 20000]), max_size=80),
)
LONG_KEYS = st.builds(
    lambda count, length: {b"%06d" % at + b"k" * length: b"" for at in range(count)},
    st.integers(0, 120),
    st.sampled_from([10, 300, 900, 5000]),
)
BUCKETS = st.dictionaries(st.binary(min_size=1, max_size=20), st.one_of(SMALL, LARGE, LONG_KEYS), max_size=6)


def written(buckets: Mapping[bytes, Mapping[bytes, bytes]], page_size_bytes: int = 4096) -> bytes:
    """Return a file with these buckets."""
    file = io.BytesIO()
    lists = [(name, map(list, sorted(items.items()))) for name, items in buckets.items()]
    assert write_buckets(file, lists, page_size_bytes) == len(file.getvalue())
    return file.getvalue()


def read(path: Path) -> dict[bytes, dict[bytes, bytes]]:
    """Return all buckets of the file at *path*; raises BoltCorrupt."""
    with BoltFile(path) as file:
        return {name: dict(file.items(name)) for name in file.buckets}


def read_bytes(data: bytes) -> dict[bytes, dict[bytes, bytes]]:
    with TemporaryDirectory() as directory:
        path = Path(directory) / "db"
        path.write_bytes(data)
        return read(path)


@given(buckets=BUCKETS, page_size_bytes=PAGE_SIZES)
@settings(max_examples=120, deadline=None)
def test_written_buckets_are_read_back(buckets: dict[bytes, dict[bytes, bytes]], page_size_bytes: int) -> None:
    """No data is lost or changed, whatever sizes make pages overflow or branches grow."""
    data = written(buckets, page_size_bytes)
    assert len(data) % SECTOR_SIZE_BYTES == 0
    assert read_bytes(data) == buckets


@given(buckets=BUCKETS, page_size_bytes=PAGE_SIZES, items_per_list=st.integers(1, 50))
@settings(max_examples=120, deadline=None)
def test_a_dry_run_finds_the_head_of_the_file(buckets, page_size_bytes, items_per_list):
    plan = BoltBuilder(page_size_bytes)
    for name, items in buckets.items():
        sizes = [len(part) for item in sorted(items.items()) for part in item]
        lists = [sizes[at : at + 2 * items_per_list] for at in range(0, len(sizes), 2 * items_per_list)]
        list(plan.skip_bucket(name, [[], *lists]))
    plan.finish()
    data = written(buckets, page_size_bytes)
    assert len(data) == plan.size_bytes
    assert data.startswith(plan.head())


@given(buckets=BUCKETS, data=st.data())
@settings(max_examples=250, deadline=None)
def test_damage_is_named_or_harmless(buckets: dict[bytes, dict[bytes, bytes]], data: st.DataObject) -> None:
    """A file with flipped bits or a missing end is either read, or rejected with the offset of the damage."""
    damaged = bytearray(written(buckets, 512))
    for _ in range(data.draw(st.integers(0, 3))):
        damaged[data.draw(st.integers(0, len(damaged) - 1))] ^= 1 << data.draw(st.integers(0, 7))
    length = data.draw(st.one_of(st.just(len(damaged)), st.integers(0, len(damaged))))
    try:
        read_bytes(bytes(damaged[:length]))
    except BadTrailer:
        assert length % 512 == TRAILER_SIZE_BYTES, "only this cut looks like a hash, which then does not match"
    except BoltCorrupt as error:
        assert "is damaged at offset " in str(error)  # noqa: PT017 - most damage is rejected, but some cannot be detected


@given(buckets=BUCKETS, garbage=st.binary(min_size=1, max_size=16), data=st.data())
@settings(max_examples=150, deadline=None)
def test_one_meta_page_suffices(buckets: dict[bytes, dict[bytes, bytes]], garbage: bytes, data: st.DataObject) -> None:
    """A database writes its meta pages alternately, so that one survives any crash.

    Either of them suffices for reading.
    """
    intact = written(buckets)
    at = data.draw(st.sampled_from([0, 4096])) + PAGE_HEADER_SIZE_BYTES + data.draw(st.integers(0, 40))
    torn = intact[:at] + garbage + intact[at + len(garbage) :]
    assert read_bytes(torn) == buckets


def test_the_trailer_is_not_part_of_the_database(tmp_path: Path) -> None:
    """A snapshot from the network ends with 32 bytes of checksum, which are not a page."""
    path = tmp_path / "db"
    content = written({b"key": {b"k": b"v"}})
    path.write_bytes(content + sha256(content).digest())
    with BoltFile(path) as file:
        assert file.trailer_size_bytes == TRAILER_SIZE_BYTES
        assert file.size_bytes == path.stat().st_size - TRAILER_SIZE_BYTES
        assert list(file.items(b"key")) == [(b"k", b"v")]


@given(st.builds(Meta, *[st.integers(0, 2**32 - 1)], *[st.integers(0, 2**64 - 1)] * 4))
def test_meta_round_trip(meta: Meta) -> None:
    assert Meta.decode(meta.encode()) == meta

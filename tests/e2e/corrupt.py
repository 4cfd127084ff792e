"""Damages the data of a stopped member in ways that no checksum of the log detects."""

from pathlib import Path

from actcd.storage import plyvel
from actcd.storage.records.frame import CHECKSUM_SIZE_BYTES, encode_frame, frame_parts
from actcd.storage.records.places import KEY_SIZE_BYTES
from actcd.storage.records.segment import HEADER_SIZE_BYTES

LIVE = b"c"
"""Prefix of live keys; see docs/internals/mvcc.md."""


def change_one_byte(data_dir: Path, value: bytes, changed: bytes) -> int:
    """Replace *value* by *changed*, of the same length, in all records of a stopped member. Returns their number."""
    assert len(value) == len(changed)
    changed_count = 0
    for path in (data_dir / "member" / "db" / "records").glob("*.records"):
        original = path.read_bytes()
        content = bytearray(original)
        at = HEADER_SIZE_BYTES
        while any(content[at : at + KEY_SIZE_BYTES]):  # zeros may follow the last record
            key_end, kv_start, kv_end = frame_parts(original, at)
            kv, end = original[kv_start:kv_end], kv_end + CHECKSUM_SIZE_BYTES
            if value in kv:
                content[at:end] = encode_frame(original[at:key_end], kv.replace(value, changed))
                changed_count += 1
            at = end
        path.write_bytes(content)
    return changed_count


def lose_live_key(data_dir: Path, key: bytes) -> None:
    """Delete the live record of *key* at a stopped member, and keep its revisions."""
    database = plyvel.DB(str(data_dir / "member" / "db"))
    try:
        assert database.get(LIVE + key)
        database.delete(LIVE + key)
    finally:
        database.close()

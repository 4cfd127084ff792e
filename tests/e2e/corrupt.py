"""Damages the data of a stopped member in ways that no checksum of the log detects."""

from contextlib import closing
from pathlib import Path

from actcd.core.mvcc.index.saving import SAVED_INDEX, encode_index
from actcd.core.mvcc.store import Store
from actcd.storage.leveldb import open_leveldb
from actcd.storage.records.frame import CHECKSUM_SIZE_BYTES, encode_frame, frame_parts
from actcd.storage.records.places import KEY_SIZE_BYTES
from actcd.storage.records.segment import HEADER_SIZE_BYTES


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
    """Give a stopped member a saved index that lacks *key*, and keep its records."""
    with closing(open_leveldb(data_dir / "member" / "db")) as backend:
        store = Store.open(backend)
        cursor = store.key_index.locate(key)
        assert cursor.is_found
        store.key_index.drop_run(cursor, lambda _: False)
        backend.write([(SAVED_INDEX, backend.save_index(encode_index(store.key_index, store.compaction.finished), 0))])

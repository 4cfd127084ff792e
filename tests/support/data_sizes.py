"""The size that the quota limits, counted from the contents of a store."""

from actcd.core.mvcc.key_encoding import RECORDS, Bucket, after
from actcd.core.mvcc.write_buffer import LayeredReader
from actcd.storage.records.frame import encode_frame


def records_of(reader):
    """Return key and value of each record of a backend, or of the staged changes over one."""
    if not isinstance(reader, LayeredReader):
        return list(reader.scan(RECORDS, after(RECORDS)))
    parts = [part for some in reader.record_parts(0, 1 << 62) for part in some]
    return [(RECORDS + at, kv) for at, kv in zip(parts[::2], parts[1::2], strict=True)]


def recount(reader):
    """The tombstones at the revision of the last finished compaction do not count."""
    finished = (reader.get(Bucket.META.prefix + b"finishedCompactRev") or b"")[:8]
    counted = [(at, kv) for at, kv in records_of(reader) if not (at[1:9] == finished and at[18:] == b"t")]
    size_bytes = sum(len(encode_frame(at, kv)) for at, kv in counted)
    size_bytes += 24 * len(list(reader.scan(Bucket.LEASE.prefix, after(Bucket.LEASE.prefix))))
    for bucket in (Bucket.AUTH_USERS, Bucket.AUTH_ROLES, Bucket.MEMBERS):
        size_bytes += sum(len(key) - 1 + len(value) for key, value in reader.scan(bucket.prefix, after(bucket.prefix)))
    return size_bytes

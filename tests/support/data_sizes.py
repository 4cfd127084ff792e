"""The size that the quota limits, counted from the contents of a store."""

from actcd.core.mvcc.key_encoding import RECORDS, Bucket, after
from actcd.storage.records.frame import encode_frame


def recount(reader):
    size_bytes = sum(len(encode_frame(at, kv)) for at, kv in reader.scan(RECORDS, after(RECORDS)))
    size_bytes += 24 * len(list(reader.scan(Bucket.LEASE.prefix, after(Bucket.LEASE.prefix))))
    for bucket in (Bucket.AUTH_USERS, Bucket.AUTH_ROLES, Bucket.MEMBERS):
        size_bytes += sum(len(key) - 1 + len(value) for key, value in reader.scan(bucket.prefix, after(bucket.prefix)))
    return size_bytes

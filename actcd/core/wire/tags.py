"""The tags of the fields of etcd's API that are encoded or decoded by hand, named by message and field.

A tag is the varint of ``field number << 3 | wire type``. tests/unit/core/wire/test_tags.py compares each with the
.proto files. Raft's messages have their own codec (wal/codec.py), and so has the stored KeyValue (core/mvcc/record.py).
"""

from typing import Final

# InternalRaftRequest, the data of a log entry, and its RequestHeader.
ENTRY_ID: Final = b"\x08"
ENTRY_PUT: Final[bytes] = b"\x22"
ENTRY_DELETE_RANGE: Final[bytes] = b"\x2a"
ENTRY_TXN: Final[bytes] = b"\x32"
ENTRY_COMPACTION: Final = b"\x3a"
ENTRY_LEASE_GRANT: Final = b"\x42"
ENTRY_LEASE_REVOKE: Final = b"\x4a"
ENTRY_ALARM: Final = b"\x52"
ENTRY_HEADER: Final = b"\xa2\x06"
ENTRY_AUTHENTICATE: Final = b"\xa2\x3f"
ENTRY_AUTH_STATUS: Final = b"\xaa\x3f"
ENTRY_AUTH_USER_ADD: Final = b"\xe2\x44"
ENTRY_AUTH_USER_CHANGE_PASSWORD: Final = b"\xfa\x44"
ENTRY_CLUSTER_VERSION_SET: Final = b"\xa2\x51"
ENTRY_DOWNGRADE_INFO_SET: Final = b"\xb2\x51"
REQUEST_HEADER_ID: Final = b"\x08"
REQUEST_HEADER_USERNAME: Final = b"\x12"
REQUEST_HEADER_AUTH_REVISION: Final = b"\x18"

# Requests.
RANGE_KEY: Final = b"\x0a"
RANGE_RANGE_END: Final = b"\x12"
RANGE_LIMIT: Final = b"\x18"
RANGE_SORT_ORDER: Final = b"\x28"
RANGE_SORT_TARGET: Final = b"\x30"
RANGE_SERIALIZABLE: Final = b"\x38"

DELETE_RANGE_KEY: Final = b"\x0a"
PUT_KEY: Final = b"\x0a"
PUT_VALUE: Final = b"\x12"
PUT_LEASE: Final = b"\x18"
TXN_COMPARE: Final = b"\x0a"
TXN_SUCCESS: Final = b"\x12"
TXN_FAILURE: Final = b"\x1a"
COMPARE_RESULT: Final = b"\x08"
COMPARE_TARGET: Final = b"\x10"
COMPARE_KEY: Final = b"\x1a"
COMPARE_OPERANDS: Final = b"\x20\x28\x30\x3a\x40"
"""One tag for each target: version, create_revision, mod_revision, value, lease."""

# The operations of a transaction have the same tags in RequestOp and in ResponseOp.
OP_RANGE: Final = b"\x0a"
OP_PUT: Final = b"\x12"
OP_DELETE_RANGE: Final = b"\x1a"
OP_TXN: Final = b"\x22"

# Responses. All of them begin with the header.
RESPONSE_HEADER: Final = b"\x0a"
RANGE_RESPONSE_MORE: Final = b"\x18"
RANGE_RESPONSE_COUNT: Final = b"\x20"
RANGE_STREAM_RESPONSE_RANGE_RESPONSE: Final = b"\x0a"
PUT_RESPONSE_PREV_KV: Final = b"\x12"
DELETE_RANGE_RESPONSE_DELETED: Final = b"\x10"
DELETE_RANGE_RESPONSE_PREV_KVS: Final = b"\x1a"
TXN_RESPONSE_SUCCEEDED: Final = b"\x10"
TXN_RESPONSE_RESPONSES: Final = b"\x1a"
WATCH_RESPONSE_WATCH_ID: Final = b"\x10"
WATCH_RESPONSE_CREATED: Final = b"\x18"
WATCH_RESPONSE_CANCELED: Final = b"\x20"
WATCH_RESPONSE_COMPACT_REVISION: Final = b"\x28"
WATCH_RESPONSE_CANCEL_REASON: Final = b"\x32"
WATCH_RESPONSE_FRAGMENT: Final = b"\x38"
WATCH_RESPONSE_EVENTS: Final = b"\x5a"
MEMBER_LIST_RESPONSE_MEMBERS: Final = b"\x12"
MEMBER_ADD_RESPONSE_MEMBER: Final = b"\x12"
MEMBER_ADD_RESPONSE_MEMBERS: Final = b"\x1a"
SNAPSHOT_RESPONSE_REMAINING_BYTES: Final = b"\x10"
SNAPSHOT_RESPONSE_BLOB: Final = b"\x1a"

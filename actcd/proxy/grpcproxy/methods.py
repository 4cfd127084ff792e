"""The gRPC methods that the proxy forwards, by kind."""

from __future__ import annotations

from typing import Final

from actcd.client.methods import READ_PATHS
from actcd.proto.paths import PATHS

RANGE: Final = PATHS["Range"]
RANGE_STREAM: Final = PATHS["RangeStream"]
PUT: Final = PATHS["Put"]
DELETE_RANGE: Final = PATHS["DeleteRange"]
TXN: Final = PATHS["Txn"]
GRANT: Final = PATHS["LeaseGrant"]
REVOKE: Final = PATHS["LeaseRevoke"]
COMPACT: Final = PATHS["Compact"]
MEMBER_LIST: Final = PATHS["MemberList"]
STATUS: Final = PATHS["Status"]
ALARM: Final = PATHS["Alarm"]
WATCH: Final = PATHS["Watch"]
KEEP_ALIVE: Final = PATHS["LeaseKeepAlive"]
HEALTH_CHECK: Final = PATHS["HealthCheck"]
HEALTH_WATCH: Final = PATHS["HealthWatch"]

STREAMS: Final = (RANGE_STREAM, PATHS["Snapshot"], PATHS["Observe"])
"""Streams that are not shared: each has its own stream to a member."""

_HANDLED: Final = (RANGE, PUT, DELETE_RANGE, TXN, COMPACT, MEMBER_LIST, WATCH, KEEP_ALIVE, HEALTH_CHECK, HEALTH_WATCH)
"""Methods for which the proxy has handlers of its own."""

UNARY: Final = tuple(path for path in PATHS.values() if path not in _HANDLED and path not in STREAMS)
"""Unary methods that are forwarded unchanged, except for the namespace."""

READS: Final = READ_PATHS - {KEEP_ALIVE}
"""Methods that change nothing.  A read-only proxy forwards only these; transactions and alarms are checked one by
one."""

REPEATABLE: Final = READS - {WATCH, *STREAMS, PATHS["Authenticate"]}
"""Calls that can be repeated at another member."""

RESUMABLE: Final = frozenset({WATCH, KEEP_ALIVE})
"""Streams that the proxy's actors open again after a failure."""

AUTH_CHANGES: Final = frozenset(path for path in UNARY if ".Auth/" in path and path not in READS)
"""Calls that change permissions, and therefore clear the cache."""

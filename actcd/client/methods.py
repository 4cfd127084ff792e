"""The table of the API's methods: their messages, and which may be called again without harm."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from google.protobuf.message import Message

from actcd.proto import rpc_pb2 as rpc
from actcd.proto.paths import PATHS

if TYPE_CHECKING:
    from types import ModuleType


class Method(NamedTuple):
    """A gRPC method, and the rules for retrying it."""

    path: str
    verb: str
    """The verb that error messages put before the key."""
    response: type[Message]
    repeatable: bool = False
    """Whether a second call changes nothing more than the first."""
    needs_leader: bool = True
    """Whether a member that knows no leader should refuse it at once."""
    has_request_stream: bool = False
    """Whether further requests may follow the first one."""
    may_write: bool = True
    request: type[Message] = Message


_READS: Final = frozenset(
    (
        *("Range", "RangeStream", "Watch", "LeaseKeepAlive", "LeaseTimeToLive", "LeaseLeases", "MemberList"),
        *("Status", "Hash", "HashKV", "Snapshot"),
        *("AuthStatus", "Authenticate", "UserGet", "UserList", "RoleGet", "RoleList"),
        *("Leader", "Observe", "HealthCheck", "HealthWatch", "DiskUsage"),
    )
)
_LOCAL: Final = frozenset(("Status", "Defragment", "Hash", "HashKV", "Snapshot"))
"""Methods that a member answers by itself."""


def methods_in(module: ModuleType) -> dict[str, Method]:
    """Return the methods that a generated *module* of actcd.proto describes, by name."""
    return {
        each.name: Method(
            path=f"/{service.full_name}/{each.name}",
            verb=each.name,
            response=getattr(module, each.output_type.name),
            repeatable=each.name in _READS or each.name == "Alarm",
            needs_leader=each.name not in _LOCAL,
            has_request_stream=each.name in {"Watch", "LeaseKeepAlive"},
            may_write=each.name not in _READS,
            request=getattr(module, each.input_type.name),
        )
        for service in module.DESCRIPTOR.services_by_name.values()
        for each in service.methods
    }


METHODS: Final = methods_in(rpc)
"""All methods of rpc.proto, by name."""
READ_PATHS: Final = frozenset(path for name, path in PATHS.items() if name in _READS)
"""The paths of the methods that write nothing to the store.  They include logins and the renewals of leases."""

RANGE: Final = METHODS["Range"]._replace(verb="get")
LOCAL_RANGE: Final = RANGE._replace(needs_leader=False)
"""A serializable read, which each member answers by itself."""
PUT: Final = METHODS["Put"]._replace(verb="put")
DELETE: Final = METHODS["DeleteRange"]._replace(verb="delete")
TXN: Final = METHODS["Txn"]._replace(verb="txn")
REPEATABLE_TXN: Final = TXN._replace(repeatable=True)
COMPACT: Final = METHODS["Compact"]._replace(verb="compact")
WATCH: Final = METHODS["Watch"]._replace(verb="watch")
GRANT: Final = METHODS["LeaseGrant"]._replace(verb="grant lease", repeatable=True)
"""A lease whose id was lost with the answer has no keys, and ends by itself."""
REVOKE: Final = METHODS["LeaseRevoke"]._replace(verb="revoke lease", repeatable=True)
KEEP_ALIVE: Final = METHODS["LeaseKeepAlive"]._replace(verb="renew lease")
TIME_TO_LIVE: Final = METHODS["LeaseTimeToLive"]._replace(verb="time to live of lease")
MEMBERS: Final = METHODS["MemberList"]._replace(verb="list members")
STATUS: Final = METHODS["Status"]._replace(verb="status")
AUTHENTICATE: Final = METHODS["Authenticate"]._replace(verb="log in as")

WAITING: Final = frozenset((PATHS["Lock"], PATHS["Campaign"]))
"""Paths of the calls that wait at the server.  They share no connection with writes, which may have to reset it."""
PROBE: Final = Method(PATHS["HealthCheck"], "check", Message, needs_leader=False, may_write=False)
"""A call with an empty request that has to be answered, if only by an error, before one of these calls is sent.

Without a reset, the kernel delivers an abandoned call after an outage, and the member grants a free lock before it gets
the cancellation.  etcd limits the rate of PINGs, and a read would need permission and count towards rate limits.
"""


def find_method(name: str, response: type[Message] | None, repeatable: bool | None) -> Method:
    """Return one of etcd's methods by its name or path, or any other by its path and *response*; raises ValueError."""
    if repeatable and repeatable != 1:  # even "false" would let a write be sent twice
        raise TypeError(f"repeatable is True, False or None, not {repeatable!r}")
    name = name.strip()
    path = f"/{name.removeprefix('/')}"
    method = METHODS.get(name.rpartition("/")[2])
    if method is None or ("/" in name and path != method.path):
        if response is None or path.count("/") != 2 or not (path.isascii() and path.isprintable()):
            raise ValueError(f"{name!r} is no method of etcd; others need a path /SERVICE/METHOD and response=TYPE")
        method = Method(path, path, response, needs_leader=False)
    return method._replace(
        response=response or method.response, repeatable=method.repeatable if repeatable is None else repeatable
    )

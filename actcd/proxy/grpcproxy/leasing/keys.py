"""The data of the leasing protocol: owned keys and pending writes.  Pure.

The protocol itself is in proxy/grpcproxy/leasing/kv.py.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from actcd.proxy.grpcproxy.cache import overlap

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.net.rpc import Call
    from actcd.proto.kv_pb2 import KeyValue
    from actcd.proto.rpc_pb2 import RangeRequest, RequestOp, TxnResponse
    from actcd.proxy.grpcproxy.leasing.session import Outcome
    from actcd.proxy.grpcproxy.messages import Metadata

    Interval = tuple[bytes, bytes]
    """Key and range_end, as in requests."""


class LeaseKey:
    """A key that this proxy owns."""

    __slots__ = ("created", "generation", "known", "kv", "writes")

    def __init__(self, created: int) -> None:
        self.created: Final = created
        """Create revision of its leasing key."""
        self.known = False
        """Whether *kv* is the current value.  If so, a *kv* of None means that the key does not exist."""
        self.kv: KeyValue | None = None
        self.writes = 0
        """Writes of this proxy's clients in flight."""
        self.generation = 0
        """Number of writes so far."""

    def begin_write(self) -> None:
        """Discard the known value."""
        self.known, self.kv = False, None
        self.writes += 1
        self.generation += 1


class Write:
    """A client's write."""

    def __init__(
        self, call: Call, operation: RequestOp, intervals: Sequence[Interval], then: Callable[[Outcome], None]
    ) -> None:
        self.call = call
        self.operation = operation
        self.intervals = intervals
        self.then = then
        self.metadata: Metadata = ()
        self.tries = 0
        self.mine: set[int] = set()
        """Indexes of the intervals in which a member has found leasing keys of this proxy."""
        self.awaits: set[bytes] = set()
        """Leasing keys that other owners have to delete first."""
        self.again_s = 0.0

    def touches(self, key: bytes) -> bool:
        """Whether the write may change *key*."""
        return any(overlap(key, b"", start, end) for start, end in self.intervals)


def may_be_owned(request: RangeRequest) -> bool:
    """Whether *request* reads the latest state of a single key, without conditions."""
    return bool(request.key) and not (
        request.range_end
        or request.revision
        or request.min_mod_revision
        or request.max_mod_revision
        or request.min_create_revision
        or request.max_create_revision
    )


def unwrapped(answer: TxnResponse) -> bytes:
    """Return the response to the only operation of a transaction, encoded as that of a separate call."""
    inner = answer.responses[0]
    match inner.WhichOneof("response"):
        case "response_put":
            found: Any = inner.response_put
        case "response_delete_range":
            found = inner.response_delete_range
        case _:
            found = inner.response_txn
    found.header.CopyFrom(answer.header)
    result: bytes = found.SerializeToString()
    return result

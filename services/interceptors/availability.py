"""Rejects requests that this member cannot serve as a learner or without a leader.

A learner serves only stale reads, its status and snapshots.  Clients that send the metadata ``hasleader`` are rejected
by a member that knows no leader, so that they try another one.  Behaviour: etcd's interceptors, except that these
clients wait for an election that has just begun.

This interceptor also passes accepted calls to admission.py while that is active, because another wrapper would cost
every call some time.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final

from google.protobuf.message import DecodeError

from actcd.core.errors import MemberBehind, NoLeader, NotSupportedForLearner
from actcd.net.rpc import ClosedStreamHandler, Routes
from actcd.proto.paths import PATHS
from actcd.proto.rpc_pb2 import RangeRequest
from actcd.services.errors import status_of
from actcd.services.interceptors.admission import Entrance
from actcd.services.interceptors.long_running import EVENT_METHODS
from actcd.services.interceptors.metering import StreamedCall

if TYPE_CHECKING:
    from actcd.core.errors import EtcdError
    from actcd.net.rpc import Call, Context, Stream, StreamHandler, StreamMethod, UnaryMethod
    from actcd.services.server import EtcdServer

_STATUS: Final = PATHS["Status"]
_SNAPSHOT: Final = PATHS["Snapshot"]
_RANGE: Final = PATHS["Range"]
_RANGE_STREAM: Final = PATHS["RangeStream"]
_CHECKED_SERVICES: Final = ("/etcdserverpb.", "/v3electionpb.", "/v3lockpb.")


def availability_interceptor(node: EtcdServer, routes: Routes) -> Routes:
    """Return *routes* with these checks."""
    return Routes(
        {path: _unary(node, path, method) for path, method in routes.unary.items()},
        {path: _stream(node, path, method) for path, method in routes.streams.items()},
    )


def requires_leader(context: Context) -> bool:
    """Whether the client wants to be rejected while no leader is known."""
    return "true" in context.metadata.get("hasleader", ())


def _unary(node: EtcdServer, path: str, method: UnaryMethod) -> UnaryMethod:
    if not path.startswith(_CHECKED_SERVICES):
        return method
    admission = node.admission
    entrance = Entrance(admission, path.rpartition("/")[2])

    def checked(call: Call, payload: bytes) -> None:
        if node.status.is_learner or not node.leader:
            if node.is_electing and requires_leader(call):
                node.after_election(partial(_resume, checked, call, payload))
                return
            refusal = _refusal(
                node, call, allowed_for_learner=path == _STATUS or (path == _RANGE and _is_serializable(payload))
            )
            if refusal is not None:
                call.fail(status_of(refusal))
                return
        if admission.is_active:
            entrance.enter(method, call, payload)
        else:
            method(call, payload)

    return checked


def _resume(method: UnaryMethod, call: Call, payload: bytes) -> None:
    if not call.done:
        method(call, payload)


def _stream(node: EtcdServer, path: str, method: StreamMethod) -> StreamMethod:
    if not path.startswith(_CHECKED_SERVICES):
        return method
    entrance = Entrance(node.admission, "RangeStream") if path == _RANGE_STREAM else None

    def checked(stream: Stream) -> StreamHandler:
        refusal = _refusal(node, stream, allowed_for_learner=path == _SNAPSHOT)
        if refusal is not None:
            stream.finish(status_of(refusal))
            return ClosedStreamHandler()
        if entrance is not None and node.admission.is_active:
            return StreamedCall(stream, method, entrance.enter)
        return method(stream)

    return checked


def _refusal(node: EtcdServer, context: Context, *, allowed_for_learner: bool) -> EtcdError | None:
    if node.status.is_learner and not allowed_for_learner:
        return NotSupportedForLearner()
    if not node.leader and not node.is_electing and requires_leader(context):
        return NoLeader()
    if node.is_behind and context.method in EVENT_METHODS and requires_leader(context):
        return MemberBehind()
    return None


def _is_serializable(payload: bytes) -> bool:
    try:
        return RangeRequest.FromString(payload).serializable
    except DecodeError:
        return True  # malformed; the method itself rejects it

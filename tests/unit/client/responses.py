"""Responses of a watch."""

from actcd.proto import kv_pb2, rpc_pb2


def response(revision: int, *changed: int, **fields: object) -> rpc_pb2.WatchResponse:
    """Return a response at *revision* with an event for each revision of *changed*."""
    made = rpc_pb2.WatchResponse(**fields)  # type: ignore[arg-type]
    made.header.revision = revision
    made.events.extend(kv_pb2.Event(kv=kv_pb2.KeyValue(key=b"a", mod_revision=each)) for each in changed)
    return made

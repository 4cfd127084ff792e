"""The WatchResponse encoded by hand, compared with the generated protobuf classes."""

from __future__ import annotations

import pytest

from actcd.core.mvcc.watch import messages as watch_messages
from actcd.core.mvcc.watch.event import Event, EventType
from actcd.core.mvcc.watch.frames import Frame, fragments, join_events
from actcd.proto import kv_pb2, rpc_pb2
from tests.support.fake_watch_history import put_kv, response_of
from tests.support.values import without_previous

HEADER = b"\x0a\x04\x08\x05\x18\x07"  # cluster_id 5, revision 7
PUT = Event(EventType.PUT, b"k", put_kv(b"k", b"v" * 300, create=3, mod=7, version=2), b"")
DELETE = Event(EventType.DELETE, b"k", put_kv(b"k", b"", create=0, mod=8, version=0), PUT.kv)


def fragmented(header, id_field, events, size_bytes_max):
    return [each.head + b"".join(each.body) for each in fragments(Frame(1, header + id_field, events), size_bytes_max)]


def parse(message: bytes) -> rpc_pb2.WatchResponse:
    response = rpc_pb2.WatchResponse.FromString(message)
    assert (response.header.cluster_id, response.header.revision) == (5, 7)
    return response


@pytest.mark.parametrize("watch_id", [0, 1, 127, 128, 1000, 2**63 - 1, -1, -(2**63)])
def test_watch_id_field(watch_id: int) -> None:
    """Id 0 is omitted, as by every proto3 encoder, so messages equal etcd's byte by byte."""
    expected = rpc_pb2.WatchResponse(watch_id=watch_id).SerializeToString()
    assert watch_messages.watch_id_field(watch_id) == expected


@pytest.mark.parametrize("prev_kv", [False, True])
@pytest.mark.parametrize("event", [PUT, DELETE, without_previous(PUT)])
def test_event_field(event: Event, prev_kv: bool) -> None:
    """Events have the stored bytes unchanged. The previous value is included only on request."""
    expected = kv_pb2.Event(type=event.type.name, kv=kv_pb2.KeyValue.FromString(event.kv))
    if prev_kv and event.prev_kv is not None:
        expected.prev_kv.ParseFromString(event.prev_kv)
    response = rpc_pb2.WatchResponse.FromString(watch_messages.event_field(event, prev_kv=prev_kv))
    assert list(response.events) == [expected]
    assert response.events[0].HasField("prev_kv") == (prev_kv and event.prev_kv is not None)


def test_control_responses() -> None:
    """Each response sets exactly the fields that clients check."""
    id_field = watch_messages.watch_id_field(9)
    created = parse(watch_messages.created(HEADER, id_field))
    assert (created.watch_id, created.created, created.canceled) == (9, True, False)
    refused = parse(watch_messages.refused(HEADER, "no"))
    assert (refused.watch_id, refused.created, refused.canceled, refused.cancel_reason) == (-1, True, True, "no")
    canceled = parse(watch_messages.canceled(HEADER, id_field))
    assert (canceled.watch_id, canceled.created, canceled.canceled) == (9, False, True)
    compacted = parse(watch_messages.compacted(HEADER, id_field, 400))
    assert (compacted.watch_id, compacted.canceled, compacted.compact_revision) == (9, True, 400)
    assert compacted.cancel_reason == ""
    progress = parse(watch_messages.progress(HEADER, id_field))
    assert (progress.watch_id, len(progress.events), progress.created, progress.canceled) == (9, 0, False, False)


def test_fragments_are_small_and_complete() -> None:
    """All pieces except the last are marked as fragments. Each is below the limit, and no event is lost or split."""
    events = [watch_messages.event_field(PUT, prev_kv=False)] * 10
    pieces = list(fragmented(HEADER, b"\x10\x09", events, 800))
    assert [len(piece) < 800 for piece in pieces] == [True] * 5
    responses = [parse(piece) for piece in pieces]
    assert [response.fragment for response in responses] == [True, True, True, True, False]
    assert [len(response.events) for response in responses] == [2] * 5
    assert {response.watch_id for response in responses} == {9}


def test_an_event_above_the_limit_has_its_own_message() -> None:
    """A single event cannot be split, but must still arrive."""
    events = [watch_messages.event_field(PUT, prev_kv=False)] * 3
    responses = [parse(piece) for piece in fragmented(HEADER, b"", events, 10)]
    assert [len(response.events) for response in responses] == [1, 1, 1]
    assert [response.fragment for response in responses] == [True, True, False]


def test_joined_responses_have_the_events_of_one_watcher_and_the_last_header():
    def response(revision, watch_id=0, events_count=1, **fields):
        events = [{"kv": {"key": b"k", "mod_revision": revision}}] * events_count
        head = rpc_pb2.WatchResponse(header={"revision": revision}, watch_id=watch_id, **fields).SerializeToString()
        return Frame(1, head, [rpc_pb2.WatchResponse(events=[event]).SerializeToString() for event in events])

    def joined(size_bytes_max):
        return [response_of(each) for each in join_events(responses, size_bytes_max)]

    responses = [
        response(1, events_count=0, created=True),
        response(2),
        response(3, events_count=2),
        response(3, watch_id=300),
        response(4, watch_id=300),
        response(5, watch_id=300, fragment=True),
        response(5, watch_id=300),
        response(6, watch_id=300, events_count=0),
        response(7, watch_id=300, events_count=0),
    ]
    assert [(each.watch_id, each.header.revision, [e.kv.mod_revision for e in each.events]) for each in joined(99)] == [
        (0, 1, []),
        (0, 3, [2, 3, 3]),
        (300, 4, [3, 4]),
        (300, 5, [5]),
        (300, 5, [5]),
        (300, 6, []),
        (300, 7, []),
    ]
    assert join_events(responses, 20) == responses

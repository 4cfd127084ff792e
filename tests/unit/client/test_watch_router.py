"""Watchers on one shared call: routing, progress and buffers."""

import pytest

from actcd.client.call import CALL_WINDOW_BYTES
from actcd.client.cursor import WatchCursor, Watched
from actcd.client.outcome import WireError
from actcd.client.watch_router import BUFFER_BYTES_MAX, RESUME, Watcher, WatchRouter, orders_progress
from actcd.proto import rpc_pb2 as rpc
from tests.unit.client.responses import response
from tests.unit.client.server_frames import data, greeted, message


class Stream:
    def __init__(self):
        self.connection = greeted()
        self.call = self.connection.start(b"", None, last=False)
        self.router = WatchRouter(self.connection, self.call)
        self.router.trusts_progress = True
        self.connection.take_output()

    def add(self):
        watcher = Watcher(self.router, WatchCursor(Watched(b"a")).request())
        self.router.add(watcher)
        return watcher

    def created(self, watch_id, revision=5):
        watcher = self.add()
        self.receive(response(revision, created=True, watch_id=watch_id))
        watcher.take()
        return watcher

    def receive(self, answer):
        self.connection.receive(data(self.call, message(answer.SerializeToString())))

    def sent(self):
        """Return the kinds of the requests since the last call, and `window` for each extension of the window."""
        frames, self.connection.output = self.connection.output, []
        return [
            rpc.WatchRequest.FromString(each[14:]).WhichOneof("request_union") if each[3] == 0 else "window"
            for each in frames
        ]


def revisions(watcher):
    return [rpc.WatchResponse.FromString(each).header.revision for each in iter(watcher.take, None)]


@pytest.mark.parametrize("ids", [(0, 1), (300, 1 << 40)])
def test_watchers_are_created_one_by_one_with_the_servers_ids(ids):
    stream = Stream()
    watchers = [stream.add(), stream.add()]
    for watch_id in ids:
        assert stream.sent() == ["create_request"]
        stream.receive(response(5, created=True, watch_id=watch_id))
    stream.receive(response(6, 6, watch_id=ids[1]))
    stream.receive(response(7, 7, watch_id=ids[0]))
    assert [revisions(each) for each in watchers] == [[5, 7], [5, 6]]


def test_watchers_are_requested_together_once_the_server_has_kept_an_id():
    """A rejection has no id, and belongs to the oldest request."""
    stream = Stream()
    watchers = [stream.add() for _ in range(4)]
    assert stream.sent() == ["create_request"]
    stream.receive(response(5, created=True, watch_id=1))
    assert stream.sent() == ["create_request"] * 3
    stream.router.check()
    stream.receive(response(6, created=True, canceled=True, watch_id=-1))
    stream.router.check()
    stream.receive(response(8, created=True, watch_id=4))
    stream.receive(response(7, created=True, watch_id=3))
    assert [revisions(each) for each in watchers] == [[5], [6], [7], [8]]


def test_watchers_that_are_removed_early_or_abandoned_are_cancelled():
    stream = Stream()
    abandoned, early = stream.created(1), stream.add()
    abandoned.is_abandoned = True
    stream.router.remove(early)
    stream.sent()
    stream.receive(response(5, created=True, watch_id=2))
    stream.receive(response(6, 6, watch_id=1))
    assert stream.sent() == ["cancel_request"] * 2
    stream.router.check()
    assert stream.call.outcome is not None


def test_an_unconfirmed_watcher_ends_the_call_at_the_second_check():
    stream = Stream()
    watcher = stream.add()
    stream.router.check()
    assert watcher.outcome is None
    stream.router.check()
    assert watcher.outcome.lost


def test_progress_from_before_a_watcher_does_not_advance_it():
    """Its confirmation may overtake the answer, while its older events are still to come."""
    stream = Stream()
    old = stream.created(1)
    stream.router.request_progress()
    new = stream.created(2, revision=9)
    stream.receive(response(9, watch_id=-1))
    assert (revisions(old), revisions(new)) == ([9], [])
    stream.router.trusts_progress = False
    stream.receive(response(10, watch_id=-1))
    assert revisions(old) == []


def test_a_watcher_of_an_idle_store_advances_after_an_unanswered_progress_request():
    """Servers drop progress requests while a watcher is behind."""
    stream = Stream()
    stream.created(1)
    stream.router.request_progress()
    new = stream.created(2, revision=9)
    for expected in ([], [9], []):
        stream.router.request_progress()
        stream.receive(response(9, watch_id=-1))
        assert revisions(new) == expected


@pytest.mark.parametrize(("watch_id", "is_proxy"), [(0, True), (1, False)])
def test_a_proxy_that_ignores_progress_requests_is_recognized(watch_id, is_proxy):
    stream = Stream()
    stream.created(watch_id)
    for _ in range(3):
        stream.router.request_progress()
    assert stream.router.ignores_progress is is_proxy


def test_a_malformed_response_fails_the_connection():
    stream = Stream()
    stream.created(1)
    with pytest.raises(WireError, match="cannot decode"):
        stream.connection.receive(data(stream.call, message(b"\x0a\x7f")))


def test_only_releases_that_order_progress_are_trusted():
    versions = ["3.4.30", "3.4.31", "3.5.1", "3.5.13", "3.7.0-alpha.0", ""]
    assert [each for each in versions if orders_progress(each)] == ["3.4.31", "3.5.13", "3.7.0-alpha.0"]


def test_the_server_waits_only_while_all_watchers_are_behind():
    stream, large = Stream(), response(6, 6, watch_id=1)
    large.events[0].kv.value = bytes(CALL_WINDOW_BYTES // 2)
    slow = stream.created(1)
    stream.sent()
    stream.receive(large)
    assert stream.sent() == []
    stream.created(2)
    assert stream.sent() == ["create_request", "window"]
    for _ in range(4):
        stream.receive(large)
    assert "cancel_request" in stream.sent()
    assert slow.outcome is RESUME
    assert BUFFER_BYTES_MAX <= slow.held_bytes < BUFFER_BYTES_MAX + large.ByteSize()

"""A deletion above all limits of size: watchers get it whole, and it survives a kill."""

import queue
from urllib.request import urlopen

import grpc
import pytest

from actcd.proto import rpc_pb2, rpc_pb2_grpc
from tests.e2e.client import connect
from tests.e2e.harness import USES_THREADS, Server, actcd, running, wait_for
from tools.bench.load import fill_at_random

NO_VIEWS = b"\nactcd_store_views %d\n" % USES_THREADS
"""With threads, the published view is pinned."""

pytestmark = pytest.mark.e2e

KEYS_COUNT = 70_000
RANGE = {"key": b"k/", "range_end": b"k0"}
TIMEOUT_S = 120


def watch(channel, **fields):
    """Create a watcher of the range, and return its responses after the first."""
    requests = queue.Queue()
    requests.put(rpc_pb2.WatchRequest(create_request={**RANGE, "prev_kv": True, **fields}))
    responses = rpc_pb2_grpc.WatchStub(channel).Watch(iter(requests.get, None), timeout=TIMEOUT_S)
    assert next(responses).created
    requests.put(None)
    return responses


def next_events(responses):
    """Return the events of the next message, or of all of its fragments."""
    events = []
    for response in responses:
        events += response.events
        if not response.fragment:
            break
    return [(event.type, event.kv.key, event.kv.mod_revision, event.prev_kv) for event in events]


def metrics(server):
    with urlopen(f"http://{server.endpoint}/metrics", timeout=TIMEOUT_S) as page:
        return page.read()


@pytest.mark.extended
def test_a_large_deletion_reaches_watchers_and_survives_a_kill(tmp_path):
    """The first watchers get its events from memory, and the last from the history."""
    options = [("grpc.max_receive_message_length", -1)]
    with running(Server(actcd(), tmp_path / "server")) as server:
        fill_at_random(server.endpoint, b"k/", KEYS_COUNT)
        with grpc.insecure_channel(server.endpoint, options) as channel:
            kv = rpc_pb2_grpc.KVStub(channel)
            before = kv.Range(rpc_pb2.RangeRequest(**RANGE), timeout=TIMEOUT_S).kvs
            watchers = [watch(channel), watch(channel, fragment=True)]
            deleted = kv.DeleteRange(rpc_pb2.DeleteRangeRequest(**RANGE, prev_kv=True), timeout=TIMEOUT_S)
            kv.Put(rpc_pb2.PutRequest(key=b"k/later"), timeout=TIMEOUT_S)
            assert (deleted.deleted, deleted.prev_kvs == before) == (KEYS_COUNT, True)
            expected = [(1, each.key, deleted.header.revision, each) for each in before]
            for responses in watchers:
                assert next_events(responses) == expected
                assert [key for _, key, _, _ in next_events(responses)] == [b"k/later"]
            wait_for(lambda: NO_VIEWS in metrics(server), 10.0, "no view is open")
        server.kill()
        server.start()
        with connect(server.endpoint) as client, grpc.insecure_channel(server.endpoint, options) as channel:
            assert client.kv.Range(rpc_pb2.RangeRequest(**RANGE), timeout=TIMEOUT_S).count == 1
            assert next_events(watch(channel, start_revision=deleted.header.revision)) == expected
            wait_for(lambda: NO_VIEWS in metrics(server), 10.0, "no view is open")

"""A cache that a watch keeps up to date: it must recover from any interruption of its connection."""

import threading
import time
from contextlib import closing
from queue import SimpleQueue

import grpc

from actcd.proto import rpc_pb2, rpc_pb2_grpc


class Prices:
    """Your program: a copy of all keys below /prices/, as of *revision*."""

    def __init__(self, etcd):
        self.by_key = {}
        self.revision = 0
        self._changed = threading.Condition()
        self._channel = grpc.insecure_channel(etcd.endpoint)
        self._is_closed = False
        self._thread = threading.Thread(target=self._follow)
        self._thread.start()

    def at(self, revision):
        """Return the prices when they are at least as new as *revision*."""
        with self._changed:
            assert self._changed.wait_for(lambda: self.revision >= revision, timeout=20)
            return dict(self.by_key)

    def close(self):
        self._is_closed = True
        self._channel.close()
        self._thread.join()

    def _follow(self):
        while not self._is_closed:
            try:
                self._load()
                self._listen()
            except grpc.RpcError, ValueError:  # the connection failed, or the channel is closed
                time.sleep(0.02)

    def _load(self):
        """Read all keys.  A watch does not report keys that were deleted in between if that history is compacted."""
        found = rpc_pb2_grpc.KVStub(self._channel).Range(rpc_pb2.RangeRequest(key=b"/prices/", range_end=b"/prices0"))
        self._update(found.header.revision, {kv.key.decode(): kv.value.decode() for kv in found.kvs})

    def _listen(self):
        """Watch from the next revision on, until the watch ends."""
        asked = SimpleQueue()
        create = rpc_pb2.WatchCreateRequest(key=b"/prices/", range_end=b"/prices0", start_revision=self.revision + 1)
        asked.put(rpc_pb2.WatchRequest(create_request=create))
        try:
            for answer in rpc_pb2_grpc.WatchStub(self._channel).Watch(iter(asked.get, None)):
                if answer.canceled:  # the history after this revision is compacted
                    return
                by_key = dict(self.by_key)
                for event in answer.events:
                    if event.type == event.DELETE:
                        by_key.pop(event.kv.key.decode(), None)
                    else:
                        by_key[event.kv.key.decode()] = event.kv.value.decode()
                if answer.events:  # whole revisions; answer.header has the member's own, which may be ahead of them
                    self._update(answer.events[-1].kv.mod_revision, by_key)
        finally:
            asked.put(None)

    def _update(self, revision, by_key):
        with self._changed:
            self.revision, self.by_key = revision, by_key
            self._changed.notify_all()


def test_it_follows(etcd):
    etcd.put({"/prices/tea": "3", "/prices/milk": "1"})
    with closing(Prices(etcd)) as prices:
        assert prices.at(etcd.revision) == {"/prices/tea": "3", "/prices/milk": "1"}
        etcd.put({"/prices/tea": "4"})
        assert prices.at(etcd.revision) == {"/prices/tea": "4", "/prices/milk": "1"}


def test_it_comes_back_after_a_restart(etcd):
    with closing(Prices(etcd)) as prices:
        etcd.restart()
        etcd.put({"/prices/tea": "3"})
        assert prices.at(etcd.revision) == {"/prices/tea": "3"}


def test_it_forgets_what_was_deleted_while_its_member_was_down(etcd_cluster):
    """The history of the deletion is compacted, so no watch reports it."""
    own = etcd_cluster.nodes[0]
    own.put({"/prices/tea": "3", "/prices/milk": "1"})
    with closing(Prices(own)) as prices:
        assert len(prices.at(own.revision)) == 2
        with own.kill(), grpc.insecure_channel(etcd_cluster.leader.endpoint) as channel:
            rpc_pb2_grpc.KVStub(channel).DeleteRange(rpc_pb2.DeleteRangeRequest(key=b"/prices/tea"))
            etcd_cluster.leader.put({"/prices/milk": "2"})
            revision = etcd_cluster.leader.compact_now()
        assert prices.at(revision) == {"/prices/milk": "2"}

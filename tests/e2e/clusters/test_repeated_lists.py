"""No cache gives a stale answer: a follower's lists equal a model, while keys change and a snapshot is installed."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from random import Random

import grpc
import pytest

from actcd.proto.rpc_pb2 import CompactionRequest, Compare, RangeRequest, TxnRequest
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.cluster import BEHIND_ENTRIES, cluster_of, lengthen_log
from tests.e2e.harness import wait_for
from tests.support.naive_history import NaiveHistory
from tests.support.samples import sampled

pytestmark = [pytest.mark.e2e, pytest.mark.long]

KEYS = [b"k%02d" % number for number in range(40)]


def write(client, model, random, count):
    """Send *count* transactions, and compact at times. Each takes effect once, although an election may repeat it."""
    for _ in range(count):
        first = random.randrange(len(KEYS) - 5)
        operations = [
            {"request_put": {"key": b"turn"}},
            {"request_delete_range": {"key": KEYS[first], "range_end": KEYS[first + 3]}},
            *[
                {"request_put": {"key": key, "value": key}}
                for key in random.sample(KEYS[:first] + KEYS[first + 3 :], 8)
            ],
        ]
        is_next = Compare(key=b"turn", target=Compare.VERSION, version=model.revision - 1)
        request = TxnRequest(compare=[is_next], success=operations)
        wait_for(lambda sent=request: client.kv.Txn.future(sent, CALL_TIMEOUT_S).exception() is None, 60, "a write")
        model.txn(request)
        if model.revision % 15 == 0:
            with suppress(grpc.RpcError):
                client.kv.Compact(CompactionRequest(revision=model.revision - 5), CALL_TIMEOUT_S)


def list_until(member, is_over, answers, random):
    """Collect each distinct answer with the request for its revision."""
    newest = 0
    with connect(member.endpoint) as client:
        while not is_over.is_set():
            revision = random.choice([0, max(newest - random.randrange(6), 0)])
            request = RangeRequest(key=b"k", range_end=b"l", keys_only=True, serializable=True, revision=revision)
            call = client.kv.Range.future(request, CALL_TIMEOUT_S)
            if call.exception() is not None:
                assert "compacted" in call.details()
                newest = 0
                continue
            newest = call.result().header.revision
            answers.add((revision or newest, b"".join(kv.SerializeToString() for kv in call.result().kvs)))


@pytest.mark.parametrize("dispatcher", sampled(["loop", "threads"], "threads"))
def test_repeated_lists_of_keys_equal_the_model(tmp_path, dispatcher):
    settings = {"dispatcher": dispatcher, "snapshot-count": 100, "snapshot-catchup-entries": 50}
    model, random, answers, is_over = NaiveHistory(), Random(1), set(), threading.Event()

    def write_and_list(count):
        for _ in range(count):
            write(client, model, random, 2)
            wait_for(lambda: model.revision in dict(answers.copy()) or listers[0].done(), 60, "the follower lists it")

    with cluster_of(3, tmp_path, settings) as cluster, ThreadPoolExecutor() as pool:
        leader, follower = cluster.leader(), cluster.followers()[0]
        listers = [pool.submit(list_until, follower, is_over, answers, Random(seed)) for seed in range(2)]
        try:
            with connect(leader.endpoint) as client:
                write_and_list(15)
                cluster.isolate(follower)
                write(client, model, random, 3)
                lengthen_log(leader, BEHIND_ENTRIES)
                cluster.heal()
                write_and_list(15)
        finally:
            is_over.set()
        for lister in listers:
            lister.result()
        assert "received a snapshot" in follower.log_path.read_text()
    for revision, found in answers:
        expected = model.range(RangeRequest(key=b"k", range_end=b"l", keys_only=True, revision=revision))
        assert found == b"".join(kv.SerializeToString() for kv in expected.kvs), revision

"""A member opens LevelDB again while it serves, and has no object of it after its stop."""

import gc
from concurrent.futures import ThreadPoolExecutor
from threading import Event

import pytest

from actcd import Node
from actcd.proto import rpc_pb2 as pb
from actcd.storage import plyvel
from tests.e2e.client import connect
from tests.e2e.harness import wait_for

pytestmark = pytest.mark.e2e

KEYS_COUNT = 3000


def databases():
    """Each batch and iterator of LevelDB keeps its database."""
    gc.collect()
    return {each for each in gc.get_objects() if type(each) is plyvel.DB}


def put_all(stubs):
    for first in range(0, KEYS_COUNT, 100):
        puts = [{"request_put": {"key": b"k%05d" % number, "value": b"v"}} for number in range(first, first + 100)]
        revision = stubs.kv.Txn(pb.TxnRequest(success=puts), timeout=60).header.revision
    return revision


@pytest.mark.parametrize("dispatcher", ["loop", pytest.param("threads", marks=pytest.mark.extended)])
def test_no_call_fails_during_renewals(dispatcher, monkeypatch):
    monkeypatch.setattr("actcd.storage.leveldb_rows.BOOKKEEPING_BYTES_MAX", -(1 << 30))
    ends, manifests, others = Event(), set(), databases()
    with Node(settings={"dispatcher": dispatcher}) as node, connect(node.endpoint) as stubs:
        wait_for(lambda: databases() - others, 60, "the census finds its LevelDB")
        old = pb.RangeRequest(key=b"k", range_end=b"l", revision=put_all(stubs))
        expected = list(stubs.kv.Range(old).kvs)
        checks = [
            lambda: put_all(stubs),
            lambda: list(stubs.kv.Range(old).kvs) == expected,
            lambda: [kv for each in stubs.kv.RangeStream(old) for kv in each.range_response.kvs] == expected,
            lambda: len(stubs.kv.Range(pb.RangeRequest(key=b"k", range_end=b"l")).kvs) == KEYS_COUNT,
            lambda: stubs.maintenance.HashKV(pb.HashKVRequest(revision=old.revision)).hash,
        ]

        def repeat(check):
            while not ends.wait(0.02):
                assert check()

        def has_renewed():
            manifests.add((node.data_dir / "member/db/CURRENT").read_text())
            return len(manifests) > 4

        with ThreadPoolExecutor(len(checks)) as pool:
            results = pool.map(repeat, checks)
            try:
                wait_for(has_renewed, 120, "LevelDB was opened four more times")
            finally:
                ends.set()
            list(results)
        actors = [each for each in gc.get_objects() if type(each).__name__ in {"ApplyActor", "ServeActor"}]
    assert actors, "they stay, as in a program that refers to them"
    assert databases() == others

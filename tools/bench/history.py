"""Reads of a store with a long history: a watcher that catches up, a hash, a snapshot, and a range after compaction."""

import time
from collections.abc import Callable, Mapping
from statistics import median
from typing import Final

from actcd.proto import rpc_pb2
from tests.e2e.client import Stubs, connect
from tests.e2e.harness import Server, running
from tools.bench import load
from tools.bench.rows import PUT, RANGE_KEYS_COUNT, Bench, Row

KEYS_COUNT: Final = 500_000
"""Each is written twice, in random order."""
PREFIX: Final = b"history/"
PREFIX_END: Final = b"history0"
TIMEOUT_S: Final = 300.0
OBJECTS_COUNT: Final = 100_000
OBJECT: Final = bytes(range(256)) * 12
"""As large as a small pod of Kubernetes."""
SNAPSHOTS_COUNT: Final = 3

CHANGES: Final = f"{2 * KEYS_COUNT:,} changes"
UNITS: Final[Mapping[str, str]] = {
    f"watch that catches up with {CHANGES}": "s",
    f"hash of {CHANGES}": "s",
    f"snapshot of {CHANGES}": "s",
    f"compaction of {CHANGES}": "s",
    f"range of {RANGE_KEYS_COUNT} of {KEYS_COUNT:,} keys after that, 1 client": "/s",
    f"hash of {KEYS_COUNT:,} compacted keys": "s",
    f"snapshot of {KEYS_COUNT:,} compacted keys": "s",
    f"hash of {KEYS_COUNT:,} compacted keys that have all changed since": "s",
    f"snapshot of {OBJECTS_COUNT:,} values of 3 KiB": "s",
}


def row() -> Row:
    return Row("history", UNITS, _measure)


def _measure(bench: Bench) -> Mapping[str, float]:
    server = Server(bench.server.program, bench.directory / "history")
    with running(server), connect(server.endpoint) as client:
        for _ in range(2):
            load.fill_at_random(server.endpoint, PREFIX, KEYS_COUNT)
        compaction = rpc_pb2.CompactionRequest(revision=load.revision(server.endpoint), physical=True)
        last_keys = rpc_pb2.RangeRequest(key=load.key(PREFIX, KEYS_COUNT - RANGE_KEYS_COUNT), range_end=PREFIX_END)
        figures = [
            _timed(lambda: _catch_up(client)),
            _hash_s(client),
            _snapshot_s(client),
            _timed(lambda: client.kv.Compact(compaction, timeout=TIMEOUT_S)),
            Bench(server, bench.seconds, bench.directory).drive("KV/Range", last_keys, 1).requests_per_s,
        ]
        client.kv.Put(PUT, timeout=TIMEOUT_S)  # the hash at the compact revision is cached
        figures += [_hash_s(client), _snapshot_s(client)]
        load.fill_at_random(server.endpoint, PREFIX, KEYS_COUNT)
        figures.append(_hash_s(client))
    server = Server(bench.server.program, bench.directory / "objects")
    with running(server), connect(server.endpoint) as client:
        load.fill_at_random(server.endpoint, PREFIX, OBJECTS_COUNT, OBJECT)
        figures.append(_snapshot_s(client))
    return dict(zip(UNITS, figures, strict=True))


def _hash_s(client: Stubs) -> float:
    return _timed(lambda: client.maintenance.HashKV(rpc_pb2.HashKVRequest(), timeout=TIMEOUT_S))


def _snapshot_s(client: Stubs) -> float:
    def receive() -> int:
        return sum(1 for _ in client.maintenance.Snapshot(rpc_pb2.SnapshotRequest(), timeout=TIMEOUT_S))

    return median(_timed(receive) for _ in range(SNAPSHOTS_COUNT))


def _catch_up(client: Stubs) -> None:
    create = rpc_pb2.WatchCreateRequest(key=PREFIX, range_end=PREFIX_END, start_revision=1)
    responses = client.watch.Watch(iter([rpc_pb2.WatchRequest(create_request=create)]), timeout=TIMEOUT_S)
    events_count = 0
    while events_count < 2 * KEYS_COUNT:
        events_count += len(next(responses).events)
    responses.cancel()


def _timed(work: Callable[[], object]) -> float:
    began_s = time.monotonic()
    work()
    return time.monotonic() - began_s

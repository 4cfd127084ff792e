"""Reads that etcd answers from its index in memory: counts at old revisions, and lists without values.

The row also has the figures of pod_lists.py.
"""

import os
import time
from collections.abc import Mapping
from statistics import median
from typing import Final

from actcd.proto import rpc_pb2 as pb
from tests.e2e.client import Stubs, connect
from tests.e2e.harness import Server, running
from tools.bench import load, pod_lists
from tools.bench.rows import Bench, Row

KEYS_COUNTS: Final = (10_000, 100_000)
LARGE_COUNT: Final = 2000
LARGE_BYTES: Final = 50_000
REPEATS_COUNT: Final = 5
TIMEOUT_S: Final = 120.0

COUNT: Final = "count of {:,} keys, each at another revision of their creation"
FIRST_LIST: Final = f"keys_only of {LARGE_COUNT:,} values of 50 kB, for the first time"
CHANGED_LIST: Final = f"keys_only of {LARGE_COUNT:,} values of 50 kB, after half were overwritten"
NEXT_LIST: Final = f"keys_only of {LARGE_COUNT:,} values of 50 kB, repeated"


def row() -> Row:
    names = [*map(COUNT.format, KEYS_COUNTS), FIRST_LIST, CHANGED_LIST, NEXT_LIST, *pod_lists.NAMES]
    return Row("counts and lists of keys", dict.fromkeys(names, "ms"), _measure)


def _measure(bench: Bench) -> Mapping[str, float]:
    server = Server(bench.server.program, bench.directory / "lists")
    with running(server), connect(server.endpoint) as client:
        figures = {COUNT.format(count): _old_count_ms(server, client, count) for count in KEYS_COUNTS}
        figures |= _lists_ms(client)
    return figures | pod_lists.measure_ms(bench)


def _old_count_ms(server: Server, client: Stubs, keys_count: int) -> float:
    """Create the keys, and count them at revisions that are spread over their creation."""
    prefix = b"count-%d/" % keys_count
    before = load.revision(server.endpoint)
    load.fill_at_random(server.endpoint, prefix, keys_count)
    txns_count = keys_count // load.PUTS_PER_TXN
    times_ms = []
    for done_count in range(1, txns_count, txns_count // REPEATS_COUNT):
        keys_min = (done_count - 1) * load.PUTS_PER_TXN  # the last transaction is shorter, and may overtake others
        times_ms.append(_read_ms(client, prefix, keys_min, count_only=True, revision=before + done_count))
    return median(times_ms)


def _lists_ms(client: Stubs) -> dict[str, float]:
    prefix = b"large/"
    keys = [load.key(prefix, number) for number in range(LARGE_COUNT)]
    _write_large(client, keys)
    first_ms = _read_ms(client, prefix, LARGE_COUNT, keys_only=True)
    changed_ms = []
    next_ms = []
    for _ in range(REPEATS_COUNT):
        _write_large(client, keys[::2])
        changed_ms.append(_read_ms(client, prefix, LARGE_COUNT, keys_only=True))
        next_ms.append(_read_ms(client, prefix, LARGE_COUNT, keys_only=True))
    return {FIRST_LIST: first_ms, CHANGED_LIST: median(changed_ms), NEXT_LIST: median(next_ms)}


def _write_large(client: Stubs, keys: list[bytes]) -> None:
    value = os.urandom(LARGE_BYTES)
    for key in keys:
        client.kv.Put(pb.PutRequest(key=key, value=value), timeout=TIMEOUT_S)


def _read_ms(
    client: Stubs,
    prefix: bytes,
    keys_min: int,
    *,
    count_only: bool = False,
    keys_only: bool = False,
    revision: int = 0,
) -> float:
    end = prefix.removesuffix(b"/") + b"0"
    request = pb.RangeRequest(key=prefix, range_end=end, count_only=count_only, keys_only=keys_only, revision=revision)
    began_s = time.monotonic()
    found_count = client.kv.Range(request, timeout=TIMEOUT_S).count
    took_s = time.monotonic() - began_s
    if found_count < keys_min:
        raise SystemExit(f"{prefix!r} has {found_count} of at least {keys_min} keys")
    return took_s * 1000

"""The longest put in a cluster of three during a compaction, a defragmentation, and the addition of a member."""

import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from typing import Any, Final

from actcd.proto import rpc_pb2
from tests.e2e.client import Stubs, connect
from tests.e2e.cluster import Cluster
from tools.bench import load
from tools.bench.members import MEMBERS_COUNT, SETTINGS
from tools.bench.rows import PUT, Bench, Row

KEYS_COUNT: Final = 500_000
WRITES_PER_KEY: Final = 3
"""So that the compaction removes a million versions."""
PUTS_PER_S: Final = 1000
IDLE_S: Final = 5.0
TIMEOUT_S: Final = 600.0

WORKS: Final = (
    "with nothing beside",
    f"while {KEYS_COUNT * (WRITES_PER_KEY - 1):,} revisions are compacted",
    "while the leader is defragmented",
    f"while a new member gets a snapshot of {KEYS_COUNT:,} keys",
)
UNITS: Final[Mapping[str, str]] = {f"3 members, longest of {PUTS_PER_S:,} puts/s {work}": "ms" for work in WORKS}


def row() -> Row:
    return Row("upkeep", UNITS, _measure)


def _measure(bench: Bench) -> Mapping[str, float]:
    program = bench.server.program
    cluster = Cluster(bench.directory / "upkeep", programs=[program] * MEMBERS_COUNT, settings=SETTINGS, proxied=False)
    with closing(cluster):
        cluster.found(MEMBERS_COUNT)
        leader = cluster.leader()
        for _ in range(WRITES_PER_KEY):
            load.fill_at_random(leader.endpoint, b"upkeep/", KEYS_COUNT)
        compaction = rpc_pb2.CompactionRequest(revision=load.revision(leader.endpoint), physical=True)
        with connect(leader.endpoint) as client:
            works: list[Callable[[], object]] = [
                lambda: time.sleep(IDLE_S),
                lambda: client.kv.Compact(compaction, timeout=TIMEOUT_S),
                lambda: client.maintenance.Defragment(rpc_pb2.DefragmentRequest(), timeout=TIMEOUT_S),
                lambda: cluster.join(program=program).wait_until_ready(TIMEOUT_S),
            ]
            figures = [_longest_put_ms(client, work) for work in works]
        if cluster.leader() is not leader:
            raise SystemExit("upkeep: the leader has changed")
    return dict(zip(UNITS, figures, strict=True))


def _longest_put_ms(client: Stubs, work: Callable[[], object]) -> float:
    """Send puts at a fixed rate during *work*, without waiting for responses. Raises RpcError if one fails."""
    took_s: list[float] = []
    failed: list[Any] = []

    def note(sent_s: float, call: Any) -> None:
        if call.exception() is not None:
            failed.append(call.exception())
        took_s.append(time.monotonic() - sent_s)

    with ThreadPoolExecutor(1) as pool:
        working, began_s, sent_count = pool.submit(work), time.monotonic(), 0
        while not working.done():
            noting = partial(note, time.monotonic())
            client.kv.Put.future(PUT, timeout=load.CALL_TIMEOUT_S).add_done_callback(noting)
            sent_count += 1
            time.sleep(max(0.0, began_s + sent_count / PUTS_PER_S - time.monotonic()))
        working.result()
    while len(took_s) < sent_count:
        time.sleep(1 / PUTS_PER_S)
    if failed:
        raise failed[0]
    return max(took_s) * 1000

"""The longest put in a cluster of three during a compaction, a defragmentation, and the addition of a member."""

import asyncio
import gc
import time
from collections.abc import Callable, Mapping
from contextlib import closing
from typing import Final

from actcd import AsyncClient
from actcd.proto import rpc_pb2
from tests.e2e.client import connect
from tests.e2e.cluster import Cluster
from tools.bench import load
from tools.bench.members import MEMBERS_COUNT, SETTINGS
from tools.bench.rows import PUT, Bench, Row

KEYS_COUNT: Final = 500_000
OVERWRITES_COUNT: Final = 2
"""For each key, so that the compaction removes a million versions."""
PUTS_PER_S: Final = 1000
IDLE_S: Final = 5.0
TIMEOUT_S: Final = 600.0

WORKS: Final = (
    "with nothing beside",
    f"while {KEYS_COUNT * OVERWRITES_COUNT:,} revisions are compacted",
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
        with connect(leader.endpoint) as client:
            # A cluster in use has been compacted before, which makes the hash of the next compaction more expensive.
            client.kv.Compact(_write(leader.endpoint, 1), timeout=TIMEOUT_S)
            compaction = _write(leader.endpoint, OVERWRITES_COUNT)
            works: list[Callable[[], object]] = [
                lambda: time.sleep(IDLE_S),
                lambda: client.kv.Compact(compaction, timeout=TIMEOUT_S),
                lambda: client.maintenance.Defragment(rpc_pb2.DefragmentRequest(), timeout=TIMEOUT_S),
                lambda: cluster.join(program=program).wait_until_ready(TIMEOUT_S),
            ]
            figures = [_longest_put_ms(leader.endpoint, work) for work in works]
        if cluster.leader() is not leader:
            raise SystemExit("upkeep: the leader has changed")
    return dict(zip(UNITS, figures, strict=True))


def _write(endpoint: str, times_count: int) -> rpc_pb2.CompactionRequest:
    """Put each key *times_count* times, and return the request that compacts these revisions."""
    for _ in range(times_count):
        load.fill_at_random(endpoint, b"upkeep/", KEYS_COUNT)
    return rpc_pb2.CompactionRequest(revision=load.revision(endpoint), physical=True)


def _longest_put_ms(endpoint: str, work: Callable[[], object]) -> float:
    gc.disable()  # a full collection stops this client for 60 ms, which would count against the server
    try:
        return max(asyncio.run(_put_times_s(endpoint, work))) * 1000
    finally:
        gc.enable()


async def _put_times_s(endpoint: str, work: Callable[[], object]) -> list[float]:
    """Send puts at a fixed rate during *work*, without waiting for responses, and return their durations.

    grpcio's client would need most of a processor for this, and report its own backlog when it gets less.
    """
    took_s: list[float] = []

    async def put(due_s: float) -> None:
        await client.put(PUT.key, PUT.value)
        took_s.append(time.monotonic() - due_s)

    async with AsyncClient(endpoint, timeout=load.CALL_TIMEOUT_S) as client, asyncio.TaskGroup() as tasks:
        await client.put(PUT.key, PUT.value)  # connects
        working, due_s = tasks.create_task(asyncio.to_thread(work)), time.monotonic()
        while not working.done():
            tasks.create_task(put(due_s))
            due_s += 1 / PUTS_PER_S
            if due_s > time.monotonic():
                await asyncio.sleep(due_s - time.monotonic())
    return took_s

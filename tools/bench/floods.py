"""The latency of one client while another floods the server: one put every 20 ms during each flood.

The flood runs in its own process, so that the two clients do not share an interpreter.
"""

import multiprocessing
import statistics
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Final

import grpc

from tests.e2e import floods
from tests.e2e.client import connect
from tools.bench import load
from tools.bench.rows import PUT, Bench, Row

PAUSE_S: Final = 0.02
START_S: Final = 0.5
"""Time for the flood to begin, before puts are measured."""


def rows() -> Iterator[Row]:
    """A row for each flood, and one without."""
    yield _beside("")
    for name in floods.FLOODS:
        yield _beside(name)


def _beside(flood: str) -> Row:
    name = f"put beside {flood or 'nothing'}"
    median, tail = f"{name}, median", f"{name}, 99 %"

    def measure(bench: Bench) -> Mapping[str, float]:
        latencies_ms = _put_beside(bench, flood)
        return {
            median: statistics.median(latencies_ms),
            tail: latencies_ms[int(len(latencies_ms) * 0.99)],
        }

    return Row(name, {median: "ms", tail: "ms"}, measure)


def _put_beside(bench: Bench, flood: str) -> list[float]:
    seconds = bench.seconds + START_S
    arguments = (bench.server.client_port, flood, seconds)
    sender = multiprocessing.get_context("spawn").Process(target=floods.send, args=arguments)
    latencies_ms: list[float] = []
    with connect(bench.server.endpoint) as client:
        client.kv.Put(PUT, timeout=load.CALL_TIMEOUT_S)
        if flood:
            sender.start()
        end_s = time.monotonic() + seconds
        from_s = time.monotonic() + START_S
        while (began_s := time.monotonic()) < end_s or not latencies_ms:
            took_s = seconds  # of one that is refused
            with suppress(grpc.RpcError):
                client.kv.Put(PUT, timeout=load.CALL_TIMEOUT_S)
                took_s = time.monotonic() - began_s
            if began_s >= from_s:
                latencies_ms.append(took_s * 1000)
            time.sleep(PAUSE_S)
    if flood:
        sender.join()
    return sorted(latencies_ms)

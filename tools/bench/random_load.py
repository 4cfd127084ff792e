"""How long a member stops answering: during loads in random order, as most programs write, and large requests."""

import threading
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Final
from urllib.request import urlopen

from actcd.proto import rpc_pb2
from tests.e2e.client import connect
from tests.e2e.cluster import Cluster
from tests.e2e.harness import Server, running
from tools.bench import load
from tools.bench.members import MEMBERS_COUNT
from tools.bench.members import SETTINGS as MEMBERS_SETTINGS
from tools.bench.rows import Bench, Row

KEYS_COUNT: Final = 1_000_000
QUOTA: Final[Mapping[str, object]] = {"quota-backend-bytes": 16_000_000_000}
LARGE_KEYS_COUNT: Final = 200_000
PROBE_EVERY_S: Final = 0.02
PROBE_TIMEOUT_S: Final = 30.0


def rows(keys_count: int = KEYS_COUNT) -> Sequence[Row]:
    """Loads of one member and of three, and large requests."""
    return (_one_member(keys_count), _three_members(keys_count), _large_requests())


def _names(members: str, keys_count: int) -> tuple[str, str]:
    name = f"{members}load of {keys_count:,} keys in random order"
    return name, f"{name}: longest /livez"


def _one_member(keys_count: int) -> Row:
    rate, silence = _names("", keys_count)

    def measure(bench: Bench) -> Mapping[str, float]:
        server = Server(bench.server.program, bench.directory / "random", QUOTA)
        try:
            server.start()
            found = _measure(server.endpoint, keys_count)
        finally:
            server.close()
        return dict(zip((rate, silence), found, strict=True))

    return Row("random load", {rate: "/s", silence: "ms"}, measure)


def _three_members(keys_count: int) -> Row:
    rate, silence = _names("3 members, ", keys_count)

    def measure(bench: Bench) -> Mapping[str, float]:
        programs = [bench.server.program] * MEMBERS_COUNT
        settings = {**MEMBERS_SETTINGS, **QUOTA}
        cluster = Cluster(bench.directory / "random-members", programs=programs, settings=settings, proxied=False)
        try:
            cluster.found(MEMBERS_COUNT)
            leader = cluster.leader()
            found = _measure(leader.endpoint, keys_count)
            if cluster.leader() is not leader:
                raise SystemExit(f"{rate}: the leader has changed")
        finally:
            cluster.close()
        return dict(zip((rate, silence), found, strict=True))

    return Row("random load of three members", {rate: "/s", silence: "ms"}, measure)


def _large_requests() -> Row:
    kinds = ("sorted range", "deletion", "watch that catches up with the deletion")
    names = [f"{kind} of {LARGE_KEYS_COUNT:,} keys: longest /livez" for kind in kinds]
    sort = rpc_pb2.RangeRequest(key=b"large/", range_end=b"large0", sort_target="MOD", sort_order="DESCEND", limit=5)
    delete = rpc_pb2.DeleteRangeRequest(key=sort.key, range_end=sort.range_end)

    def measure(bench: Bench) -> Mapping[str, float]:
        server = Server(bench.server.program, bench.directory / "large")
        with running(server), connect(server.endpoint) as client:
            watch = rpc_pb2.WatchCreateRequest(key=sort.key, range_end=sort.range_end, prev_kv=True, fragment=True)

            def delete_and_write() -> None:
                watch.start_revision = client.kv.DeleteRange(delete, timeout=PROBE_TIMEOUT_S).header.revision
                time.sleep(1)  # the server may still be writing or freeing memory

            def catch_up() -> None:
                responses = client.watch.Watch(iter([rpc_pb2.WatchRequest(create_request=watch)]), timeout=120)
                events_count = 0
                while events_count < LARGE_KEYS_COUNT:
                    events_count += len(next(responses).events)
                responses.cancel()

            load.fill_at_random(server.endpoint, sort.key, LARGE_KEYS_COUNT)
            works = (lambda: client.kv.Range(sort, timeout=PROBE_TIMEOUT_S), delete_and_write, catch_up)
            return {name: _longest_livez_ms(server.endpoint, work) for name, work in zip(names, works, strict=True)}

    return Row("large requests", dict.fromkeys(names, "ms"), measure)


def _measure(endpoint: str, keys_count: int) -> tuple[float, float]:
    """Load the keys; return the rate, and the highest latency of /livez during the load in milliseconds."""
    took_s: list[float] = []
    longest_ms = _longest_livez_ms(
        endpoint, lambda: took_s.append(load.fill_at_random(endpoint, b"random/", keys_count))
    )
    return keys_count / took_s[0], longest_ms


def _longest_livez_ms(endpoint: str, work: Callable[[], object]) -> float:
    longest_s = 0.0
    over = threading.Event()

    def probe() -> None:
        nonlocal longest_s
        while not over.wait(PROBE_EVERY_S):
            began_s = time.monotonic()
            with urlopen(f"http://{endpoint}/livez", timeout=PROBE_TIMEOUT_S) as page:
                page.read()
            longest_s = max(longest_s, time.monotonic() - began_s)

    prober = threading.Thread(target=probe)
    prober.start()
    try:
        work()
    finally:
        over.set()
        prober.join()
    return longest_s * 1000

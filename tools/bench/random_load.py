"""Loads in random order, as most programs write, and how long a member stops answering during one."""

import threading
import time
from collections.abc import Mapping, Sequence
from typing import Final
from urllib.request import urlopen

from tests.e2e.cluster import Cluster
from tests.e2e.harness import Server
from tools.bench import load
from tools.bench.members import MEMBERS_COUNT
from tools.bench.members import SETTINGS as MEMBERS_SETTINGS
from tools.bench.rows import Bench, Row

KEYS_COUNT: Final = 1_000_000
QUOTA: Final[Mapping[str, object]] = {"quota-backend-bytes": 16_000_000_000}
PROBE_EVERY_S: Final = 0.02
PROBE_TIMEOUT_S: Final = 30.0


def rows(keys_count: int = KEYS_COUNT) -> Sequence[Row]:
    """One member, and three."""
    return (_one_member(keys_count), _three_members(keys_count))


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


def _measure(endpoint: str, keys_count: int) -> tuple[float, float]:
    """Load the keys; return the rate, and the highest latency of /livez during the load in milliseconds."""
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
        took_s = load.fill_at_random(endpoint, b"random/", keys_count)
    finally:
        over.set()
        prober.join()
    return keys_count / took_s, longest_s * 1000

"""The processor time of members without clients: a single one, and the leader and a follower of three."""

import statistics
import time
from collections.abc import Mapping
from contextlib import closing
from typing import Final

from tests.e2e.cluster import Cluster
from tools.bench.members import MEMBERS_COUNT, SETTINGS
from tools.bench.processor_time import processor_s
from tools.bench.rows import Bench, Row

SETTLING_S: Final = 3.0
"""The work of a start ends within this time."""
IDLE_S: Final = 10.0
"""Long enough for periodic work, such as the probes of peers and the checks of their versions."""

UNITS: Final[Mapping[str, str]] = {
    f"idle, processor time per second of {whom}": "ms"
    for whom in ("a single member", "the leader of three", "a follower of three")
}


def row() -> Row:
    return Row("idle", UNITS, _measure)


def _measure(bench: Bench) -> Mapping[str, float]:
    with closing(_cluster(bench, 1)) as single, closing(_cluster(bench, MEMBERS_COUNT)) as three:
        single.found(1)
        three.found(MEMBERS_COUNT)
        leader = three.leader()
        pids = [member.pid for member in (*single.members, leader, *three.followers())]
        time.sleep(SETTLING_S)
        before_s = [processor_s(pid) for pid in pids]
        time.sleep(IDLE_S)
        used_ms = [(processor_s(pid) - began_s) / IDLE_S * 1000 for pid, began_s in zip(pids, before_s, strict=True)]
        if three.leader() is not leader:
            raise SystemExit("idle: the leader has changed")
    return dict(zip(UNITS, [*used_ms[:2], statistics.mean(used_ms[2:])], strict=True))


def _cluster(bench: Bench, count: int) -> Cluster:
    programs = [bench.server.program] * count
    return Cluster(bench.directory / f"idle-{count}", programs=programs, settings=SETTINGS, proxied=False)

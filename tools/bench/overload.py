"""Overload: clients with deadlines of 1 s offer three times the capacity for 20 s, and then 45 %.

From the last 2 s of the overload on, they make three attempts.
Each write is a transaction of 100 puts, so that the load generator needs little of the processors.  It needs Go.
"""

from collections.abc import Mapping
from contextlib import closing
from typing import Final

from actcd.proto.rpc_pb2 import StatusRequest
from tests.e2e.client import connect
from tests.e2e.cluster import Cluster
from tests.e2e.neighbours.clients import with_go
from tests.e2e.neighbours.loads import TXN_OF_100, Load
from tools.bench.members import SETTINGS
from tools.bench.rows import Bench, Row

FIGURES: Final = {
    "capacity": "/s",
    "answered in time at three times the capacity": "/s",
    "failed attempts of writes from 2 s after it": "calls",
    "failed attempts of writes from 5 s after it": "calls",
    "failures of light clients, lost locks and elections": "calls",
}


def rows() -> list[Row]:
    return [_row("overload, 1 member", 1), _row("overload, 3 members", 3)]


def _row(name: str, members_count: int) -> Row:
    units = {f"{name}: {figure}": unit for figure, unit in FIGURES.items()}

    def measure(bench: Bench) -> Mapping[str, float]:
        folder, programs = bench.directory / f"overload-{members_count}", [bench.server.program] * members_count
        with closing(Cluster(folder, programs=programs, settings=SETTINGS, proxied=False)) as cluster:
            cluster.found(members_count)
            term = _term(cluster)
            counts = with_go([each.endpoint for each in cluster.members], Load("KV/Txn", TXN_OF_100, 0, 48, "overload"))
            harm = _term(cluster) - term
        harm += sum(count for text, count in counts.items() if " connection: " in text and not text.endswith(": ok"))
        capacity = counts["capacity"]
        figures = capacity, capacity * counts["share"], counts["failed later"], counts["failed last"], harm
        return dict(zip(units, figures, strict=True))

    return Row(name, units, measure)


def _term(cluster: Cluster) -> int:
    with connect(cluster.leader().endpoint) as client:
        return int(client.maintenance.Status(StatusRequest(), timeout=60).raftTerm)

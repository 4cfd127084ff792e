"""The cluster that people run: three machines with TLS, slow volumes, a network between them, and clients at each.

The machines, disks and links are those of tests/measured_faults, which need root. Their delays are a little longer than
requested, so the floor of a put, one sync and one round trip, is measured on them, too.
"""

import json
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import permutations
from pathlib import Path
from typing import Final

from google.protobuf.message import Message

from actcd.proto import rpc_pb2
from tests.e2e.client import connect
from tests.e2e.harness import ROOT, initial_cluster
from tests.measured_faults import machines
from tests.measured_faults.member import MachineMember, peer_tls
from tests.support.pki import Authority
from tools.bench import h2load, load
from tools.bench.members import MEMBERS_COUNT
from tools.bench.processor_time import processor_s
from tools.bench.rows import PUT, SECONDS_MIN, Bench, Row

SYNCS_MS: Final = (2, 10)
ROUND_TRIP_S: Final = 0.001
CROWD: Final = (h2load.Clients(34, 10), h2load.Clients(33, 10), h2load.Clients(33, 10))
FLEET: Final = tuple(h2load.Clients(count, 1, ("--warm-up-time=5s", "--groups=P-256")) for count in (334, 333, 333))
"""h2load hangs if a handshake outlasts its run, so these connections get more time, and a fast curve."""
PROBES_COUNT: Final = 40
CONTROL_PORT, HTTP_PORT = 2381, 2382

FLOOR: Final = "3 members, syncs of {} ms, one sync and one round trip"
LONE_PUT: Final = "3 members, syncs of {} ms, lone put at the leader"
LONE_TIME: Final = "3 members, syncs of {} ms, lone put: CPU time of all members"
PUTS: Final = "3 members, syncs of {} ms, put, 1,000 clients"
LEADER_TIME: Final = f"{PUTS}: leader's CPU time"
READS: Final = "3 members, linearizable range, 1,000 clients"
FLEET_PUTS: Final = f"3 members, syncs of {SYNCS_MS[-1]} ms, put, 1,000 connections"
FLEET_READS: Final = "3 members, linearizable range, 1,000 connections"
UNITS: Final[Mapping[str, str]] = {
    name.format(sync_ms): unit
    for sync_ms in SYNCS_MS
    for name, unit in {FLOOR: "ms", LONE_PUT: "ms", LONE_TIME: "us", PUTS: "/s", LEADER_TIME: "us"}.items()
} | dict.fromkeys((READS, FLEET_PUTS, FLEET_READS), "/s")

_ROUND_TRIP: Final = """
import socket, statistics, sys, timeit
def refused():
    with socket.socket() as probe:
        return timeit.timeit(lambda: probe.connect_ex((sys.argv[1], 1)), number=1)
print(1000 * statistics.median(refused() for _ in range(int(sys.argv[2]))))
"""
"""A program that measures how soon another machine's kernel refuses a connection."""


def row() -> Row:
    def measure(bench: Bench) -> Mapping[str, float]:
        if os.geteuid():
            print("  the row 'cloud' is left out, because it needs root")
            return {}
        folder = bench.directory / "cloud"
        folder.mkdir()
        arguments = [str(folder), str(max(bench.seconds, SECONDS_MIN)), *bench.server.program.command]
        figures = json.loads(subprocess.check_output([sys.executable, "-m", __name__, *arguments], cwd=ROOT))
        return dict(zip(UNITS, figures, strict=True))

    return Row("cloud", UNITS, measure)


class Member(MachineMember):
    def __init__(self, number: int, command: Sequence[str], folder: Path) -> None:
        super().__init__(number, command, folder, "https")
        self.disk = machines.Disk(self.directory)
        self.control = f"{self.address}:{CONTROL_PORT}"
        """An endpoint without TLS, which gets no load."""

    def found(self, members: Sequence[Member], authority: Authority) -> None:
        issued, url = authority.issue(self.name, dns=(), addresses=(self.address,)), f"https://{self.endpoint}"
        self.settings = {
            "data-dir": self.disk.path / "data",
            "listen-client-urls": f"{url},http://{self.control}",
            "advertise-client-urls": url,
            "listen-client-http-urls": f"http://{self.address}:{HTTP_PORT}",  # or etcd serves gRPC by a slower path
            "initial-cluster": initial_cluster(members),
            "cert-file": issued.pem,
            "key-file": issued.key,
            **peer_tls(authority, issued),
            "log-level": "fatal",  # etcd would log each request of a crowd as slow
        }
        self.launch()

    def leads(self) -> bool:
        with connect(self.control) as client:
            client.kv.Put(PUT, timeout=load.CALL_TIMEOUT_S, wait_for_ready=True)
            status = client.maintenance.Status(rpc_pb2.StatusRequest(), timeout=load.CALL_TIMEOUT_S)
        return bool(status.leader == status.header.member_id)

    def drive(self, method: str, request: Message, clients: h2load.Clients, seconds: float) -> h2load.Run:
        return h2load.run(self.endpoint, method, request, clients, seconds, self.directory, scheme="https")


def _floor_ms(member: Member, other: Member) -> float:
    probe = [*member.inside, sys.executable, "-Sc", _ROUND_TRIP, other.address, str(PROBES_COUNT)]
    syncs_ms = []
    with (other.disk.path / "probe").open("wb", buffering=0) as file:
        for _ in range(PROBES_COUNT):
            began_s = time.monotonic()
            os.pwrite(file.fileno(), load.VALUE, 0)
            os.fdatasync(file)
            syncs_ms.append(1000 * (time.monotonic() - began_s))
    return statistics.median(syncs_ms) + float(subprocess.check_output(probe))


def _crowd_per_s(
    members: Sequence[Member], method: str, request: Message, seconds: float, crowd: Sequence[h2load.Clients] = CROWD
) -> float:
    with ThreadPoolExecutor(len(members)) as pool:
        runs = pool.map(lambda member, clients: member.drive(method, request, clients, seconds), members, crowd)
    return sum(run.requests_per_s for run in runs)


def _used_s(members: Sequence[Member]) -> float:
    return sum(processor_s(member.pid) for member in members)


def _figures(members: Sequence[Member], seconds: float) -> Iterator[float]:
    """Yield the figures in the order of UNITS."""
    for sync_ms in SYNCS_MS:
        for member in members:
            member.disk.set(sync_s=sync_ms / 1000)
        [leader] = [member for member in members if member.leads()]
        yield _floor_ms(leader, members[leader.number - 1])
        revision, used_s = load.revision(leader.control), _used_s(members)
        yield leader.drive("KV/Put", PUT, h2load.CLIENTS[1], seconds).latency_ms_median
        yield (_used_s(members) - used_s) / (load.revision(leader.control) - revision) * 1e6
        revision, used_s = load.revision(leader.control), processor_s(leader.pid)
        per_s = _crowd_per_s(members, "KV/Put", PUT, seconds)
        written_count = load.revision(leader.control) - revision
        if written_count < per_s * seconds:
            raise SystemExit(f"cloud: {per_s * seconds:.0f} answers, but {written_count} new revisions")
        yield per_s
        yield (processor_s(leader.pid) - used_s) / written_count * 1e6
    read = rpc_pb2.RangeRequest(key=PUT.key)
    yield _crowd_per_s(members, "KV/Range", read, seconds)
    yield _crowd_per_s(members, "KV/Put", PUT, seconds, FLEET)
    yield _crowd_per_s(members, "KV/Range", read, seconds, FLEET)


def main(folder: Path, seconds: float, command: Sequence[str]) -> None:
    """Print the figures as JSON. All processes and mounts end with this program's namespaces."""
    machines.enter_namespaces()
    machines.run("mount", "-t", "tmpfs", "-o", "size=8G", "cloud", folder)
    members, authority = [Member(number, command, folder) for number in range(MEMBERS_COUNT)], Authority(folder)
    links = machines.Links()
    links.set(list(permutations(members, 2)), delay_s=ROUND_TRIP_S / 2)
    for member in members:
        member.found(members, authority)
    try:
        print(json.dumps(list(_figures(members, seconds))))
    finally:
        for member in members:
            if member.process and member.process.poll() is not None:
                print(member.log_tail(), file=sys.stderr)
            member.kill()
            machines.run("umount", "--lazy", member.disk.path)


if __name__ == "__main__":
    main(Path(sys.argv[1]), float(sys.argv[2]), sys.argv[3:])

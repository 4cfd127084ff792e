"""Loads through etcd's Go client (tests/interop/load): a steady state, the mutex, and a fleet's restart.

They need Go. The steady state imitates the requests of Kubernetes' API server, with mutual TLS. No Kubernetes runs.
"""

import json
import shutil
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from functools import cache
from pathlib import Path
from typing import Any, Final, override

from actcd.net.ports import reserve_port
from tests.e2e.cluster import Cluster, MemberProcess
from tests.e2e.harness import ROOT, Server, running
from tests.support.pki import Authority
from tools.bench.members import MEMBERS_COUNT, SETTINGS
from tools.bench.rows import SECONDS_MIN, Bench, Row

STEADY_S: Final = 40
"""Long enough for four compactions."""
LISTS_S: Final = 15
SESSIONS_COUNT: Final = 50
KUBEADM: Final[Mapping[str, object]] = {**SETTINGS, "snapshot-count": 10_000, "quota-backend-bytes": 8 << 30}

UPDATES: Final = "Go client with 100,000 objects, updates"
STEADY_UNITS: Final[Mapping[str, str]] = {
    f"{UPDATES}, 1 member": "/s",
    f"{UPDATES}, 1 member: heap after {STEADY_S} s": "MiB",
    "Go client, paged list of 60,000 objects beside 500 updates/s": "s",
    f"{UPDATES}, {MEMBERS_COUNT} members": "/s",
}
MUTEX_UNITS: Final[Mapping[str, str]] = {
    f"mutex of Go's client, {SESSIONS_COUNT} sessions on one lock": "/s",
    f"mutex of Go's client, {SESSIONS_COUNT} sessions with a lock each": "/s",
}
FLEET: Final = "restart of a fleet, 5,000 clients list, resume a watch and renew a lease"
FLEET_UNITS: Final[Mapping[str, str]] = {FLEET: "s", f"{FLEET}: peak memory": "MiB"}


def rows() -> list[Row]:
    return [Row("steady state", STEADY_UNITS, _steady_state), mutex(), Row("restart of a fleet", FLEET_UNITS, _fleet)]


def mutex() -> Row:
    return Row("mutex", MUTEX_UNITS, _mutex)


def _mutex(bench: Bench) -> Mapping[str, float]:
    flags = ["-endpoints", bench.server.endpoint, "-phase", "mutex", "-sessions", SESSIONS_COUNT]
    flags += ["-seconds", round(max(bench.seconds, SECONDS_MIN))]
    rates = [_load(*flags, "-locks", count)["locks/s"] for count in (1, SESSIONS_COUNT)]
    return dict(zip(MUTEX_UNITS, rates, strict=True))


def _fleet(bench: Bench) -> Mapping[str, float]:
    with running(Server(bench.server.program, bench.directory / "fleet")) as server:
        figures = _load("-endpoints", server.endpoint, "-phase", "fleet")
        if figures["failed"]:
            raise SystemExit(f"{FLEET}: {figures['failed']} have failed")
        return dict(zip(FLEET_UNITS, (figures["seconds"], server.memory_bytes("VmHWM") / 2**20), strict=True))


def _steady_state(bench: Bench) -> Mapping[str, float]:
    with _filled(bench, 1) as (cluster, flags):
        figures = [_run(*flags, "-seconds", STEADY_S)["updates/s"], cluster.members[0].memory_bytes("RssAnon") / 2**20]
    with _filled(bench, 1) as (_, flags):
        figures.append(_run(*flags, "-seconds", LISTS_S, "-rate", 500, "-compact", 0, "-list", 3)["list ms"] / 1000)
    with _filled(bench, MEMBERS_COUNT) as (_, flags):
        figures.append(_run(*flags, "-seconds", STEADY_S)["updates/s"])
    return dict(zip(STEADY_UNITS, figures, strict=True))


class _SecuredCluster(Cluster):
    """Each member has a second listener, which requires a client's certificate."""

    @override
    def _configure(self, state: str, members: Sequence[MemberProcess]) -> None:
        super()._configure(state, members)
        authority = Authority(self.directory)
        issued = authority.issue("node")
        files = {"cert-file": issued.pem, "key-file": issued.key, "trusted-ca-file": authority.pem}
        self.reservations = [reserve_port() for _ in members]
        self.endpoints = [f"127.0.0.1:{each.getsockname()[1]}" for each in self.reservations]
        for member, endpoint in zip(members, self.endpoints, strict=True):
            member.settings = {
                **member.settings,
                "listen-client-urls": f"http://{member.endpoint},https://{endpoint}",
                "client-transport-security": {"client-cert-auth": True, **{k: str(v) for k, v in files.items()}},
            }


@contextmanager
def _filled(bench: Bench, members_count: int) -> Iterator[tuple[Cluster, list[object]]]:
    """Yield a new cluster with all objects, and the flags with which the load reaches it."""
    folder, programs = bench.directory / "steady", [bench.server.program] * members_count
    with closing(_SecuredCluster(folder, programs=programs, settings=KUBEADM, proxied=False)) as cluster:
        cluster.found(members_count)
        flags: list[object] = ["-endpoints", ",".join(cluster.endpoints), "-certs", folder]
        _load(*flags, "-phase", "fill")
        yield cluster, flags
    shutil.rmtree(folder)


def _run(*flags: object) -> Mapping[str, Any]:
    figures = _load(*flags)
    if figures["events missing"]:
        raise SystemExit(f"steady state: the watchers have missed events: {figures}")
    return figures


def _load(*flags: object) -> Mapping[str, Any]:
    done = subprocess.run([_program(), *map(str, flags)], stdout=subprocess.PIPE, check=True, timeout=600)
    figures: Mapping[str, Any] = json.loads(done.stdout or "{}")
    return figures


@cache
def _program() -> Path:
    if shutil.which("go") is None:
        raise SystemExit("the rows 'steady state', 'mutex' and 'restart of a fleet' need Go")
    program = ROOT / "build" / "load"
    subprocess.run(["go", "-C", ROOT / "tests" / "interop", "build", "-o", program, "./load"], check=True)
    return program

"""What an archive costs the clients: puts with and without one, each on a fresh server.

actcd records itself by its extension; beside etcd runs `actcd archive run`. The archive is a folder.
"""

import subprocess
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from statistics import fmean
from typing import Final

from actcd.archive.writing.options import EVERY_S
from tests.e2e.harness import ACTCD, ROOT, Server, running, wait_for
from tools.bench.rows import PUT, Bench, Row

CLIENTS: Final = (1, 100)
REPEATS_COUNT: Final = 5
"""The servers alternate, because the speed of a shared machine varies by more than an archive costs."""
BEGIN_TIMEOUT_S: Final = 30.0


def archive() -> Row:
    """Return the row for one client and for many."""
    return Row("archive", {_name(count, how): "/s" for count in CLIENTS for how in ("without", "with")}, _measure)


def _name(count: int, how: str) -> str:
    return f"put, {count} client{'s' if count > 1 else ''}, {how} an archive"


def _measure(bench: Bench) -> Mapping[str, float]:
    program, place = bench.server.program, bench.directory / "archive"
    is_etcd = "etcd" in program.name
    extension = {"actor": "actcd.extensions.archive:ArchiveActor", "options": {"to": str(place)}}
    rates: dict[str, list[float]] = defaultdict(list)
    with (
        running(Server(program, bench.directory / "without")) as plain,
        running(Server(program, bench.directory / "with", {} if is_etcd else {"extensions": [extension]})) as archived,
        _recorded(archived, place) if is_etcd else _begun(place),
    ):
        for count in CLIENTS * REPEATS_COUNT:
            rates[_name(count, "without")].append(_drive(bench, plain, count))
            rates[_name(count, "with")].append(_drive(bench, archived, count))
            time.sleep(EVERY_S)  # so that the archive's last segment does not slow down the other server
    return {name: fmean(found) for name, found in rates.items()}


def _drive(bench: Bench, server: Server, clients_count: int) -> float:
    return replace(bench, server=server).drive_writes("KV/Put", PUT, clients_count).requests_per_s


@contextmanager
def _recorded(server: Server, place: Path) -> Iterator[None]:
    command = [*ACTCD, "archive", "run", "--endpoints", server.endpoint, "--to", str(place)]
    with (server.directory / "archive.log").open("wb") as log:
        process = subprocess.Popen(command, cwd=ROOT, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    try:
        with _begun(place):
            yield
    finally:
        process.kill()
        process.wait()


@contextmanager
def _begun(place: Path) -> Iterator[None]:
    wait_for(lambda: any(place.glob("*/base/*.seg")), BEGIN_TIMEOUT_S, "the archive begins")
    yield

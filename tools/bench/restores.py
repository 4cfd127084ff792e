"""The processor time of a restore from a snapshot: of the command, and together with the member's first start.

etcdutl mostly copies the file, and leaves the index of the keys to the start.  So both times are shown.
"""

import os
import shutil
import subprocess
from collections.abc import Mapping
from contextlib import closing
from pathlib import Path
from typing import Final

from actcd import Client
from tests.e2e import releases
from tests.e2e.harness import ACTCD, Server, initial_cluster, running
from tools.bench import load
from tools.bench.processor_time import children_s
from tools.bench.rows import Bench, Row

STORES: Final = {
    "10,000 keys": (10_000, 256),
    "100,000 keys": (100_000, 256),
    "100,000 values of 8 kB": (100_000, 8000),
}
"""The number of keys, and the size of each value."""
PREFIX: Final = b"restored/"
TIMEOUT_S: Final = 120.0

COMMAND: Final = "CPU time of a restore of {}"
WITH_START: Final = "CPU time of a restore of {} and the first start"


def row() -> Row:
    names = [name.format(store) for store in STORES for name in (COMMAND, WITH_START)]
    return Row("restores", dict.fromkeys(names, "ms"), _measure)


def _measure(bench: Bench) -> Mapping[str, float]:
    figures = {}
    for store, (count, value_bytes) in STORES.items():
        folder = bench.directory / "restore"
        snapshot = _saved(Server(bench.server.program, folder / "source"), count, value_bytes)
        with closing(Server(bench.server.program, folder / "target")) as target:
            began_s = children_s()
            _restore(snapshot, target)
            figures[COMMAND.format(store)] = (children_s() - began_s) * 1000
            _start_and_read(target, count)
            figures[WITH_START.format(store)] = (children_s() - began_s) * 1000
        shutil.rmtree(folder)
    return figures


def _saved(source: Server, keys_count: int, value_bytes: int) -> Path:
    snapshot = source.directory / "snapshot.db"
    with running(source), Client(source.endpoint, timeout=TIMEOUT_S) as client:
        load.fill_at_random(source.endpoint, PREFIX, keys_count, os.urandom(value_bytes))
        client.admin.snapshot(snapshot)
    return snapshot


def _restore(snapshot: Path, target: Server) -> None:
    program = [releases.tool("etcdutl")] if target.program.name == "etcd" else ACTCD
    flags = [
        f"--data-dir={target.data_dir}",
        f"--name={target.name}",
        f"--initial-cluster={initial_cluster([target])}",
        f"--initial-advertise-peer-urls={target.peer_url}",
    ]
    subprocess.run([*program, "snapshot", "restore", str(snapshot), *flags], check=True, capture_output=True)


def _start_and_read(target: Server, keys_count: int) -> None:
    """Start the member, count its keys, and kill it, which adds its time to that of the children."""
    target.start()
    with Client(target.endpoint, timeout=TIMEOUT_S) as client:
        found_count = client.count(prefix=PREFIX)
    target.kill()
    if found_count != keys_count:
        raise SystemExit(f"the restored member has {found_count} of {keys_count} keys")

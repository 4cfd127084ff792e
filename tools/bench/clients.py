"""Python clients of etcd beside each other: calls one after the other, and the events of watches."""

import json
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from actcd.client import Client, Put
from tests.e2e.harness import ROOT
from tools.bench.client_load import CLIENTS, EVENTS_COUNT, LIVE_COUNT, VALUE
from tools.bench.rows import Bench, Row

OTHERS: Final = ("aetcd==1.0.0", "etcd3aio==0.3.0", "etcd3gw==2.8.0")
ENVIRONMENT: Final = ROOT / "build" / "clients"
"""Theirs: they want other versions of protobuf."""
UNITS: Final = {
    "put": "/s",
    "get": "/s",
    "put work": "/cpu s",
    "get work": "/cpu s",
    "history": "/cpu s",
    "live": "/cpu s",
}
"""A "cpu s" is a second of the client's processor time, which neither the server nor other programs influence much."""


def python_clients() -> Row:
    """Return the row, which installs the other clients when it is first measured."""
    units = {f"{kind}, {client}": unit for kind, unit in UNITS.items() for client in CLIENTS}

    def measure(bench: Bench) -> Mapping[str, float]:
        python = _install()
        figures: dict[str, float] = {}
        with Client(bench.server.endpoint) as writer:
            first_revision = writer.revision() + 1
            for start in range(0, EVENTS_COUNT, 10):
                writer.txn(then=[Put(f"history/{number:05}", VALUE) for number in range(start, start + 10)])
            for name in CLIENTS:
                interpreter = sys.executable if name.startswith("actcd") else python
                found = run_client(interpreter, name, bench.server.endpoint, bench.seconds, first_revision, writer)
                figures |= {f"{kind}, {name}": value for kind, value in found.items()}
        return {name: figures[name] for name in units}

    return Row("Python clients", units, measure)


def run_client(
    interpreter: str, name: str, endpoint: str, seconds: float, first_revision: int, writer: Client
) -> dict[str, float]:
    """Return what one client can do, while *writer* makes the events."""
    program = str(Path(__file__).with_name("client_load.py"))
    command = [interpreter, program, name, endpoint, str(seconds), str(first_revision)]
    writer.put(f"live/{name}/first", 0)
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as client:
        assert client.stdout is not None
        if client.stdout.readline() == "ready\n":
            for number in range(LIVE_COUNT):
                writer.put(f"live/{name}/{number}", VALUE)
        figures: dict[str, float] = json.loads(client.stdout.readline())
    return figures


def _install() -> str:
    python = ENVIRONMENT / "bin" / "python"
    if not python.exists():
        subprocess.run([sys.executable, "-m", "venv", ENVIRONMENT], check=True)
        subprocess.run([python, "-m", "pip", "install", "--quiet", *OTHERS], check=True)
    return str(python)

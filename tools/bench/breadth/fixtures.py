"""Rows that measure pytest with actcd's fixtures, and tests that each put one key."""

import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from tests.e2e.harness import ROOT
from tools.bench.breadth.lab import Lab, Words, command_ms
from tools.bench.breadth.verdicts import Figure

TESTS: Final = """
import pytest
from actcd import Client

@pytest.mark.parametrize("number", range({count}))
def test_put({fixture}, number):
    with Client({fixture}.endpoint) as client:
        client.put("k", "v")
"""
REAL_FIXTURES: Final = """
import pytest
from actcd import Client
from tests.e2e import releases
from tests.e2e.harness import Server, running

def started(folder):
    settings = {"unsafe-no-fsync": True, "heartbeat-interval": 10, "election-timeout": 50}
    with running(Server(releases.etcd(), folder, settings)) as server:
        yield server

@pytest.fixture
def etcd_node(tmp_path):
    yield from started(tmp_path)

@pytest.fixture(scope="session")
def shared(tmp_path_factory):
    yield from started(tmp_path_factory.mktemp("etcd"))

@pytest.fixture
def etcd(shared):
    with Client(shared.endpoint) as client:
        client.delete("\\0", end="\\0")
    return shared
"""


def fixtures(lab: Lab) -> Iterator[Figure]:
    """The baseline empties a shared etcd, or starts one for each test."""
    for fixture, share in (("etcd", 250), ("etcd_node", 2500)):
        text = ("" if lab.is_ours else REAL_FIXTURES) + TESTS.format(fixture=fixture, count=lab.n // share)
        yield Figure(f"n/{share} tests with {fixture}", command_ms(_pytest(lab.folder(), text)))


def first_test(lab: Lab) -> Iterator[Figure]:
    """In a fresh installation as plain Python. The baseline is the same without pytest's rewriting of assertions."""
    installed, uv = lab.folder(), Path(sys.executable).with_name("uv")
    options = ["--no-deps", "--no-build-isolation", "--no-cache", "--compile-bytecode", f"--python={sys.executable}"]
    command_ms([uv, "pip", "install", *options, f"--target={installed}", ROOT], environment={"ACTCD_PURE": "1"})
    command = _pytest(lab.folder(), TESTS.format(fixture="etcd", count=1)) + ([] if lab.is_ours else ["--assert=plain"])
    environment = {"ACTCD_PURE": "1", "PYTHONPATH": str(installed), "PYTHONSAFEPATH": "1"}  # hides the checkout
    yield Figure("one test with etcd", command_ms(command, environment=environment), is_fixed=True)


def _pytest(folder: Path, text: str) -> Words:
    (folder / "pytest.ini").touch()  # keeps the checkout's configuration away
    (folder / "test_put.py").write_text(text)
    return [sys.executable, "-m", "pytest", "--quiet", f"--basetemp={folder / 'temporary'}", folder]


ROWS: Final = (fixtures, first_test)

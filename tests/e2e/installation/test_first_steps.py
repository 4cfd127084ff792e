"""What `make run` and `make cluster` run: members, and the first commands to try once they serve."""

import json
import os
import re
import signal
import socket
import subprocess
import sys
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pytest

from actcd import Client
from actcd.net.ports import reserve
from tests.e2e.harness import ROOT, STOP_TIMEOUT_S, Server, actcd, reserve_port

pytestmark = pytest.mark.e2e


def test_the_first_commands_are_printed_when_the_member_serves(tmp_path: Path) -> None:
    """The first commands are printed below the log of the start.

    A signal to the process is passed on to the member.
    """
    server = Server(actcd(), tmp_path)
    config = tmp_path / "config.yaml"
    config.write_text(json.dumps({**server.config(), "log-level": "info"}))
    with subprocess.Popen(
        [sys.executable, "-m", "tools.single", str(config)], cwd=ROOT, stderr=subprocess.PIPE, text=True
    ) as running:
        assert running.stderr is not None
        said: list[str] = []
        try:
            while "actcd get greeting" not in (line := running.stderr.readline()):
                assert line, said
                said.append(line)
            assert line.endswith(f" --endpoints {server.endpoint}\n")
            assert running.stderr.readline() == "\n"
            assert f"`kill -9 {running.pid}`" in running.stderr.readline()
            assert any("ready to serve client requests" in each for each in said)
        finally:
            running.send_signal(signal.SIGTERM)
        assert running.wait(STOP_TIMEOUT_S) == -signal.SIGTERM
        assert '"stopped"' in running.stderr.read()
    server.close()


@pytest.fixture
def ports():
    """Three client ports, each with a reserved peer port above it."""
    with ExitStack() as reservations:
        found = []
        while len(found) < 3:
            port = reservations.enter_context(reserve_port()).getsockname()[1]
            with suppress(OSError):
                reservations.enter_context(reserve(port + 1))
                found.append(port)
        yield found


@contextmanager
def cluster_tool(folder, ports, pattern="cluster.yaml"):
    """Run tools.cluster in *folder* for files of config/, with other *ports*. Yield its process."""
    moved = {
        f"{prefix}{2379 + above}": port + above
        for prefix, port in zip(("", "2", "3"), ports, strict=True)
        for above in (0, 1)
    }
    files = sorted((ROOT / "config").glob(pattern))
    for file in files:
        (folder / file.name).write_text(re.sub(r"(?<=1:)\d+", lambda port: str(moved[port[0]]), file.read_text()))
    command = [sys.executable, "-m", "tools.cluster", *(file.name for file in files)]
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    with subprocess.Popen(
        command, cwd=folder, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as tool:
        try:
            yield tool
        finally:
            tool.terminate()
            tool.wait()


def first_steps(tool):
    said = ""
    while "the others continue" not in said:
        line = tool.stdout.readline()
        assert line, said
        said += line
    return said


def test_a_cluster_says_that_it_is_ready_and_which_member_ends(tmp_path, ports):
    """The logs are in files, and Ctrl-C is no failure."""
    with cluster_tool(tmp_path, ports) as tool:
        said = first_steps(tool)
        assert said.count("\n") < 20
        assert all(f"127.0.0.1:{port}" in said for port in ports)
        assert "ready to serve client requests" in (tmp_path / "node1.log").read_text()
        os.kill(int(re.findall(r"process (\d+)", said)[0]), signal.SIGKILL)
        ended = next(line for line in tool.stdout if line.startswith("node1 has ended: Killed"))
        assert ended.endswith("--config-file cluster.yaml --name node1\n")
        tool.send_signal(signal.SIGINT)
        assert tool.stdout.read() == "All members are stopped.\n"
        assert tool.wait(STOP_TIMEOUT_S) == 0
        assert '"stopped"' in (tmp_path / "node2.log").read_text()


@pytest.mark.extended
def test_the_data_of_the_example_without_a_list_is_served_with_the_list_and_back(tmp_path, ports):
    for count, pattern in enumerate(("three-node/*.yaml", "cluster.yaml", "three-node/*.yaml"), 1):
        with cluster_tool(tmp_path, ports, pattern) as tool:
            first_steps(tool)
            with Client(f"127.0.0.1:{ports[0]}", timeout=60.0) as client:
                client.put(f"key{count}", "value")
                assert len(list(client.range(prefix="key"))) == count
    assert not list(tmp_path.glob("*.etcd/aside"))


def test_a_cluster_stops_with_the_reason_if_a_member_cannot_start(tmp_path, ports):
    with socket.create_server(("127.0.0.1", ports[0] + 1)), cluster_tool(tmp_path, ports) as tool:
        said = tool.stdout.read()
        assert f"node1 cannot start: cannot listen on http://127.0.0.1:{ports[0] + 1}" in said
        assert said.endswith("All members are stopped.\n")
        assert tool.wait(STOP_TIMEOUT_S) == 1

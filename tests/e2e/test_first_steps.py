"""What `make run` and `make cluster` run: members, and the first commands to try once they serve."""

import json
import os
import re
import signal
import socket
import subprocess
import sys
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

import pytest

from tests.e2e.harness import ROOT, STOP_TIMEOUT_S, Server, actcd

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
            assert running.stderr.readline() == "\n"
            assert f"`kill -9 {running.pid}`" in running.stderr.readline()
            assert any("ready to serve client requests" in each for each in said)
        finally:
            running.send_signal(signal.SIGTERM)
        assert running.wait(STOP_TIMEOUT_S) == -signal.SIGTERM
        assert '"stopped"' in running.stderr.read()
    server.close()


@contextmanager
def cluster_tool(folder, *, occupied=False):
    """Run tools.cluster for two members in *folder*. Yield its process and the members."""
    with ExitStack() as stack:
        servers = [stack.enter_context(closing(Server(actcd(), folder / name, name=name))) for name in "ab"]
        cluster = ",".join(str(server.config()["initial-cluster"]) for server in servers)
        for server in servers:
            settings = {**server.config(), "initial-cluster": cluster, "log-level": "info"}
            (folder / f"{server.name}.yaml").write_text(json.dumps(settings))
        if occupied:
            stack.enter_context(socket.create_server(("127.0.0.1", servers[0].client_port)))
        command = [sys.executable, "-m", "tools.cluster", "a.yaml", "b.yaml"]
        environment = {**os.environ, "PYTHONPATH": str(ROOT)}
        tool = stack.enter_context(
            subprocess.Popen(
                command, cwd=folder, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
            )
        )
        stack.callback(tool.terminate)
        yield tool, servers


def test_a_cluster_says_that_it_is_ready_and_which_member_ends(tmp_path):
    """The logs are in files, and Ctrl-C is no failure."""
    with cluster_tool(tmp_path) as (tool, servers):
        said = ""
        while "the others continue" not in said:
            line = tool.stdout.readline()
            assert line, said
            said += line
        assert said.count("\n") < 20
        assert all(server.endpoint in said for server in servers)
        assert "ready to serve client requests" in (tmp_path / "a.log").read_text()
        os.kill(int(re.findall(r"process (\d+)", said)[0]), signal.SIGKILL)
        assert any(line.startswith("a has ended: Killed") for line in tool.stdout)
        tool.send_signal(signal.SIGINT)
        assert tool.stdout.read() == "All members are stopped.\n"
        assert tool.wait(STOP_TIMEOUT_S) == 0
        assert '"stopped"' in (tmp_path / "b.log").read_text()


def test_a_cluster_stops_with_the_reason_if_a_member_cannot_start(tmp_path):
    with cluster_tool(tmp_path, occupied=True) as (tool, servers):
        said = tool.stdout.read()
        assert f"a cannot start: cannot listen on http://{servers[0].endpoint}" in said
        assert said.endswith("All members are stopped.\n")
        assert tool.wait(STOP_TIMEOUT_S) == 1

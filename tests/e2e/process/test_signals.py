"""Programs that run until a signal end on it, even if it does not interrupt the wait of their main thread."""

import os
import signal
import sys
from pathlib import Path

import pytest

from tests.e2e.forked import ForkedProcess
from tests.e2e.harness import STOP_TIMEOUT_S, reserve_port, wait_for

pytestmark = [pytest.mark.e2e, pytest.mark.skipif(sys.platform != "linux", reason="uses the ids of Linux's threads")]

PROGRAMS = {
    "proxy": ("grpc-proxy start --endpoints {server} --listen-addr {free}", "listening", -signal.SIGTERM),
    "lock": ("lock door --endpoints {server}", "door/", 0),
    "lock-with-program": ("lock door --endpoints {server} -- {program}", "holding", 255),
    "archive": ("archive run {folder} --endpoints {server}", "base", 0),
    "dev": ("dev --members 1", "ETCD_ENDPOINTS", 0),
    "dev-with-program": ("dev --members 1 -- {program}", "holding", 128 + signal.SIGTERM),
}
"""The command, a part of its output when it runs, and its exit code."""


def is_idle(pid):
    """Whether all threads are blocked, so that the main one waits neither for the GIL nor for another's work."""
    try:
        return all("State:\tS" in status.read_text() for status in Path(f"/proc/{pid}/task").glob("*/status"))
    except FileNotFoundError, ProcessLookupError:  # a thread has just ended
        return False


def terminate_through_another_thread(pid):
    """Send SIGTERM to the id of another thread than the main one. Linux then delivers it to that thread."""
    wait_for(lambda: is_idle(pid), 60.0, "the main thread has begun its wait")
    os.kill(min({int(task.name) for task in Path(f"/proc/{pid}/task").iterdir()} - {pid}), signal.SIGTERM)


def test_a_member_ends(make_server):
    process = make_server().process
    terminate_through_another_thread(process.pid)
    assert process.wait(STOP_TIMEOUT_S) == -signal.SIGTERM


@pytest.mark.parametrize("name", PROGRAMS)
def test_a_command_ends(name, server, tmp_path):
    command, running, exit_code = PROGRAMS[name]
    log, program = tmp_path / "log", tmp_path / "program"
    program.write_text("#!/bin/sh\necho holding\nexec sleep 120\n")
    program.chmod(0o700)
    with reserve_port() as reserved:
        free = f"127.0.0.1:{reserved.getsockname()[1]}"
        words = [
            word.format(server=server.endpoint, free=free, folder=tmp_path / "archive", program=program)
            for word in command.split()
        ]
        process = ForkedProcess(words, os.environ, log)
        try:
            wait_for(lambda: running in log.read_text() or process.poll() is not None, 60.0, "it runs")
            assert process.poll() is None, log.read_text()
            terminate_through_another_thread(process.pid)
            assert process.wait(STOP_TIMEOUT_S) == exit_code, log.read_text()
        finally:
            process.kill()

"""A member whose standard error is a full pipe, as when the journal or the container runtime stalls."""

import json
import os
import signal
import subprocess
from contextlib import closing, suppress

import pytest

from actcd import Client
from tests.e2e.harness import STOP_TIMEOUT_S, Server, actcd

pytestmark = pytest.mark.e2e


@pytest.fixture
def unread(tmp_path):
    """Yield a member that is not started, a function that launches it, and the reading end of its full log."""
    reader, writer = os.pipe()
    os.set_blocking(writer, False)
    with suppress(BlockingIOError):
        while True:
            os.write(writer, b"\n" * 512)
    os.set_blocking(writer, True)

    def launch():
        server.process = subprocess.Popen([*server.program.command, *server.arguments()], stderr=writer)
        os.close(writer)

    with closing(Server(actcd(), tmp_path, {"log-level": "info"})) as server, os.fdopen(reader, "rb") as log:
        server.log_path.touch()
        yield server, launch, log


def messages(log):
    return [json.loads(line)["msg"] for line in log.read().splitlines() if line]


def test_the_member_serves_and_stops(unread):
    server, launch, _ = unread
    launch()
    server.wait_until_ready()
    with Client(server.endpoint, timeout=30) as client:
        client.put("key", "value")
        assert client.get("key").text == "value"
    assert server.page("/livez")[0] == 200
    assert server.stop() == -signal.SIGTERM


def test_a_late_reader_gets_all_lines_up_to_the_stop(unread):
    server, launch, log = unread
    launch()
    server.wait_until_ready()
    server.process.terminate()
    logged = messages(log)
    assert (logged[0], logged[-1]) == ("actcd release", "stopped")


@pytest.mark.parametrize("is_read", [True, False])
def test_a_failed_start_ends_and_its_reason_reaches_a_reader(unread, is_read):
    server, launch, log = unread
    server.data_dir.write_text("no directory")
    launch()
    if is_read:
        assert messages(log)[-1] == "cannot start"
    assert server.process.wait(2 * STOP_TIMEOUT_S) == 1

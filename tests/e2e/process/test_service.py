"""A member as a service: notifications to systemd, stops with open streams, and the log's location."""

import http.client
import json
import os
import resource
import shutil
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import grpc
import pytest

from actcd.proto.rpc_pb2 import (
    LeaseGrantRequest,
    LeaseKeepAliveRequest,
    PutRequest,
    SnapshotRequest,
    WatchCreateRequest,
    WatchRequest,
)
from tests.e2e.client import connect
from tests.e2e.harness import ROOT, Server, actcd, running

pytestmark = pytest.mark.e2e
UNIT = ROOT / "config" / "systemd" / "actcd.service"
PATIENT = "import actcd.daemon.shutdown as s; s.DRAIN_TIMEOUT_S *= 1000; import actcd.cli.__main__ as m; m.main()"
"""A member that gives calls in flight more than an hour: if its stop waited for a stream, it would not end."""
CRASHING = (
    "import ctypes, signal; signal.signal(signal.SIGUSR2, lambda *_: ctypes.string_at(0)); "
    "import actcd.cli.__main__ as m; m.main()"
)
"""A member that crashes at SIGUSR2 while it holds the GIL, as compiled code does. After a SIGSEGV from outside, other
threads would change their stacks while they are printed, which can end the output early."""


def test_systemd_is_notified_of_start_and_stop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The server sends READY=1 once it serves clients, and STOPPING=1 as soon as a stop begins."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(str(tmp_path / "notify"))
        systemd.settimeout(60)
        monkeypatch.setenv("NOTIFY_SOCKET", str(tmp_path / "notify"))
        with running(Server(actcd(), tmp_path / "server")) as server:
            assert systemd.recv(100) == b"READY=1"
            server.stop()
            assert systemd.recv(100) == b"STOPPING=1"


@pytest.mark.skipif(not hasattr(resource, "prlimit"), reason="needs Linux to prevent a core dump")
def test_a_crash_in_compiled_code_prints_the_stacks(tmp_path):
    program = actcd()._replace(command=(sys.executable, "-c", CRASHING))
    with running(Server(program, tmp_path)) as server:
        resource.prlimit(server.pid, resource.RLIMIT_CORE, (0, 0))
        assert server.stop(signal.SIGUSR2) == -signal.SIGSEGV
        assert "Segmentation fault" in server.log_path.read_text()
        assert "in run_forever" in server.log_path.read_text()


@pytest.mark.extended
@pytest.mark.skipif(shutil.which("systemd-analyze") is None, reason="systemd-analyze is not installed")
def test_the_unit_file_is_valid(tmp_path: Path) -> None:
    """Systemd finds no fault in the unit file if the program exists at its path."""
    program = tmp_path / "actcd"
    program.write_text("#!/bin/sh\n")
    program.chmod(0o755)
    unit = tmp_path / "actcd.service"
    unit.write_text(UNIT.read_text().replace("/opt/actcd/bin/actcd", str(program)))
    done = subprocess.run(
        ["systemd-analyze", "verify", str(unit)], capture_output=True, text=True, timeout=60, check=False
    )
    assert (done.returncode, done.stderr) == (0, "")


def test_open_streams_do_not_delay_a_stop(tmp_path: Path) -> None:
    """At a stop, open watches and keep-alives end, and a running snapshot is finished.

    Their status code makes clients reconnect to another member.
    """
    program = actcd()._replace(command=(sys.executable, "-c", PATIENT))
    with running(Server(program, tmp_path)) as server, connect(server.endpoint) as client:
        client.kv.Put(PutRequest(key=b"k", value=b"v" * 100_000))
        lease = client.lease.LeaseGrant(LeaseGrantRequest(TTL=60)).ID
        stop = threading.Event()

        def requests(first: Any) -> Iterator[Any]:
            yield first
            stop.wait()

        watch = client.watch.Watch(requests(WatchRequest(create_request=WatchCreateRequest(key=b"a"))))
        keep_alive = client.lease.LeaseKeepAlive(requests(LeaseKeepAliveRequest(ID=lease)))
        assert next(watch).created
        assert next(keep_alive).TTL == 60
        gateway = http.client.HTTPConnection("127.0.0.1", server.client_port, timeout=30)
        gateway.request("POST", "/v3/watch", b'{"create_request":{"key":"YQ=="}}')
        lines = gateway.getresponse()
        assert json.loads(lines.readline())["result"]["created"]
        snapshot = client.maintenance.Snapshot(SnapshotRequest())
        blob = next(snapshot).blob
        assert server.stop() == -signal.SIGTERM
        stop.set()
        for stream in (watch, keep_alive):
            with pytest.raises(grpc.RpcError) as ended:
                next(stream)
            assert (ended.value.code(), ended.value.details()) == (
                grpc.StatusCode.UNAVAILABLE,
                "etcdserver: server stopped",
            )
        assert json.loads(lines.read())["error"]["message"] == "etcdserver: server stopped"
        gateway.close()
        blob += b"".join(part.blob for part in snapshot)
        assert len(blob) % 512 == 32


def test_a_log_that_cannot_be_opened_prevents_the_start(tmp_path: Path) -> None:
    """If the log cannot be opened, the start fails with exit code 1 and one sentence on standard error.

    This is tested with a missing folder and without a journal.
    """
    for outputs in ([str(tmp_path / "none" / "log")], ["systemd/journal"]):
        if outputs == ["systemd/journal"] and os.path.exists("/run/systemd/journal/socket"):  # noqa: PTH110 - a socket
            continue
        server = Server(actcd(), tmp_path / str(len(outputs[0])), {"log-outputs": outputs})
        try:
            assert server.launch().wait(60) == 1
            assert server.log_tail().startswith("cannot open a log output: ")
        finally:
            server.close()

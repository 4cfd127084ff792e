"""A member runs on machines that lack a network, /proc, or the socket of systemd."""

import socket
from pathlib import Path
from unittest.mock import Mock

import pytest
from structlog.testing import CapturingLogger

from actcd.daemon.process.memory import used_bytes
from actcd.daemon.process.system import THIS_MACHINE, resolve
from actcd.daemon.process.systemd import notify_ready


def test_without_a_route_there_is_no_default_host(monkeypatch):
    monkeypatch.setattr(socket.socket, "connect", Mock(side_effect=OSError))
    assert THIS_MACHINE.default_host() is None


def test_a_malformed_name_has_no_address():
    with pytest.raises(OSError, match="invalid host name"):
        resolve("a..b")


def test_without_proc_the_memory_is_estimated(monkeypatch):
    monkeypatch.setattr(Path, "read_bytes", Mock(side_effect=FileNotFoundError))
    assert used_bytes() > 1 << 20


def test_a_failed_notification_is_only_logged(tmp_path, monkeypatch):
    monkeypatch.setenv("NOTIFY_SOCKET", str(tmp_path / "missing"))
    notify_ready(log := CapturingLogger())
    assert [call.args for call in log.calls] == [("failed to notify systemd for readiness",)]

"""Listening sockets: TCP and unix, conflicts, and remaining files."""

from __future__ import annotations

import socket
from typing import TYPE_CHECKING

import pytest

from actcd.config.urls import parse_url
from actcd.daemon.listeners.sockets import ListenError, file_of, listen, remove_file

if TYPE_CHECKING:
    from pathlib import Path


def test_tcp() -> None:
    """A port in use causes a clear error, unless all its listeners agree to share it."""
    with listen(parse_url("http://localhost:0"), reuse_port=True) as first:
        host, port = first.getsockname()
        assert (host, file_of(first)) == ("127.0.0.1", "")
        with listen(parse_url(f"https://127.0.0.1:{port}"), reuse_port=True):
            pass
        with pytest.raises(ListenError, match=f"cannot listen on http://127.0.0.1:{port}: Address already in use"):
            listen(parse_url(f"http://127.0.0.1:{port}"))


def test_unix(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """As in etcd, host and port are the name of the file. A socket without a listener is replaced."""
    monkeypatch.chdir(tmp_path)
    url = parse_url("unix://localhost:2379")
    with listen(url) as first:
        assert file_of(first) == "localhost:2379"
        with socket.socket(socket.AF_UNIX) as client:
            client.connect("localhost:2379")
        with pytest.raises(ListenError, match="Address already in use"):
            listen(url)
    assert (tmp_path / "localhost:2379").is_socket()
    with listen(url) as second:
        remove_file(file_of(second))
    assert not (tmp_path / "localhost:2379").exists()
    remove_file("localhost:2379")
    remove_file("")


def test_unix_with_an_existing_file(tmp_path: Path) -> None:
    """No other file is removed. A name that is too long for a socket causes a clear error."""
    file = tmp_path / "file"
    file.write_text("mine")
    with pytest.raises(ListenError, match="a file with that name exists, and is not a socket"):
        listen(parse_url(f"unixs://{file}"))
    assert file.read_text() == "mine"
    with pytest.raises(ListenError, match="cannot listen on unix:"):
        listen(parse_url(f"unix://{tmp_path}/{'x' * 120}"))

"""A cluster runs elsewhere if it listens at an address that is none of the seats'."""

import socket

import pytest

from actcd.core.seats.listed import Seat
from actcd.core.seats.recovery import Predecessor
from actcd.daemon.seats.elsewhere import runs_elsewhere


@pytest.mark.parametrize(("host", "is_other"), [("127.0.0.1", False), ("localhost", False), ("127.0.0.2", True)])
def test_a_seat_is_recognized_by_any_name(host, is_other):
    with socket.socket() as peer, socket.socket() as stopped:
        peer.bind(("127.0.0.1", 0))
        stopped.bind(("127.0.0.1", 0))
        port = peer.getsockname()[1]
        urls = (f"http://127.0.0.1:{each.getsockname()[1]}" for each in (stopped, peer))
        cluster = Predecessor((1,), 1, ("http://[", "unix://peer:1", *urls))
        listed = [Seat("a", f"https://{host}:{port}")]
        assert not runs_elsewhere(cluster, listed)
        peer.listen()
        assert runs_elsewhere(cluster, listed) is is_other


def test_a_seat_whose_name_does_not_resolve_is_recognized_by_that_name(monkeypatch):
    """The other member is a late one of the same cluster."""

    def resolve(host, *arguments):
        if host == "a.invalid":
            raise socket.gaierror
        return getaddrinfo(host, *arguments)

    getaddrinfo = socket.getaddrinfo
    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    with socket.create_server(("127.0.0.1", 0)) as peer:
        cluster = Predecessor((1,), 1, ("http://a.invalid:1", f"http://127.0.0.1:{peer.getsockname()[1]}"))
        assert not runs_elsewhere(cluster, [Seat("a", "http://a.invalid:1")])

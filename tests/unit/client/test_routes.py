"""The attempts at the addresses of one name.  Nothing connects."""

from types import SimpleNamespace

import pytest

from actcd.client import Client, Unavailable
from actcd.client.blocking import caller, route
from actcd.client.outcome import MismatchError


@pytest.fixture
def attempts(monkeypatch):
    """The addresses "wrong*" have a wrong certificate, "dead*" refuse connections, and "lost*" use up the time."""
    made = []

    def connect_any(addresses, timeout_s):
        made.append((addresses[0][4][0], timeout_s))
        for address in addresses:
            if address[4][0].startswith("lost"):
                raise TimeoutError
            if address[4][0].startswith("wrong"):
                return None, address
        raise ConnectionRefusedError

    def greet(*_):
        raise MismatchError("wrong certificate")

    monkeypatch.setattr(route, "connect_any", connect_any)
    monkeypatch.setattr(route, "tie", lambda *_: None)
    monkeypatch.setattr(route, "Channel", SimpleNamespace(connect=greet))
    monkeypatch.setattr(caller, "now", lambda: 0.0)
    monkeypatch.setattr(caller, "pause_after", lambda _: 1000)  # one round for each call
    return made


def client_of(monkeypatch, *addresses):
    found = [(family, 1, 6, "", (name, 1)) for family, name in addresses]
    monkeypatch.setattr("socket.getaddrinfo", lambda *_, **__: found)
    return Client("localhost", timeout=100, connect_timeout=None)


def test_each_member_is_tried_and_leaves_time_for_the_next(attempts, monkeypatch):
    client = client_of(monkeypatch, (4, "wrong1"), (4, "dead1"), (4, "wrong2"), (4, "dead2"))
    with pytest.raises(Unavailable, match="wrong certificate"):
        client.revision()
    assert attempts == [("wrong1", 50), ("dead1", 50), ("dead2", 100)]


def test_one_address_of_each_family_is_one_member(attempts, monkeypatch):
    with pytest.raises(Unavailable, match="wrong certificate") as raised:
        client_of(monkeypatch, (4, "wrong"), (6, "dead")).revision()
    assert (attempts, raised.value.may_pass) == ([("wrong", 100)], False)


def test_addresses_that_drop_packets_are_left_even_with_a_short_timeout(attempts, monkeypatch):
    client = client_of(monkeypatch, (4, "lost1"), (4, "lost2"), (4, "wrong"))
    for reason in ("timed out", "timed out", "wrong certificate"):
        with pytest.raises(Unavailable, match=reason):
            client.revision()

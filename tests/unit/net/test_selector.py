"""The ends of many connections are spread over several turns, and delay no open connection."""

import socket
from contextlib import ExitStack
from selectors import EVENT_READ

import pytest

from actcd.net.selector import new_selector
from tests.support.linux import needs_linux


@needs_linux
@pytest.mark.parametrize("how", [socket.SHUT_WR, socket.SHUT_RDWR])
@pytest.mark.parametrize("last_bytes", [b"", b"an alert of TLS"])
def test_each_turn_has_all_open_connections_and_a_share_of_the_ended_ones(last_bytes, how, monkeypatch):
    monkeypatch.setattr("actcd.net.selector.ENDS_A_TURN", 4)
    with new_selector() as selector, ExitStack() as stack:
        for has_ended in [True] * 10 + [False] * 6:
            own, other = map(stack.enter_context, socket.socketpair())
            selector.register(own, EVENT_READ, has_ended)
            other.send(last_bytes if has_ended else b"a request")
            if has_ended:
                other.shutdown(how)
        for ends_count in (4, 4, 2, 0):
            ready = selector.select(0)
            ended = [selector.unregister(key.fd) for key, _ in ready if key.data]
            assert (len(ended), len(ready)) == (ends_count, ends_count + 6)


@needs_linux
def test_a_muted_socket_may_be_closed_or_modified(monkeypatch):
    monkeypatch.setattr("actcd.net.selector.ENDS_A_TURN", 1)
    with new_selector() as selector, ExitStack() as stack:
        for _ in range(5):
            own, other = map(stack.enter_context, socket.socketpair())
            selector.register(own, EVENT_READ)
            other.close()
        [(first, _)] = selector.select()
        selector.unregister(first.fd)
        closed, unregistered, *others = [key.fileobj for key in selector.get_map().values()]
        closed.close()
        selector.unregister(unregistered)
        for each in others:
            selector.modify(each, EVENT_READ, "another callback")
        while others:
            for key, _ in selector.select():
                others.remove(selector.unregister(key.fd).fileobj)

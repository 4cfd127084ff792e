"""Lookups with a name server that is silent, slow, or changes its answers."""

import asyncio
import select
import socket
import ssl
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial

import pytest

from actcd.extensions.webhook_connection import ReceiverConnection
from actcd.net import dialing, lookups
from tests.support.name_server import NameServer, lookup_threads

WAIT_S = 60.0


@pytest.fixture
def names(tmp_path):
    with NameServer(tmp_path).in_this_process() as server:
        yield server


def found(name, timeout_s=WAIT_S):
    with dialing.look_up(name, 1) as lookup:
        lookup.wait(timeout_s)
        return [address[4][0] for address in lookup.result()]


@pytest.mark.parametrize("trouble", [NameServer.fall_silent, NameServer.fail])
def test_the_last_addresses_are_used_until_the_name_is_reported_as_nonexistent(names, trouble):
    timeout_s = WAIT_S if trouble is NameServer.fail else 0
    for address in ("127.0.0.1", "127.0.0.2"):
        names.publish("a.test", address)
        assert found("a.test") == [address]
    trouble(names)
    assert found("a.test", timeout_s) == ["127.0.0.2"]
    names.publish("a.test")
    names.answer()
    with pytest.raises(socket.gaierror, match=r"lookup a\.test: Name or service not known"):
        found("a.test")
    for thread in lookup_threads():
        thread.join()
    trouble(names)
    with pytest.raises(OSError, match=r"lookup a\.test: (the name server does not answer|Name or service not known)"):
        found("a.test", timeout_s)


def test_only_a_name_without_last_addresses_gets_all_the_time(names):
    names.publish("a.test", "127.0.0.1")
    found("a.test")
    with dialing.look_up("a.test", 1) as known, dialing.look_up("b.test", 1) as new:
        assert [known.wait_limit_s(each) for each in (9, 3, 0.2)] == [lookups.PATIENCE_S, 2, 0.1]
        assert new.wait_limit_s(9) == 9


def test_the_wait_is_short_only_while_the_name_server_is_known_to_be_silent(names, monkeypatch):
    def limit_s():
        with dialing.look_up("a.test", 1) as lookup:
            return lookup.wait_limit_s(9)

    names.publish("a.test", "127.0.0.1")
    found("a.test")
    names.fall_silent()
    assert limit_s() == lookups.PATIENCE_S
    found("a.test", 0)
    assert limit_s() == lookups.SILENT_PATIENCE_S
    with monkeypatch.context() as patch:
        patch.setattr(lookups, "SILENCE_S", 0)
        assert limit_s() == lookups.PATIENCE_S
    names.answer()
    found("a.test")
    assert limit_s() == lookups.PATIENCE_S


def connect_in_a_loop():
    return asyncio.run(dialing.connect_async("a.test", 1, timeout_s=2))


def has_ended(connection, timeout_s):
    return bool(select.select([connection], [], [], timeout_s)[0])


@pytest.mark.parametrize("connect", [partial(dialing.connect, "a.test", 1, 2), connect_in_a_loop])
@pytest.mark.parametrize("trouble", [NameServer.fall_silent, NameServer.fail])
@pytest.mark.parametrize("answer", ["the same", "another", "none"])
def test_only_a_connection_to_a_last_address_ends_at_another_answer(names, monkeypatch, connect, trouble, answer):
    """No further lookup is needed for that."""
    monkeypatch.setattr(lookups, "CONFIRM_S", 0.02)
    with socket.create_server(("127.0.0.1", 0)) as former:
        address = "{}:{}".format(*former.getsockname())
        names.publish("a.test", address)
        with connect() as fresh, monkeypatch.context() as patch:
            patch.setattr(lookups, "PATIENCE_S", 0)
            trouble(names)
            with connect() as tied:
                names.publish(
                    "a.test", *{"the same": ["127.0.0.2", address], "another": ["127.0.0.2"], "none": []}[answer]
                )
                assert not has_ended(tied, 0.05)
                names.answer()
                while lookups._shared_question(dialing._addresses, "a.test", 1)._confirming.locked():
                    time.sleep(0.01)
                ends = answer != "the same"
                assert [has_ended(tied, WAIT_S * ends), has_ended(fresh, 0)] == [ends, False]


def test_an_answer_that_comes_while_the_connection_is_made_ends_it(names):
    with socket.create_server(("127.0.0.1", 0)) as former:
        names.publish("a.test", "{}:{}".format(*former.getsockname()))
        found("a.test")
        names.fall_silent()
        with dialing.look_up("a.test", 1) as lookup, dialing.connect_any(lookup.result(), WAIT_S)[0] as connection:
            names.publish("a.test", "127.0.0.2")
            names.answer()
            lookup.wait(WAIT_S)
            dialing.tie(lookup, connection)
            assert has_ended(connection, 0)


def test_hanging_lookups_are_bounded_and_a_late_answer_is_kept(names, monkeypatch):
    monkeypatch.setattr(lookups, "REPEAT_S", 0)
    names.publish("a.test", "127.0.0.1")
    names.fall_silent()
    while dialing.look_up("a.test", 1)._question._permits.are_left:
        pass
    for _ in range(20):
        with pytest.raises(TimeoutError):
            found("a.test", 0)
    while len(threads := lookup_threads()) > lookups.THREADS_MAX:  # those without a permit end at once
        pass
    assert [each.daemon for each in threads] == [True] * lookups.THREADS_MAX
    assert "127.0.0.1" in found("localhost", 0)
    names.answer()
    for thread in threads:
        thread.join()
    names.fall_silent()
    assert found("a.test", 0) == ["127.0.0.1"]


def test_a_lookup_needs_neither_the_loops_pool_nor_a_new_thread(names, ports, monkeypatch):
    names.publish("a.test", "127.0.0.1")

    async def connect_with_a_full_pool():
        loop, is_over = asyncio.get_running_loop(), threading.Event()
        loop.set_default_executor(ThreadPoolExecutor(1))
        loop.run_in_executor(None, is_over.wait)
        try:
            (await asyncio.wait_for(dialing.connect_async("a.test", ports["good"][1]), WAIT_S)).close()
        finally:
            is_over.set()

    def refuse(_):
        raise RuntimeError("can't start new thread")

    asyncio.run(connect_with_a_full_pool())
    names.publish("a.test", "127.0.0.2")
    monkeypatch.setattr(threading.Thread, "start", refuse)
    assert found("a.test", 0) == ["127.0.0.2"]


def test_a_late_answer_replaces_an_address_that_drops_packets(names, ports, monkeypatch):
    """So a peer finds a pod's new address within the same attempt."""
    monkeypatch.setattr(lookups, "PATIENCE_S", 0)
    names.publish("a.test", "{}:{}".format(*ports["silent"]))
    found("a.test")
    names.fall_silent()
    names.publish("a.test", "{}:{}".format(*ports["good"]))
    connecting = dialing.connect_async("a.test", 1, lambda _: names.answer())
    with asyncio.run(asyncio.wait_for(connecting, WAIT_S)) as connection:
        assert connection.getpeername() == ports["good"]


def test_turns_rotate_each_family_and_keep_the_preferred_one_first():
    addresses = [(6, "a"), (6, "b"), (4, "x"), (6, "c")]
    orders = ["".join(name for _, name in dialing._alternating(addresses, turn)) for turn in range(4)]
    assert orders == ["axbc", "bxca", "cxab", "axbc"]
    assert [dialing.has_several_hosts(each) for each in (addresses, addresses[1:3])] == [True, False]


def test_a_webhook_leaves_a_hung_address_and_outlasts_the_name_server(names, monkeypatch):
    monkeypatch.setattr(lookups, "PATIENCE_S", 0)
    monkeypatch.setenv("NO_PROXY", "*")
    with socket.create_server(("127.0.0.1", 0)) as hung, socket.create_server(("127.0.0.1", 0)) as good:
        names.publish("a.test", *("{}:{}".format(*each.getsockname()) for each in (hung, good)))
        with dialing.look_up("a.test", 80) as lookup:
            lookup.wait(WAIT_S)
        names.fall_silent()
        with closing(ReceiverConnection("http://a.test/", ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), 0.1)) as receiver:
            for _ in range(100):
                with pytest.raises(TimeoutError):
                    receiver.post(b"", {})
                if select.select([good], [], [], 0)[0]:
                    return
    pytest.fail("no request has reached the second address")

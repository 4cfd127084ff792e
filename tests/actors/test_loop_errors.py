"""No exception on a loop is swallowed: it ends a call, a connection, or the process."""

import errno
import socket
from contextlib import closing
from queue import SimpleQueue

import pytest
import structlog

from actcd.actors.runtime.loop_dispatcher import LoopDispatcher
from actcd.daemon.process.call_crashes import CallCrashes
from actcd.net import supervision
from actcd.net.transport import Receiver, Transport
from actcd.storage.schema import DamagedRecord, StorageError


def broken(*_):
    raise ZeroDivisionError


class BrokenProtocol(Receiver):
    data_received = broken


@pytest.fixture
def seen():
    return SimpleQueue()


@pytest.fixture
def loop(seen):
    dispatcher = LoopDispatcher(lambda *_: seen.put("fatal"), "Test", supervisor=lambda _: seen.put("contained"))
    with closing(dispatcher):
        yield dispatcher.loop


@pytest.mark.parametrize("callback", [broken, [].pop, supervision.bound(broken)])
def test_a_callback_without_an_owner_is_fatal(loop, seen, callback):
    loop.call_soon_threadsafe(callback)
    assert seen.get(timeout=30) == "fatal"


def test_a_continuation_ends_its_own_call(loop, seen):
    loop.call_soon_threadsafe(
        supervision.run, lambda: seen.put("ended"), lambda: loop.call_soon(supervision.bound(broken))
    )
    assert [seen.get(timeout=30) for _ in range(2)] == ["contained", "ended"]


def test_a_protocol_that_raises_loses_its_connection(loop, seen):
    ours, theirs = socket.socketpair()
    with ours:
        loop.call_soon_threadsafe(lambda: Transport(theirs, BrokenProtocol()).start())
        ours.send(b"x")
        assert seen.get(timeout=30) == "contained"
        assert ours.recv(1) == b""


def test_a_lack_of_descriptors_is_only_logged(loop, seen, caplog):
    loop.call_exception_handler({"message": "accept failed", "exception": OSError(errno.EMFILE, "")})
    assert seen.empty()
    assert "accept failed" in caplog.text


def test_each_crash_is_counted_and_logged_and_damage_of_the_store_is_fatal(monkeypatch):
    monkeypatch.delenv("ACTCD_FAIL_STOP")
    log, fatal = structlog.testing.LogCapture(), []
    crashes = CallCrashes(structlog.stdlib.BoundLogger(None, [log], {}), fatal.append)
    for _ in range(6):
        crashes.note(ValueError("a password"))
    damage = [DamagedRecord("x"), StorageError("x"), OSError(errno.EIO, "x")]
    for error in damage:
        crashes.note(error)
    assert [line["total_count"] for line in log.entries] == [1, 2, 3, 4, 5, 6]
    assert "a password" not in str(log.entries)
    assert (crashes.sample().value, fatal) == (6, damage)

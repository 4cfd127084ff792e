"""Waits that a signal can end."""

from __future__ import annotations

import threading

import pytest

from actcd.daemon.discovery.cancellation import Cancelled, StopToken


def test_work_is_waited_for() -> None:
    """The waiting thread gets the result or the exception."""
    cancellation = StopToken(lambda: False)
    assert cancellation.wait_for(lambda: 4) == 4
    with pytest.raises(ZeroDivisionError):
        cancellation.wait_for(lambda: 1 // 0)
    cancellation.sleep(0.01)


def test_a_stop_ends_the_wait() -> None:
    """A member may wait for the others for days, and must still stop on SIGTERM."""
    stop = threading.Event()
    cancellation = StopToken(stop.is_set)

    def work() -> None:
        stop.set()
        never.wait(10.0)

    never = threading.Event()
    with pytest.raises(Cancelled):
        cancellation.wait_for(work)
    never.set()
    with pytest.raises(Cancelled):
        cancellation.sleep(60.0)

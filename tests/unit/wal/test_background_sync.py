"""Asynchronous syncs by the kernel, on a real disk with a real event loop."""

from __future__ import annotations

import asyncio
import errno
import os
import threading
from typing import TYPE_CHECKING

import pytest

from actcd.wal import background_sync, thread_backend
from actcd.wal.background_sync import BACKENDS, THREAD, BackgroundSync, error_number, probe_backend

if TYPE_CHECKING:
    from pathlib import Path

WAIT_S = 10.0


@pytest.fixture(params=[*BACKENDS, THREAD])
def backend(request: pytest.FixtureRequest) -> BackgroundSync:
    try:
        return BackgroundSync(request.param)
    except (ImportError, OSError) as error:
        pytest.skip(f"not on this kernel: {error}")


def test_the_loop_notices_the_end_of_each_sync(backend: BackgroundSync, tmp_path: Path) -> None:
    """The log syncs one file after the other, while the loop handles other events."""

    async def sync_three_times() -> list[OSError | None]:
        ends: asyncio.Queue[OSError | None] = asyncio.Queue()
        backend.watch(ends.put_nowait)
        told = []
        with (tmp_path / "file").open("wb", buffering=0) as file:
            for _ in range(3):
                file.write(b"x" * 5000)
                backend.begin(file.fileno())
                backend.stay_awake()
                assert backend.busy
                told.append(await asyncio.wait_for(ends.get(), WAIT_S))
                assert not backend.busy
        backend.close()
        return told

    assert asyncio.run(sync_three_times()) == [None, None, None]


def test_the_end_of_a_sync_can_be_awaited_without_a_loop(backend: BackgroundSync, tmp_path: Path) -> None:
    """At shutdown the log waits for its last sync before it closes."""
    ends: list[OSError | None] = []
    backend.ended = ends.append
    with (tmp_path / "file").open("wb", buffering=0) as file:
        file.write(b"x")
        backend.begin(file.fileno())
        assert backend.wait(WAIT_S)
    assert ends == [None]
    assert backend.wait(0), "nothing is under way"


def test_a_failed_sync_is_reported(backend: BackgroundSync) -> None:
    """The error number is kept: the log survives a full disk, but no other failure."""
    reading, writing = os.pipe()
    ends: list[OSError | None] = []
    backend.ended = ends.append
    try:
        backend.begin(writing)
        assert backend.wait(WAIT_S)
        [error] = ends
        assert error is not None
        assert error.errno is not None
        assert os.strerror(error.errno) == error.strerror
    except OSError:
        assert not backend.busy
    finally:
        os.close(reading)
        os.close(writing)


@pytest.mark.parametrize("number", [0, errno.EIO, errno.ENOSPC])
def test_failures_of_both_backends_are_recognized(number: int) -> None:
    """One backend returns the negative number as signed, the other as unsigned.

    Taken for success, it would mean lost data.
    """
    assert error_number(-number) == number
    assert error_number(-number % 2**64) == number


def test_the_best_backend_that_works_is_used(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Containers forbid one of them, old kernels lack the other, and some wheels of caio have neither."""
    working = [name for name in BACKENDS if (found := probe_backend(tmp_path)) is not None and found.name == name]
    for names in (["no_such_backend", *working], [*working, "no_such_backend"], ["no_such_backend"]):
        monkeypatch.setattr(background_sync, "BACKENDS", names)
        found = probe_backend(tmp_path)
        assert (None if found is None else [found.name]) == (working or None if len(names) > 1 else None)


def test_a_backend_whose_first_sync_fails_is_not_used(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Some file systems accept writes, but no asynchronous syncs."""

    def refused(self: BackgroundSync, _descriptor: int) -> None:
        raise OSError(f"{self.name}: not here")

    monkeypatch.setattr(BackgroundSync, "begin", refused)
    assert probe_backend(tmp_path) is None


def test_a_wait_for_a_blocked_disk_ends_and_can_be_repeated(monkeypatch: pytest.MonkeyPatch) -> None:
    unblocked, backend, ends = threading.Event(), BackgroundSync(THREAD), []
    monkeypatch.setattr(thread_backend, "datasync", lambda _: unblocked.wait())
    backend.ended = ends.append
    backend.begin(-1)
    assert not backend.wait(0)
    assert not ends
    unblocked.set()
    assert backend.wait(WAIT_S)
    assert ends == [None]


def test_the_thread_ends_when_its_backend_is_released() -> None:
    before = set(threading.enumerate())
    backend = BackgroundSync(THREAD)
    [thread] = [each for each in set(threading.enumerate()) - before if each.name == "log-syncer"]
    backend.close()
    backend.release()
    thread.join(WAIT_S)
    assert not thread.is_alive()


def test_a_refused_context_is_an_error_of_the_system(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(_thread: threading.Thread) -> None:
        raise RuntimeError("no more threads")

    monkeypatch.setattr(threading.Thread, "start", refuse)
    with pytest.raises(OSError, match="no more threads"):
        BackgroundSync(THREAD)

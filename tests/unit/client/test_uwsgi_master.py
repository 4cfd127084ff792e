"""Only the thread that imports an application in uWSGI waits for the threads that it starts."""

import sys
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest

from actcd.client.drivers import uwsgi_master
from actcd.client.drivers.blocking import Background


@pytest.mark.parametrize(
    ("uwsgi", "on_main_thread", "waits"),
    [
        (SimpleNamespace(worker_id=lambda: 0), True, True),
        (SimpleNamespace(worker_id=lambda: 0), False, False),
        (SimpleNamespace(worker_id=lambda: 1), True, False),
        (SimpleNamespace(), True, False),  # a program's own uwsgi.py
        (None, True, False),
    ],
)
def test_a_new_thread_settles_before_uwsgi_forks(monkeypatch, uwsgi, on_main_thread, waits):
    pauses_s = []
    monkeypatch.setitem(sys.modules, "uwsgi", uwsgi)
    monkeypatch.setattr(uwsgi_master, "time", SimpleNamespace(sleep=pauses_s.append))

    def start():
        Background(lambda: None, "test").join()

    if on_main_thread:
        start()
    else:
        with ThreadPoolExecutor(1) as pool:
            pool.submit(start).result()
    assert pauses_s == [uwsgi_master.SETTLE_S] * waits

"""Only the thread that imports an application in uWSGI prepares for its forks."""

import os
import sys
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest

from actcd.client.drivers import uwsgi_master
from actcd.client.drivers.blocking import Background


def uwsgi_with(*options, worker_id=0, master_id=os.getpid):
    return SimpleNamespace(worker_id=lambda: worker_id, masterpid=master_id, opt=dict.fromkeys(options, True))


@pytest.mark.parametrize(
    ("uwsgi", "on_main_thread", "expected"),
    [
        (uwsgi_with("master"), True, ["hooks"]),
        (uwsgi_with("mule-msg-size"), True, ["hooks"]),
        *(
            (uwsgi_with("master", each), True, ["exit", "hooks"])
            for each in ("mule", "mules", "mount", "worker-mount", "spooler")
        ),
        (uwsgi_with(master_id=lambda: 0), True, ["hooks"]),
        (uwsgi_with("mule", master_id=os.getppid), True, []),
        (uwsgi_with(), False, []),
        (uwsgi_with(worker_id=1), True, []),
        (SimpleNamespace(), True, []),  # a program's own uwsgi.py
        (SimpleNamespace(worker_id=lambda: 0, __file__="uwsgi.py"), True, []),
        (None, True, []),
    ],
)
def test_a_new_thread_prepares_for_the_forks_of_uwsgi(monkeypatch, uwsgi, on_main_thread, expected):
    steps = []
    monkeypatch.setitem(sys.modules, "uwsgi", uwsgi)
    monkeypatch.setattr(uwsgi_master, "_turn_on_hooks", lambda: steps.append("hooks"))
    monkeypatch.setattr(uwsgi_master, "os", SimpleNamespace(getpid=os.getpid, _exit=lambda _: steps.append("exit")))

    def start():
        Background(lambda: None, "test").join()

    if on_main_thread:
        start()
    else:
        with ThreadPoolExecutor(1) as pool:
            pool.submit(start).result()
    assert steps == expected


@pytest.mark.parametrize(
    ("option", "worker_id", "parent_id", "owner_id", "expected"),
    [
        ("daemonize2", 1, 20, 10, ["stop", "exit"]),
        ("daemonize2", 0, 20, 10, ["stop", "exit"]),  # the hooks for forks run before a worker has its id
        ("daemonize2", 0, 10, 10, []),  # a child of the import itself
        ("daemonize2", 1, 30, 30, []),  # a child of a worker that has leases of its own
        ("daemonize", 1, 10, 10, []),
    ],
)
def test_uwsgi_is_stopped_if_the_process_with_the_leases_has_exited(
    monkeypatch, option, worker_id, parent_id, owner_id, expected
):
    uwsgi, steps = uwsgi_with(option, master_id=lambda: 10), []
    system = SimpleNamespace(getpid=lambda: 10, getppid=lambda: parent_id, _exit=lambda _: steps.append("exit"))
    monkeypatch.setitem(sys.modules, "uwsgi", uwsgi)
    for name, value in {"os": system, "_halting_id": 0, "_turn_on_hooks": int}.items():
        monkeypatch.setattr(uwsgi_master, name, value)
    Background(lambda: None, "test").join()

    vars(uwsgi).update(worker_id=lambda: worker_id, stop=lambda: steps.append("stop"))
    uwsgi_master.check_owner_renews(owner_id)
    assert steps == expected

"""Protects the children of uWSGI from the threads that a client or a node starts in their master.

By default, uWSGI forks without taking the GIL and without Python's hooks.  If a thread has the GIL just then, the child
hangs for ever.  So this module turns on uWSGI's option for these hooks.  It does not cover mules, spoolers and mounts,
so with these the start fails.

Green threads do not hold the GIL at a fork, but the master never runs them after the import.  With --daemonize2, no
thread outlasts the import, because its process exits.
"""

from __future__ import annotations

import os
import sys
import threading
from typing import Final

from actcd.client.log import logger

WITHOUT_HOOKS: Final = frozenset(("mule", "mules", "mount", "worker-mount", "spooler"))
"""Options with which uWSGI 2.0 crashes once the hooks are on, or forks without them."""

_halting_id = 0
"""The id of the importing process, if its threads do not run after the import."""


def prepare_for_fork(thread: threading.Thread) -> None:
    """Call this after starting *thread*.  It acts only while uWSGI imports the application."""
    global _halting_id  # noqa: PLW0603 - the state of the process
    uwsgi = sys.modules.get("uwsgi")
    if uwsgi is None or hasattr(uwsgi, "__file__") or not hasattr(uwsgi, "worker_id"):  # a program may have a stand-in
        return
    is_first_process = uwsgi.worker_id() == 0 and uwsgi.masterpid() in {0, os.getpid()}  # and so no mule or spooler
    if not is_first_process or threading.current_thread() is not threading.main_thread():
        return
    is_green = thread.native_id == threading.get_native_id()
    if (is_green and uwsgi.masterpid()) or "daemonize2" in uwsgi.opt:
        _halting_id = os.getpid()
    if is_green:
        return
    if options := WITHOUT_HOOKS.intersection(uwsgi.opt):
        logger().critical(
            "stopping uWSGI: with --%s, its children could hang beside the caches, leases or nodes that were created "
            "at import; give uWSGI --lazy-apps, or create them in a worker",
            min(options),
        )
        os._exit(1)  # uWSGI would go on without the application after an exception
    _turn_on_hooks()


def check_owner_renews(owner_id: int) -> None:
    """Call this in a child of a process that has leases or jobs.  It stops uWSGI if that process would lose them."""
    if owner_id != _halting_id:
        return
    uwsgi = sys.modules["uwsgi"]
    is_forked_by_import = not uwsgi.worker_id() and os.getppid() == owner_id
    if not is_forked_by_import:
        logger().critical(
            "stopping uWSGI: with green threads or --daemonize2, it would lose the leases, locks, registrations and "
            "jobs that were created at import; give uWSGI --lazy-apps, or create them in a worker"
        )
        try:
            uwsgi.stop()
        finally:  # a hook for forks would swallow the master's signal, and without a master there is none
            os._exit(1)


def _turn_on_hooks() -> None:
    import ctypes

    path = getattr(sys.modules.get("pyuwsgi"), "__file__", None)  # that package has uWSGI as a module, not a program
    ctypes.CDLL(path).uwsgi_manage_opt(b"py-call-uwsgi-fork-hooks", b"1")

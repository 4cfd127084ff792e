"""Settings that make all tests faster, or less dependent on a fast machine, but not weaker."""

from __future__ import annotations

import fcntl
import gc
import os
import signal
import sys
import tempfile
import threading
from contextlib import suppress
from importlib import import_module

import pytest
from hypothesis import settings

pytest_plugins = ["tests.support.grpcio_differences", "tests.support.skips", "tests.support.suites"]

EXIT_STATUS = pytest.StashKey[int]()

# With cached bytecode, collecting the tests and starting hundreds of servers takes half the time. Container images
# often disable the cache in the environment, which is ignored here.
sys.dont_write_bytecode = False
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)

# The first import decides whether the hot path of a process runs compiled. Here the sources run, which can be debugged,
# measured and patched. With ACTCD_TESTS=compiled, the same tests run the library.
import_module("actcd.daemon" if os.environ.get("ACTCD_TESTS") == "compiled" else "actcd.core.types")

# macOS allows 256 open files by default, and its temporary folder is too deep for the paths of Unix sockets.
import_module("actcd.daemon.process.rlimit").raise_limit_to(4096)
if len(tempfile.gettempdir()) > 20:
    os.environ.setdefault("PYTEST_DEBUG_TEMPROOT", "/tmp")

# A shell's background processes ignore SIGINT and SIGQUIT, and nohup ignores SIGHUP. Child processes inherit an ignored
# signal, but not a handler. So pytest handles these signals, and the processes that tests start get the default action.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)
for ignored in (signal.SIGHUP, signal.SIGQUIT):
    if signal.getsignal(ignored) is signal.SIG_IGN:
        signal.signal(ignored, lambda *_: None)


# Hypothesis' profile for CI has fixed seeds and no deadlines. With it, every machine runs the same examples.
settings.load_profile("ci")


@pytest.fixture
def contained():
    """The exceptions that the boundary around calls contains on this thread. Without this fixture, it contains none."""
    from actcd.net.supervision import set_supervisor  # after the choice of the hot path

    errors = []
    set_supervisor(errors.append)
    yield errors
    set_supervisor(None)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Run long tests first, so that all workers end at the same time."""
    items.sort(key=lambda item: item.get_closest_marker("long") is None)


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """Keep the garbage collector away from thousands of permanent tests, during their collection and afterwards."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector):
    """Let one worker at a time import a module. The first one compiles it, and the others use its bytecode."""
    if not isinstance(collector, pytest.Module):
        return (yield)
    with collector.path.open() as file:
        with suppress(OSError):  # a file system without locks
            fcntl.flock(file, fcntl.LOCK_EX)
        return (yield)


@pytest.hookimpl(trylast=True)
def pytest_sessionfinish(session: pytest.Session, exitstatus: int) -> None:
    """Store the exit status."""
    session.config.stash[EXIT_STATUS] = exitstatus


@pytest.hookimpl(trylast=True)
def pytest_unconfigure(config: pytest.Config) -> None:
    """Exit even if a failed test has left threads behind. Python would wait for them forever."""
    exit_status = config.stash.get(EXIT_STATUS, 0)
    left = [each.name for each in threading.enumerate() if each is not threading.main_thread() and not each.daemon]
    if exit_status and left and not hasattr(config, "workerinput"):  # pytest-xdist ends its workers itself
        print(f"threads that run on: {', '.join(left)}", file=sys.stderr)
        sys.stdout.flush()
        sys.stderr.flush()
        os._exit(exit_status)

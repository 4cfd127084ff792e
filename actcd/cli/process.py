"""Prepares the process as Go's runtime does for etcd and its tools: descriptors, signals and name."""

from __future__ import annotations

import faulthandler
import os
import signal
import sys
from contextlib import suppress
from typing import Final

from actcd.cli.signals import end_on
from actcd.cli.standard_output import buffer_output

_IGNORED: Final = ("SIGUSR1", "SIGUSR2", "SIGALRM", "SIGVTALRM", "SIGPROF", "SIGXCPU", "SIGIO", "SIGPWR")
"""Signals that end a process by default, but not one in Go.  The real-time signals are others."""


def prepare_process() -> None:
    _open_standard_streams()
    buffer_output()
    _set_signals()
    if sys.platform == "linux" and sys.argv[0].rpartition("/")[2] == "etcd":
        _hide_interpreter()


def _open_standard_streams() -> None:
    """Replace closed standard descriptors by /dev/null.  Otherwise a data file or socket would receive the output."""
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:
            descriptor = os.open(os.devnull, os.O_RDWR)  # the lowest free one
            os.set_inheritable(descriptor, True)
            setattr(sys, name, os.fdopen(descriptor, mode, encoding="utf-8", errors="backslashreplace", closefd=False))


def _set_signals() -> None:
    real_time = range(getattr(signal, "SIGRTMIN", signal.NSIG), signal.NSIG)
    for number in (*[getattr(signal, name) for name in _IGNORED if hasattr(signal, name)], *real_time):
        if signal.getsignal(number) == signal.SIG_DFL:
            with suppress(OSError):  # emulators and debuggers reserve some
                signal.signal(number, lambda *_: None)  # child programs would inherit SIG_IGN
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)  # if a parent left it ignored, each child would seem to exit with 0
    end_on(signal.SIGTERM)  # until a command has a handler of its own
    end_on(signal.SIGQUIT)
    faulthandler.register(signal.SIGQUIT, 2, chain=True)  # it prints the stacks even if a thread keeps the GIL
    signal.pthread_sigmask(signal.SIG_UNBLOCK, (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM))


def _hide_interpreter() -> None:
    """Remove Python from the process title, so that `pgrep`, `pidof` and kube-bench find the member as `etcd`."""
    os.environ["SPT_NOENV"] = "1"  # keeps /proc/PID/environ, which kube-bench also reads
    with suppress(ImportError, UnicodeError):
        from setproctitle import setproctitle, setthreadtitle

        setproctitle(" ".join(sys.argv))
        setthreadtitle("etcd")
    del os.environ["SPT_NOENV"]

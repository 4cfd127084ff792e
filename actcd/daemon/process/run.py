"""The process around one member: signals, exit code, log and settings of the interpreter.

Only this module affects the whole process.  A member inside another program (daemon/embed.py) uses only
daemon/server.py.
"""

from __future__ import annotations

import ctypes
import faulthandler
import os
import signal
import struct
import sys
import traceback
from contextlib import suppress
from typing import TYPE_CHECKING

from actcd.core.secret import without_secrets
from actcd.daemon.bootstrap.own_data import expect_own_data
from actcd.daemon.discovery.cancellation import Cancelled
from actcd.daemon.disk_faults import disk_fault_in
from actcd.daemon.logging.backlog import finish_logs
from actcd.daemon.logging.libraries import route_libraries
from actcd.daemon.logging.logger import make_logger, write_notes
from actcd.daemon.process.actor_system import ThreadActorSystem
from actcd.daemon.process.addresses import show_addresses
from actcd.daemon.process.memory import manage_memory
from actcd.daemon.process.rlimit import raise_limit
from actcd.daemon.process.system import lock_memory
from actcd.daemon.process.systemd import notify_ready, notify_stopping
from actcd.daemon.reload import ConfigFile, followed_file
from actcd.daemon.server import REFUSALS, StartError, launch
from actcd.files.errors import error_text
from actcd.release import COMMIT, VERSION

if TYPE_CHECKING:
    from collections.abc import Sequence

    import structlog

    from actcd.config.load import Loaded
    from actcd.daemon.running_member import RunningMember
    from actcd.daemon.seats.process import SeatProcess
    from actcd.daemon.server import FaultInjector

EXIT_REFUSED = 1
_SS_DISABLE = 2

SWITCH_INTERVAL_S = 0.0005
"""Longest time that a thread keeps the interpreter while another one waits for it.  The core loop shares the
interpreter with few threads, and a thread that waits for the log must not wait for five milliseconds, CPython's
default."""


def run(loaded: Loaded, path: str, arguments: Sequence[str]) -> int:
    """Run a member until it is stopped, and return the exit code.  It follows the configuration file at *path*.

    *arguments* are those of its command line. After a signal or a crash, the process ends in here.
    """
    config = loaded.config
    try:
        logger = make_logger(config.logging, member=config.member.name)
    except OSError as error:
        place = f"{error.filename}: " if error.filename else ""
        sys.stderr.write(without_secrets(f"cannot open a log output: {place}{error.strerror}\n"))
        return EXIT_REFUSED
    route_libraries(logger)
    logger.info("actcd release", version=VERSION, commit=COMMIT, python=sys.version.split()[0])
    write_notes(logger, loaded.notes)
    stop = StopSignal()
    sys.setswitchinterval(SWITCH_INTERVAL_S)
    if config.own.engine == "grpcio":
        os.environ.setdefault("GRPC_VERBOSITY", "NONE")  # its lines would bypass the log's format, outputs and limits
    with suppress(RuntimeError, ValueError):  # standard error may be closed
        faulthandler.enable()  # a crash in compiled code would otherwise leave no trace
    if path:
        reload_on_hangup(None)
    try:
        serve(loaded, logger, stop, followed_file(path, loaded, arguments))
    except REFUSALS as refused:
        logger.critical("cannot start", error=str(refused))
        return EXIT_REFUSED
    except Exception as error:  # noqa: BLE001 - running threads would keep a half-started process alive
        if (fault := disk_fault_in(error)) is not None:
            logger.critical("crashed", error=error_text(fault))
        else:
            logger.critical("crashed", error=repr(error), stacktrace=traceback.format_exc())
        os._exit(EXIT_REFUSED)
    stop.raise_again()
    return 0


def _disable_signal_stack() -> None:
    """Run handlers on the thread's own stack.  Five signals at once can overflow the one that faulthandler installs."""
    if sys.platform == "linux":
        ctypes.CDLL(None).sigaltstack(struct.pack("PiN", 0, _SS_DISABLE, 0), None)


class StopSignal:
    """Catches SIGTERM and SIGINT, and disables the alternate stack for signal handlers."""

    def __init__(self) -> None:
        self.number: int | None = None
        self.host: ThreadActorSystem | None = None
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, self._catch)
        _disable_signal_stack()

    @property
    def name(self) -> str:
        """Name of the caught signal; empty if there was none."""
        return signal.Signals(self.number).name if self.number else ""

    def came(self) -> bool:
        """Return whether a signal was caught."""
        return self.number is not None

    def wakes(self, host: ThreadActorSystem) -> None:
        """Let the signal wake *host*, even if it was caught before."""
        self.host = host
        if self.number is not None:
            host.wake()

    def raise_again(self) -> None:
        """End the process with the caught signal.  As process 1, which signals do not end, exit with 0 like etcd."""
        if self.number is not None:
            signal.signal(self.number, signal.SIG_DFL)
            finish_logs()
            with suppress(OSError):  # a log on a full disk
                sys.stdout.flush()
            if os.getpid() == 1:
                os._exit(0)  # the interpreter would wait for the threads of a cancelled start
            os.kill(os.getpid(), self.number)

    def _catch(self, number: int, _frame: object) -> None:
        self.number = number
        if self.host is not None:
            self.host.wake()


def serve(
    loaded: Loaded, logger: structlog.stdlib.BoundLogger, stop: StopSignal, file: ConfigFile | None = None
) -> None:
    """Start a member, serve until *stop*, and stop it, like etcd's `startEtcd`.

    Raises an exception if the start fails; a crash ends the process.
    """
    config, has_file = loaded.config, file is not None and file.path
    raise_limit(logger)
    expect_own_data(loaded)
    if config.member.memory_mlock:
        try:
            lock_memory()
        except OSError as error:
            raise StartError(
                f"memory-mlock: cannot lock memory: {error.strerror}. Allow it (CAP_IPC_LOCK, or LimitMEMLOCK=infinity "
                "in the unit file), or leave the setting off"
            ) from error
    if config.seats.members:
        from actcd.daemon.seats.process import SeatProcess  # only needed with the list

        seat = SeatProcess(config, logger, stop, file, load_failpoints(logger))
        if has_file:
            reload_on_hangup(seat)
        with suppress(Cancelled):
            seat.run()
        return
    host = ThreadActorSystem(logger)
    try:
        member = launch(config, logger, host, stop.came, load_failpoints(logger), file and file.extensions, file)
    except Cancelled:
        return
    if has_file:
        reload_on_hangup(member)
    stop.wakes(host)
    manage_memory(host, member.ticker, member.metrics, logger)
    try:
        if member.open(stop.came):
            notify_ready(logger)
            show_addresses(config)
        host.wait()
    finally:
        host.exit_if_crashed()
        notify_stopping(logger)
        member.stop(signal=stop.name)


def reload_on_hangup(member: RunningMember | SeatProcess | None) -> None:
    """Let SIGHUP reload the configuration file of *member*, which is None during the start, and for a stream.

    If the signal comes from a closed terminal, it still ends the process.
    """
    had_terminal = os.isatty(2)

    def catch(_number: int, _frame: object) -> None:
        if had_terminal and not os.isatty(2):
            signal.raise_signal(signal.SIGTERM)
        elif member is not None:
            member.reload()

    signal.signal(signal.SIGHUP, catch)


def load_failpoints(logger: structlog.stdlib.BoundLogger) -> FaultInjector | None:
    """Return the failpoints if the environment contains any; otherwise None.  Raises StartError."""
    if not os.environ.keys() & {"GOFAIL_HTTP", "GOFAIL_FAILPOINTS"}:
        return None
    from actcd.daemon.failpoints.environment import failpoints_from_environment  # only needed for tests

    return failpoints_from_environment(os.environ, logger)

"""A member or a cluster inside another program, for test suites and for programs with an embedded store.

    with Node() as node:
        client = connect(node.endpoint)

The program's signals, garbage collector, other loggers and Pykka's registry remain as they are; only a low limit of
open files is raised.  Nodes that still run when the program exits are closed then.  Errors that prevent the start are
raised by start().  After a later crash, `failed` contains the exception, and stop() raises it.
"""

from __future__ import annotations

import json
import os
import sys
import threading
from abc import ABC, abstractmethod
from concurrent.futures import Future
from contextlib import ExitStack, suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Self

from actcd.actors.extensions.directory import Directory
from actcd.client.drivers.uwsgi_master import prepare_for_fork
from actcd.config.errors import ConfigError, Fault
from actcd.config.file import NOT_FOR_FILES, UNKNOWN_KEY
from actcd.config.load import load_file
from actcd.daemon.at_exit import AtExit
from actcd.daemon.bootstrap.own_data import expect_own_data
from actcd.daemon.embedded_settings import (
    absolute_path,
    actor_classes,
    path_setting,
    plain_settings,
    starting_anew,
    with_absolute_paths,
)
from actcd.daemon.logging.logger import make_logger
from actcd.daemon.process.actor_system import ThreadActorSystem
from actcd.daemon.process.rlimit import raise_limit_to
from actcd.daemon.process.system import SYSTEM_CLOCK, THIS_MACHINE
from actcd.daemon.server import REFUSALS, StartError, launch
from actcd.daemon.temporary_folder import TemporaryFolder
from actcd.daemon.wiring.extension_loader import find_extensions
from actcd.files.withheld import withhold_socket
from actcd.inputs.paths import forced, working_folder
from actcd.net.ports import check_port, reserve_port
from actcd.waiting import wait_for_event, wait_interruptibly

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from pathlib import Path
    from types import TracebackType

    import pykka
    import structlog

    from actcd.config.load import Loaded
    from actcd.config.schema import Config, Logging
    from actcd.core.clock import Clock
    from actcd.daemon.running_member import RunningMember
    from actcd.daemon.server import FaultInjector

READY_TIMEOUT_S = 30.0
STOP_TIMEOUT_S = 120.0
OPEN_FILES_MIN = 8192
"""Nodes share the program's limit of open files.  macOS' default of 256 is too low for a cluster and its clients."""

QUICK: Mapping[str, object] = {"heartbeat-interval": 50, "election-timeout": 500, "log-level": "error"}
"""Settings for test suites: short elections, and few log messages."""

ENDED_WITH_PROGRAM = "actcd: the program has ended, so its node stops; call wait_until_stopped() to serve, or close()\n"


class NodeError(Exception):
    """An actor of the node has crashed.  `__cause__` is its exception."""


class _Left(BaseException):
    """Raised where a process would exit."""


def _leave(code: int) -> None:
    raise _Left(code)


_launched: list[Node] = []
"""The nodes that have not been stopped."""

client_ports: set[int] = set()
"""The ports of all nodes that this program has created."""


def _close_launched() -> None:
    running = [node for node in list(_launched) if not node._is_inherited]  # noqa: SLF001 - its own module
    has_failed = hasattr(sys, "last_value")  # the program's traceback explains its end
    if running and not has_failed and not any(node._is_awaited for node in running):  # noqa: SLF001 - its own module
        with suppress(AttributeError, OSError, ValueError):  # standard error may be closed
            sys.stderr.write(ENDED_WITH_PROGRAM)
    with ExitStack() as nodes:
        for node in running:
            nodes.callback(node.close)


_at_exit = AtExit(_close_launched)


class ManagedServer(ABC):
    """A server for a ``with`` block, which starts it, and stops it in any case.

    Only the process that has started it can end it.  In a forked child, stop() and close() have no effect.
    """

    _process_id = 0
    """The process that has started it; 0 before that."""

    @property
    def _is_inherited(self) -> bool:
        return self._process_id not in {0, os.getpid()}

    @abstractmethod
    def start(self) -> Self:
        """Start it, and wait until it serves."""

    @abstractmethod
    def close(self) -> None:
        """Stop it, and release its resources.  Repeated calls have no effect."""

    def __enter__(self) -> Self:
        try:
            return self.start()
        except BaseException:
            self.close()
            raise

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        try:
            self.close()
        except BaseException:
            self.close()  # Ctrl+C may have interrupted it
            raise


class Node(ManagedServer):
    """One member.  Without a directory it is temporary, and its data is removed when it is closed.

    Call its methods from one thread at a time.
    """

    _faults: FaultInjector | None = None
    """Wraps the resources of a node in test suites, to inject faults."""

    clock: Clock = SYSTEM_CLOCK
    """The clock of its actors."""

    def __init__(
        self,
        data_dir: str | Path | None = None,
        *,
        name: str = "default",
        settings: Mapping[str, object] | None = None,
        extensions: Sequence[Mapping[str, object]] = (),
        port: int = 0,
    ) -> None:
        """Create it without starting it.

        *settings* are those of a configuration file, and *extensions* the entries below that key.  They can also
        contain paths, dataclasses, and a class as `actor`.  Clients reach it at *port*; 0 selects a free one, which
        stays the same after restarts.  Raises OSError if the port is in use, and ValueError for an empty *data_dir*.
        """
        if data_dir == "" or not (settings or {}).get("data-dir", True):  # both would use the current directory
            raise ValueError("the data directory has no name: name one, or leave it out for a temporary node")
        raise_limit_to(OPEN_FILES_MIN)
        if port:
            check_port(port)
        self._reservations = ExitStack()
        self.port, self.peer_port = port or self._reserve_port(), self._reserve_port()
        """Ports for clients, and for other members."""
        client_ports.add(self.port)
        self.name = name
        self._temporary: TemporaryFolder | None = None
        if data_dir is None:  # the start creates it: Ctrl+C may come before the caller can close the node
            self._temporary = TemporaryFolder()
            data_dir = forced(str(self._temporary.path))
        self.data_dir = absolute_path(data_dir)
        self._data_dir_setting = path_setting(data_dir)
        self._working_dir = working_folder()
        self._settings = with_absolute_paths(settings or {}) | ({"extensions": list(extensions)} if extensions else {})
        self.peer_url = f"http://127.0.0.1:{self.peer_port}"
        """URL for other members: that of the node, or of a proxy in front of it."""
        self._initial_cluster = ""
        self._directory = Directory()
        self._running: RunningMember | None = None
        self._host: ThreadActorSystem | None = None
        self._thread: threading.Thread | None = None
        self._stop_wanted = threading.Event()
        self._is_abandoned = self._is_awaited = False
        self._ready = threading.Event()
        self._over = threading.Event()
        self._error: BaseException | None = None

    @property
    def endpoint(self) -> str:
        """Address for clients: ``127.0.0.1:PORT``."""
        return f"127.0.0.1:{self.port}"

    @property
    def url(self) -> str:
        """URL for clients."""
        return f"http://{self.endpoint}"

    @property
    def failed(self) -> BaseException | None:
        """The exception of the actor that has crashed; None if none has.  After a crash, the node no longer serves."""
        return self._error

    def extension(self, name: str) -> pykka.ActorRef[Any]:
        """Return a reference to the extension *name*, which any thread can use.

        It stays valid across restarts of the extension and of the node, and its calls raise ActorDeadError while the
        extension does not run.  Raises LookupError unless the node was started with such an extension.
        """
        return self._directory.find(name)

    def config(self) -> Config:
        """Return its configuration.  Raises ConfigError."""
        return self._load().config

    def _load(self) -> Loaded:
        values = self.settings()
        machine = THIS_MACHINE._replace(
            read_bytes=lambda _path: json.dumps(values).encode(), working_dir=lambda: self._working_dir
        )
        loaded = load_file("settings", machine)
        # Unknown settings are ignored in a file, but are errors in a program.
        in_vain = [note.fields for note in loaded.notes if note.text in {UNKNOWN_KEY, NOT_FOR_FILES}]
        if in_vain:
            raise ConfigError(tuple(map(_unknown, in_vain)))
        return loaded

    def settings(self) -> dict[str, object]:
        """Return the contents of its configuration file.  Raises ConfigError."""
        given = plain_settings(self._settings)
        return {
            "name": self.name,
            "data-dir": self._data_dir_setting,
            "listen-client-urls": self.url,
            "advertise-client-urls": self.url,
            "listen-peer-urls": f"http://127.0.0.1:{self.peer_port}",
            "initial-advertise-peer-urls": self.peer_url,
            "initial-cluster": self._initial_cluster or f"{self.name}={self.peer_url}",
            **QUICK,
            **(given if self._temporary is None else starting_anew(given)),
        }

    def start(self, timeout_s: float = READY_TIMEOUT_S) -> Self:
        """Start it and wait until it serves.  Raises StartError, ConfigError, NodeError or TimeoutError."""
        try:
            self.launch()
            self.wait_until_ready(timeout_s)
        except BaseException:
            self.stop()
            raise
        return self

    def launch(self) -> None:
        """Start it without waiting until it serves, because one of several members may need the others for that."""
        assert self._thread is None, "it runs already"
        self._process_id = os.getpid()
        config = self.config()
        self._reserve_data_dir()
        logger = self._make_logger(config.logging)
        self._host = host = ThreadActorSystem(logger, _leave, self.clock)
        for event in (self._stop_wanted, self._ready, self._over):
            event.clear()
        self._error = None
        self._is_abandoned = False
        launched: Future[RunningMember] = Future()
        try:
            expect_own_data(self._load())
            # On this thread: the module that starts the node may contain the extensions, and be only partly imported.
            extensions = find_extensions(config.own.extensions, classes=actor_classes(self._settings.get("extensions")))
            given_up, directory = self._stop_wanted.is_set, self._directory
            begin = partial(
                launch, config, logger, host, given_up, self._faults, extensions, extension_directory=directory
            )
            # A daemon, like the threads that it starts: Python waits for all others before it calls atexit's functions.
            self._thread = threading.Thread(
                target=self._run, args=(begin, launched), name=f"Node {self.name}", daemon=True
            )
            _launched.append(self)
            _at_exit.cover_this_process()
            self._thread.start()
            prepare_for_fork(self._thread)
            wait_interruptibly(launched.exception, TimeoutError)  # not result(), which raises the start's own timeouts
            self._running = launched.result()
        except BaseException as error:
            self._finish()
            if isinstance(error, _Left):
                raise self._failure() from self._error
            if isinstance(error, REFUSALS) and not isinstance(error, StartError):
                raise StartError(str(error)) from error
            raise

    def wait_until_ready(self, timeout_s: float = READY_TIMEOUT_S) -> None:
        """Wait until it serves clients.  Raises NodeError or TimeoutError."""
        if not wait_for_event(self._ready, timeout_s):
            raise TimeoutError(f"the node {self.name} does not serve clients within {timeout_s} s")
        if self._error is not None:
            raise self._failure() from self._error

    def wait_until_stopped(self, timeout_s: float | None = None) -> bool:
        """Wait until it no longer serves, for any reason.  Return False if it still does after *timeout_s*."""
        self._is_awaited = True
        return wait_for_event(self._over, timeout_s)

    def stop(self) -> None:
        """Stop it gracefully.  No effect if it does not run.  Raises NodeError if it has crashed."""
        if self._thread is None or self._is_inherited:
            return
        self._finish()
        self._running = self._host = None
        if self._error is not None:
            raise self._failure() from self._error

    def abandon(self) -> None:
        """Stop it like a killed process: calls in flight get no response, and other members are not notified.

        It can be started again with its data.  No effect if it does not run.
        """
        self._is_abandoned = True
        self.stop()

    def close(self) -> None:
        """Stop it, release its ports, and remove the data of a temporary node."""
        if self._is_inherited:
            return
        try:
            self.stop()
        finally:
            self._finish()  # Ctrl+C may have interrupted the wait in stop()
            self._reservations.close()
            if self._temporary is not None:
                self._temporary.remove()

    def joins(self, initial_cluster: str) -> None:
        """Use *initial_cluster*, in the format of that setting."""
        self._initial_cluster = initial_cluster

    def _reserve_data_dir(self) -> None:
        if self._temporary is not None:
            self._temporary.reserve()

    def _reserve_port(self) -> int:
        return int(self._reservations.enter_context(withhold_socket(reserve_port())).getsockname()[1])

    def _finish(self) -> None:
        """Stop its thread, and wait for the end.  No effect if there is none."""
        thread = self._thread
        if thread is None:
            return
        assert self._host is not None, "launched without a host"
        self._stop_wanted.set()
        self._host.wake()
        # After Ctrl+C during the start, the thread may not run yet; it will then see the request to stop.  After Ctrl+C
        # during join(), Python considers the thread dead, so the event is checked, too.
        is_over = not thread.is_alive() or self._over.wait(STOP_TIMEOUT_S)
        self._thread = None
        with suppress(ValueError):  # Ctrl+C may have interrupted launch()
            _launched.remove(self)
        if not is_over:
            raise TimeoutError(f"the node {self.name} does not stop within {STOP_TIMEOUT_S} s")
        if thread.is_alive():
            thread.join()

    def _run(self, begin: Callable[[], RunningMember], launched: Future[RunningMember]) -> None:
        """Start it and serve, on a separate thread.

        Ctrl+C and other signals interrupt only the main thread, so they cannot leave a start half done.
        """
        if self._stop_wanted.is_set():
            self._over.set()
            return
        try:
            running = begin()
        except BaseException as error:  # noqa: BLE001 - raised by launch()
            self._over.set()
            launched.set_exception(error)
        else:
            launched.set_result(running)
            self._live(running)

    def _live(self, running: RunningMember) -> None:
        """Serve until it is stopped or an actor crashes."""
        host = self._host
        assert host is not None, "launched without a host"
        try:
            try:
                if running.open(self._stop_wanted.is_set):
                    if self._directory.classes:
                        host.settle()  # the extensions get their mailboxes before start() returns
                    self._ready.set()
                host.wait()
            except REFUSALS as refused:  # an error that appears only after the actors have started
                self._error = refused
            running.stop(patient=not self._is_abandoned)
        except _Left:
            self._error = host.crash[1] if host.crash is not None else None
            running.abandon()
        except BaseException as error:  # noqa: BLE001 - raised by stop()
            self._error = error
            running.abandon()
        finally:
            self._over.set()
            self._ready.set()  # end all waits for it

    def _make_logger(self, settings: Logging) -> structlog.stdlib.BoundLogger:
        return make_logger(settings, member=self.name)

    def _failure(self) -> NodeError:
        crash = None if self._host is None else self._host.crash
        if crash is not None:
            self._error = crash[1]
        return NodeError(f"the node {self.name} has failed: {self._error!r}")


class Cluster(ManagedServer):
    """Several members in one program, each a temporary Node.

    with Cluster(3) as cluster:
        client = connect(cluster.endpoints)
    """

    def __init__(
        self,
        size: int = 3,
        *,
        settings: Mapping[str, object] | None = None,
        extensions: Sequence[Mapping[str, object]] = (),
    ) -> None:
        """Create the members without starting them, with *settings* and *extensions* for all."""
        self._all = ExitStack()
        self.nodes = [
            Node(name=f"node{number}", settings=settings, extensions=extensions) for number in range(1, size + 1)
        ]
        initial_cluster = ",".join(f"{node.name}={node.peer_url}" for node in self.nodes)
        for node in self.nodes:
            node.joins(initial_cluster)
            self._all.push(node)

    @property
    def endpoints(self) -> list[str]:
        """Addresses for clients."""
        return [node.endpoint for node in self.nodes]

    def start(self, timeout_s: float = READY_TIMEOUT_S) -> Self:
        """Start all members and wait until all of them serve.  Raises the exceptions of Node.start."""
        with ExitStack() as begun:
            for node in self.nodes:
                begun.callback(node.stop)
                node.launch()
            for node in self.nodes:
                node.wait_until_ready(timeout_s)
            begun.pop_all()
        return self

    def close(self) -> None:
        """Stop all members, the last one first."""
        self._all.close()


def _unknown(fields: Mapping[str, object]) -> Fault:
    hint = f" (did you mean {fields['nearest']}?)" if "nearest" in fields else ""
    return Fault(str(fields["key"]), None, f"a configuration file has no setting {fields['key']}{hint}")


__all__ = ["Cluster", "ConfigError", "Node", "NodeError", "StartError"]

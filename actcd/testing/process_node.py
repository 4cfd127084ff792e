"""A node that runs as a separate process: an actcd, or a real etcd to check a suite against.

It supports everything that a node in the test process does, except for faults inside the node.
"""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, NoReturn, override

from actcd.cli.client.errors import CallError
from actcd.daemon.embed import READY_TIMEOUT_S, STOP_TIMEOUT_S, StartError
from actcd.daemon.temporary_folder import TemporaryFolder
from actcd.net.http_request import send_request
from actcd.net.tls.context import trusting_context
from actcd.testing.extensions import STATE
from actcd.testing.fault import Fault, UnsupportedError
from actcd.testing.log_tail import LogFile
from actcd.testing.node import Node, certificate_in
from actcd.testing.watchdog import Watchdog

if TYPE_CHECKING:
    from collections.abc import Sequence

POLL_S: Final = 0.01
ETCDS_OWN: Final = ("ETCD_", "ETCDCTL_")
"""Variables of the test process that a server would take as its settings."""


class ProcessNode(Node):
    """A member that runs *program*.  Call its methods from one thread at a time."""

    _needs_one_loop = False

    def __init__(self, program: Sequence[str], data_dir: str | Path | None = None, **options: Any) -> None:
        """Create it without starting it.  *program* is the command before ``--config-file``."""
        if options.get("snapshot") and Path(program[-1]).name != "actcd":
            raise UnsupportedError(f"{program[0]} cannot start with a snapshot: restore it, and pass its data_dir")
        if options.get("extensions") and Path(program[-1]).name != "actcd":
            raise UnsupportedError(f"{program[0]} has no extensions")
        super().__init__(data_dir, **options)
        self._program = program
        self._process: subprocess.Popen[bytes] | None = None
        self._watchdog: Watchdog | None = None
        self._files = TemporaryFolder()
        """Its log and its configuration file."""
        self.log = self._log = LogFile(self._files.path / "node.log")
        self._create_log()

    @property
    def is_running(self) -> bool:
        """Whether its process runs."""
        return self._process is not None and self._process.poll() is None

    def launch(self) -> None:
        """Start the process without waiting until it serves."""
        self._process_id = os.getpid()
        self.restore()
        self._create_log()
        if self.cacert is not None:  # the client that waits for the process needs it at once
            certificate_in(self.cacert.parent)
        self._watchdog = self._watchdog or Watchdog()
        environment = {name: value for name, value in os.environ.items() if not name.startswith(ETCDS_OWN)}
        if self._settings.get("extensions"):  # their modules may be beside the tests
            environment["PYTHONPATH"] = os.pathsep.join(filter(None, [environment.get("PYTHONPATH"), *sys.path]))
        config = self._log.path.with_suffix(".json")
        config.write_text(json.dumps(self.settings()))  # JSON is valid YAML
        with self._log.path.open("ab") as log:
            self._process = subprocess.Popen(  # noqa: S603 - the tests choose the program
                [*self._program, "--config-file", str(config)],
                cwd=self._working_dir or None,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                process_group=self._watchdog.process_group,
            )

    def wait_until_ready(self, timeout_s: float = READY_TIMEOUT_S) -> None:
        """Wait until it answers a linearizable read.  Raises StartError or TimeoutError."""
        deadline_s = time.monotonic() + timeout_s
        while True:
            if not self.is_running:
                raise StartError("\n".join([f"{self._program[0]} has exited:", *self._log.since(0)[-5:]]))
            try:
                self._store.check()
            except CallError:
                if time.monotonic() > deadline_s:
                    raise TimeoutError(f"the node {self.name} does not serve clients within {timeout_s} s") from None
                time.sleep(POLL_S)
            else:
                return

    def stop(self) -> None:
        """Send SIGTERM and wait for the end of the process.  No effect if it does not run."""
        self._end(signal.SIGTERM)

    def abandon(self) -> None:
        self._end(signal.SIGKILL)

    def close(self) -> None:
        """Kill it, release its ports, and remove its log and the data of a temporary node."""
        if self._is_inherited:
            return
        try:
            super().close()
        finally:
            watchdog, self._watchdog = self._watchdog, None
            if watchdog is not None:
                watchdog.close()
            self._files.remove()

    def pause(self) -> Fault:
        """Suspend the process with SIGSTOP."""
        assert self._process is not None, "it does not run"
        self._process.send_signal(signal.SIGSTOP)
        os.waitpid(self._process.pid, os.WUNTRACED)  # its threads may continue for a moment
        self._resume = lambda: self._signal(signal.SIGCONT)
        return Fault(self.resume)

    @override
    def extension(self, name: str) -> NoReturn:
        """Raise UnsupportedError: the extension is in another process."""
        self._inside("references to extensions")

    def _create_log(self) -> None:
        self._files.reserve()
        self._files.path.mkdir(0o700, exist_ok=True)
        self._log.path.touch()

    def _extension_states(self) -> list[str]:
        context = None if self.cacert is None else trusting_context(self.cacert)
        page = send_request("127.0.0.1", self.port, "/metrics", timeout_s=READY_TIMEOUT_S, context=context).page()
        return re.findall(rf'^{STATE}{{.*state="(.*?)"', page.decode(), re.MULTILINE)

    def _inside(self, what: str) -> NoReturn:
        raise UnsupportedError(f"only nodes in the test process support {what}: see --etcd-process and --etcd-binary")

    def _end(self, number: signal.Signals) -> None:
        if self._is_inherited:
            return
        self.resume()
        self._store.close()
        process, self._process = self._process, None
        if process is not None:
            process.send_signal(number)
            process.wait(STOP_TIMEOUT_S)

    def _signal(self, number: signal.Signals) -> None:
        if self._process is not None:
            self._process.send_signal(number)

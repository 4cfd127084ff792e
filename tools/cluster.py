"""Run several members on this machine until Ctrl-C: python -m tools.cluster config/cluster.yaml.

A file with the list `members` stands for all its seats, and any other for one member.
Each member is a process, whose log goes to NAME.log in the current folder.  If one cannot start, all are stopped.  If
one ends later, the others continue, so that you can watch how the cluster reacts.
"""

from __future__ import annotations

import json
import os
import shlex
import signal
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from actcd.config.errors import ConfigError
from actcd.config.load import load_file
from actcd.daemon.process.system import THIS_MACHINE

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

POLL_S = 0.05
STOP_TIMEOUT_S = 20.0
SLOW_START_S = 15.0
"""Time after which the members that are not ready are named."""
READY = b"READY=1"
FIRST_STEPS = """
The cluster is ready, and Ctrl-C stops it.

{table}

Try it in another terminal:

    {actcd} put greeting hello
    {actcd} status --cluster -w table

{url}/console shows what it is doing. Crash a member with `kill -9 {pid}`:
the others continue.

"""


class MemberPlan(NamedTuple):
    """How a member is started."""

    name: str
    url: str
    arguments: tuple[str, ...]


def plans_of(file: str) -> list[MemberPlan]:
    """Return the members that *file* describes.  Raises ConfigError."""

    def url_of(name: str) -> str:
        config = load_file(file, THIS_MACHINE._replace(host_name=lambda: name)).config
        return str(config.clustering.advertise_client_urls[0])

    config = load_file(file, THIS_MACHINE._replace(host_name=lambda: "")).config
    names = [seat.name for seat in config.seats.members]
    if not names or config.member.name in names:
        return [MemberPlan(Path(file).stem, url_of(""), ("--config-file", file))]
    return [MemberPlan(name, url_of(name), ("--config-file", file, "--name", name)) for name in names]


class Member:
    """The process of one member."""

    def __init__(self, plan: MemberPlan, folder: str, resources: ExitStack) -> None:
        """Start it.  It notifies a socket in *folder* when it is ready; *resources* closes that."""
        self.name, self.url, self.arguments = plan
        self.log = Path(f"{self.name}.log")
        self._is_ready = False
        self._notifications = resources.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        self._notifications.bind(path := f"{folder}/{self._notifications.fileno()}")
        self._notifications.setblocking(False)
        with self.log.open("ab") as log:
            self._log_start = log.tell()
            # In a session of its own, so that only this process receives Ctrl-C, and stops the members.
            self.process = subprocess.Popen(
                [sys.executable, "-m", "actcd", *plan.arguments],
                stdout=log,
                stderr=log,
                env={**os.environ, "NOTIFY_SOCKET": path},
                start_new_session=True,
            )

    def is_ready(self) -> bool:
        """Whether it has begun to serve clients.  Takes its notifications, because a full socket would block it."""
        with suppress(BlockingIOError):
            while True:
                self._is_ready |= self._notifications.recv(64) == READY
        return self._is_ready

    def has_ended(self) -> bool:
        """Whether the process has ended."""
        return self.process.poll() is not None

    def reason(self) -> str:
        """Return why the process has ended: a signal, or its last error or warning."""
        code = self.process.returncode
        if code < 0:
            return signal.strsignal(-code) or f"signal {-code}"
        for line in reversed(self.log.read_bytes()[self._log_start :].decode(errors="replace").splitlines()):
            try:
                fields = json.loads(line)
                if fields["level"] in {"fatal", "error"} or fields.get("event") == "member-removed":
                    return str(fields.get("error", fields["msg"]))
            except ValueError, TypeError, KeyError:
                return line
        return f"exit code {code}"


def main(config_files: Sequence[str]) -> int:
    """Run the members of *config_files*.  Return 0 after a signal, and 1 if the members end by themselves."""
    if not config_files:
        say("usage: python -m tools.cluster CONFIG_FILE...")
        return 2
    plans: list[MemberPlan] = []
    for file in config_files:
        try:
            plans += plans_of(file)
        except ConfigError as refused:
            say(f"{Path(file).stem} cannot start: {'; '.join(map(str, refused.faults))}")
            return 1
    signals: list[int] = []
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda caught, _frame: signals.append(caught))
    members: list[Member] = []
    with ExitStack() as resources:
        folder = resources.enter_context(tempfile.TemporaryDirectory(prefix="actcd-"))
        resources.callback(stop, members)
        members.extend(Member(plan, folder, resources) for plan in plans)
        say(f"Starting {', '.join(member.name for member in members)} ...")
        if wait_until_ready(members, lambda: bool(signals)):
            print_first_steps(members)
            report_ends(members, lambda: bool(signals))
    return 0 if signals else 1


def wait_until_ready(members: Sequence[Member], is_stopped: Callable[[], bool]) -> bool:
    """Return whether all *members* became ready before a signal came.  If one ends, print its reason."""
    slow_s: float | None = time.monotonic() + SLOW_START_S
    while not is_stopped():
        if ended := [member for member in members if member.has_ended()]:
            for member in ended:
                say(f"{member.name} cannot start: {member.reason()}\nIts log is {member.log}.")
            return False
        waiting = [member for member in members if not member.is_ready()]
        if not waiting:
            return True
        if slow_s is not None and time.monotonic() > slow_s:
            slow_s = None
            say(f"Not all members are ready yet: see {', '.join(str(member.log) for member in waiting)}.")
        time.sleep(POLL_S)
    return False


def print_first_steps(members: Sequence[Member]) -> None:
    """Print the addresses and processes of the *members*, and commands to try."""
    width = max(len(member.url) for member in members)
    rows = (f"    {each.name}  {each.url:{width}}  process {each.process.pid}  log {each.log}" for each in members)
    steps = FIRST_STEPS.format(table="\n".join(rows), actcd=program(), url=members[0].url, pid=members[-1].process.pid)
    sys.stderr.write(steps)


def report_ends(members: Sequence[Member], is_stopped: Callable[[], bool]) -> None:
    """Print a line for each member that ends.  Return when all have ended, or a signal came."""
    running = list(members)
    while running and not is_stopped():
        for member in running:
            member.is_ready()
        for member in [member for member in running if member.has_ended()]:
            running.remove(member)
            again = shlex.join([program(), *member.arguments])
            say(f"{member.name} has ended: {member.reason()}. To start it again: {again}")
        time.sleep(POLL_S)


def stop(members: Sequence[Member]) -> None:
    """End the processes of all *members*."""
    for member in members:
        member.process.terminate()
    for member in members:
        try:
            member.process.wait(STOP_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            member.process.kill()
            member.process.wait()
    say("All members are stopped.")


def program() -> str:
    """Return the path of the command actcd."""
    return os.path.relpath(Path(sys.executable).with_name("actcd"))


def say(line: str) -> None:
    """Print *line* for the user."""
    sys.stderr.write(f"{line}\n")


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

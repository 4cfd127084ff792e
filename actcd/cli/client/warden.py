"""The parent of the program of `actcd lock`, which ends that program and its children when the lock does.

It is a process with a session of its own, so it outlasts any signal to the command.  The program stays in the command's
process group, where a terminal and a shell reach it as they would without `lock`.

job.py runs this file as a script, with a socket and the program as its arguments.  It imports nothing of actcd, because
the program waits for its start.  The command sends lines of a word and a number:

    program N, all N    send the signal N to the program alone, or to its children, too
    others N            send it to those of them that have left the command's process group
    ending N            the next signal asks the program to end, so its children must not outlive it
    stop N              end the program and its children now
    lasts N             stop them in N milliseconds, unless another such line comes

At the end of that input, they are killed.  The answer is `exited CODE`, or `failed ERRNO`.
"""

from __future__ import annotations

import os
import select
import signal
import sys
import time
from collections.abc import Callable  # noqa: TC003 - typing is slow to import

STOP_S_MAX = 5.0
"""Seconds between SIGTERM and SIGKILL.  Docker kills a container after 10 s."""
POLL_S = 0.02
"""Seconds between checks for the end of the children."""

_PR_SET_PDEATHSIG, _PR_SET_CHILD_SUBREAPER = 1, 36
_OUTLASTED = (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM, signal.SIGUSR1, signal.SIGUSR2)


class Family:
    """A running program and its descendants."""

    def __init__(self, program: list[str]) -> None:
        """Start *program*.  Raises OSError."""
        self._group_id, self._session_id = os.getpgrp(), os.getsid(0)
        self.program_id = _spawn(program)
        self.code: int | None = None
        """The program's exit code, as subprocess gives it."""
        self._known: set[int] = set()
        """The members at the last look.  They stay members after their parent has ended."""

    def reap(self) -> None:
        """Collect the children that have ended."""
        try:
            while (ended := os.waitpid(-1, os.WNOHANG))[0]:
                if ended[0] == self.program_id:
                    self.code = os.waitstatus_to_exitcode(ended[1])
        except ChildProcessError:
            pass

    def signal_program(self, number: int) -> None:
        if self.code is None:
            _send(self.program_id, number)

    def signal_all(self, number: int) -> bool:
        """Send a signal to the program and its descendants; return whether it has reached any."""
        reached = [_send(each, number) for each in self._members()]
        return any(reached)

    def signal_others(self, number: int) -> None:
        """Send a signal to the processes that a terminal does not reach, such as `timeout` and its step."""
        for each in self._members():
            if _id_of(os.getpgid, each) != self._group_id:
                _send(each, number)

    def stop(self, first_signal: int) -> None:
        """Send *first_signal*, and SIGKILL to those that still run after STOP_S_MAX."""
        self.signal_all(first_signal)
        self.signal_all(signal.SIGCONT)
        deadline_s = time.monotonic() + STOP_S_MAX
        while self.signal_all(0 if time.monotonic() < deadline_s else signal.SIGKILL):
            time.sleep(POLL_S)

    def _members(self) -> list[int]:
        """Return the program and its living descendants.  An orphan in another session is a daemon, and left out."""
        self.reap()
        parents, own_id = _parents(), os.getpid()
        children = (each for each, parent in parents.items() if parent == own_id)
        orphans = {each for each in children if _id_of(os.getsid, each) == self._session_id}
        living = (self._known | orphans) & parents.keys()
        if self.code is None:  # also if the system lists no processes
            living.add(self.program_id)
        members = sorted(living)
        for member in members:  # grows meanwhile
            members += [each for each, parent in parents.items() if parent == member and each not in members]
        self._known = set(members)
        return members


def _spawn(program: list[str]) -> int:
    """Return the process id of *program*, which dies with this process on Linux.  Raises OSError.

    This process leaves the session before the program begins.  As a parent in another group of the same session, it
    would change the rules of job control for the command's group.
    """
    (errors, report), (has_left, leave) = os.pipe(), os.pipe()
    if not (process_id := os.fork()):
        try:
            os.close(leave)
            _control(_PR_SET_PDEATHSIG, signal.SIGKILL)
            for number in (signal.SIGPIPE, signal.SIGXFSZ):  # Python ignores them
                signal.signal(number, signal.SIG_DFL)
            if os.read(has_left, 1):
                os.execvp(program[0], program)  # noqa: S606 - chosen by the user
        except OSError as error:
            os.write(report, b"%d" % (error.errno or 0))
        finally:
            os._exit(127)
    os.setsid()
    os.write(leave, b".")
    os.close(report)
    if failure := os.read(errors, 16):
        raise OSError(int(failure), "exec")
    return process_id


def _control(option: int, value: int) -> None:
    """Call Linux's prctl.  Other systems have nothing like it."""
    if sys.platform == "linux":
        import ctypes

        ctypes.CDLL(None).prctl(option, value, 0, 0, 0)


def _parents() -> dict[int, int]:
    """Return the parent of each process that has not ended."""
    if sys.platform == "linux":  # small images have no ps
        if os.path.realpath("/proc/self") != f"/proc/{os.getpid()}":  # it is missing, or has another namespace's ids
            return {}
        rows = [(name, *_status_of(name)) for name in os.listdir("/proc") if name.isdigit()]  # noqa: PTH208
    else:
        with os.popen("/bin/ps -A -o pid= -o stat= -o ppid=") as listing:  # noqa: S605 - a constant
            rows = [tuple(line.split()) for line in listing]
    return {int(name): int(parent) for name, state, parent in rows if not state.startswith("Z")}


def _status_of(name: str) -> list[str]:
    """Return the state and the parent of a process."""
    try:
        with open(f"/proc/{name}/stat", encoding="latin-1") as file:  # noqa: PTH123 - pathlib is slow to import
            return file.read().rpartition(")")[2].split()[:2] or ["Z", "0"]
    except OSError:
        return ["Z", "0"]


def _id_of(get_id: Callable[[int], int], process_id: int) -> int | None:
    """Return the group or the session of a process; None if it has ended."""
    try:
        return get_id(process_id)
    except OSError:
        return None


def _send(process_id: int, number: int) -> bool:
    try:
        os.kill(process_id, number)
    except ProcessLookupError, PermissionError:
        return False
    return True


class _Orders:
    """Follows the lines of the command."""

    def __init__(self, family: Family) -> None:
        self._family = family
        self._unread = b""
        self._ends_s: float | None = None
        self.is_ending = False
        """Whether the program was asked to end."""
        self.stop_signal: int | None = None
        """The first signal of the stop, once that is due."""

    def wait_s(self) -> float | None:
        """Return the longest wait for the next line; None if there is no limit."""
        return None if self._ends_s is None else max(self._ends_s - time.monotonic(), 0.0)

    def take(self, data: bytes) -> None:
        """Follow the lines that *data* completes, up to a stop.  No data means the end of the input."""
        if not data:
            self.stop_signal = signal.SIGKILL
        *lines, self._unread = (self._unread + data).split(b"\n")
        for word, number in map(bytes.split, lines):
            if self.stop_signal is None:
                self._follow(word, int(number))

    def _follow(self, word: bytes, number: int) -> None:
        if word == b"program":
            self._family.signal_program(number)
        elif word == b"all":
            self._family.signal_all(number)
        elif word == b"others":
            self._family.signal_others(number)
        elif word == b"ending":
            self.is_ending = True
        elif word == b"lasts":
            self._ends_s = time.monotonic() + number / 1000
        else:
            self.stop_signal = signal.SIGTERM


def _serve(family: Family, command: int, wakes: int) -> None:
    """Follow the lines of the *command* until the program has ended, and then its children if they must."""
    orders = _Orders(family)
    while family.code is None:
        ready = select.select([command, wakes], [], [], orders.wait_s())[0]
        if wakes in ready:
            os.read(wakes, 4096)
        family.reap()
        if command in ready:
            orders.take(os.read(command, 4096))
        stop_signal = orders.stop_signal if ready else signal.SIGTERM  # without a new line in time, the lock has ended
        if stop_signal is not None:
            family.stop(stop_signal)
            return
    if family.code == -signal.SIGINT:  # the children have got it, too, and SIGTERM would cut their clean-up short
        family.stop(0)
    elif family.code < 0 or orders.is_ending:  # otherwise the program may have started them to outlive it
        family.stop(signal.SIGTERM)


def main(command: int, program: list[str]) -> None:
    """Run *program* for the socket *command*."""
    _control(_PR_SET_CHILD_SUBREAPER, 1)  # orphans become children of this process, and stay in sight
    os.set_inheritable(command, False)
    wakes, wake = os.pipe()
    os.set_blocking(wake, False)
    signal.set_wakeup_fd(wake, warn_on_full_buffer=False)
    for number in (signal.SIGCHLD, *_OUTLASTED):
        if number == signal.SIGCHLD or signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            signal.signal(number, lambda *_: None)
    try:
        family = Family(program)
    except OSError as error:
        os.write(command, b"failed %d" % (error.errno or 0))
        return
    _serve(family, command, wakes)
    # A program of another user cannot be signalled, and keeps the lock until it ends.
    code = os.waitstatus_to_exitcode(os.waitpid(family.program_id, 0)[1]) if family.code is None else family.code
    try:  # noqa: SIM105 - contextlib is slow to import
        os.write(command, b"exited %d" % code)
    except OSError:  # the command was killed
        pass


if __name__ == "__main__":
    main(int(sys.argv[1]), sys.argv[2:])

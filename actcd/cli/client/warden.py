"""The parent of the program of `actcd lock`, which ends that program and its children when the lock does.

It is a process of its own, outside of the command's process group, so it outlasts any signal to the command.  The
program stays in that group, where a terminal and a shell reach it as they would without `lock`.

job.py runs this file as a script, with a socket and the program as its arguments.  It imports nothing of actcd, because
the program waits for its start.  The command sends lines of a word and a number:

    program N, all N    send the signal N to the program alone, or to its children, too
    ending N            the program has been asked to end, so its children must not outlive it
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
        self.program_id = _spawn(program)
        self.code: int | None = None
        """The program's exit code, as subprocess gives it."""
        self._known = {self.program_id}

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
        """Send a signal to all of them; return whether it has reached any."""
        reached = [_send(each, number) for each in self._members()]
        return any(reached)

    def stop(self, first_signal: int) -> None:
        """Send *first_signal*, and SIGKILL to those that still run after STOP_S_MAX."""
        self.signal_all(first_signal)
        self.signal_all(signal.SIGCONT)
        deadline_s = time.monotonic() + STOP_S_MAX
        while self.signal_all(0 if time.monotonic() < deadline_s else signal.SIGKILL):
            time.sleep(POLL_S)
        self.reap()

    def _members(self) -> list[int]:
        """Return the living ones, parents first.  An orphan with a session of its own is a daemon, and left alone."""
        parents, own_id = _parents(), os.getpid()
        orphans = {each for each, parent in parents.items() if parent == own_id and _shares_session(each)}
        members = sorted((self._known | orphans) & parents.keys())
        for member in members:  # grows meanwhile
            members += [each for each, parent in parents.items() if parent == member and each not in members]
        self._known = set(members)
        return members


def _spawn(program: list[str]) -> int:
    """Return the process id of *program*, which dies with this process on Linux.  Raises OSError."""
    errors, report = os.pipe()
    if not (process_id := os.fork()):
        try:
            _control(_PR_SET_PDEATHSIG, signal.SIGKILL)
            for number in (signal.SIGPIPE, signal.SIGXFSZ):  # Python ignores them
                signal.signal(number, signal.SIG_DFL)
            os.execvp(program[0], program)  # noqa: S606 - chosen by the user
        except OSError as error:
            os.write(report, b"%d" % (error.errno or 0))
        finally:
            os._exit(127)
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


def _shares_session(process_id: int) -> bool:
    try:
        return os.getsid(process_id) == os.getsid(0)
    except OSError:
        return False


def _send(process_id: int, number: int) -> bool:
    try:
        os.kill(process_id, number)
    except (ProcessLookupError, PermissionError):
        return False
    return True


def _serve(family: Family, command: int, wakes: int) -> None:
    """Follow the lines of the *command* until the program has ended, and then its children if they must."""
    unread, is_ending, ends_s = b"", False, None
    while family.code is None:
        wait_s = None if ends_s is None else max(ends_s - time.monotonic(), 0.0)
        ready = select.select([command, wakes], [], [], wait_s)[0]
        if wakes in ready:
            os.read(wakes, 4096)
        family.reap()
        if command in ready:
            if not (data := os.read(command, 4096)):
                family.stop(signal.SIGKILL)
                return
            *lines, unread = (unread + data).split(b"\n")
            for word, number in map(bytes.split, lines):
                if word == b"program":
                    family.signal_program(int(number))
                elif word == b"all":
                    family.signal_all(int(number))
                elif word == b"ending":
                    is_ending = True
                    family.signal_all(signal.SIGCONT)  # a suspended process would not act on its signal
                elif word == b"lasts":
                    ends_s = time.monotonic() + int(number) / 1000
                else:
                    family.stop(signal.SIGTERM)
                    return
        elif not ready:
            family.stop(signal.SIGTERM)
            return
    if family.code == -signal.SIGINT:  # the children have got it, too, and SIGTERM would cut their clean-up short
        family.stop(0)
    elif family.code < 0 or is_ending:  # otherwise the program may have started them to outlive it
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
    os.setpgid(0, 0)
    _serve(family, command, wakes)
    # A program of another user cannot be signalled, and keeps the lock until it ends.
    code = os.waitstatus_to_exitcode(os.waitpid(family.program_id, 0)[1]) if family.code is None else family.code
    try:  # noqa: SIM105 - contextlib is slow to import
        os.write(command, b"exited %d" % code)
    except OSError:  # the command was killed
        pass


if __name__ == "__main__":
    main(int(sys.argv[1]), sys.argv[2:])

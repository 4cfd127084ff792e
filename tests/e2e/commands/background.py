"""Client commands that run beside a test, with their output in files."""

import os
import signal
import subprocess
from contextlib import ExitStack, suppress

from tests.e2e.harness import ACTCD, wait_for

PATIENCE_S = 60


class Background:
    """A command in a process group of its own, which includes its program."""

    def __init__(self, words, stem):
        self._out, self._err = stem.with_suffix(".out"), stem.with_suffix(".err")
        with self._out.open("ab") as out, self._err.open("ab") as err:
            self.process = subprocess.Popen(
                words, stdin=subprocess.PIPE, stdout=out, stderr=err, start_new_session=True
            )

    @property
    def lines(self):
        return self._out.read_text().splitlines()

    @property
    def errors(self):
        return self._err.read_text()

    def type(self, text):
        self.process.stdin.write(text.encode())
        self.process.stdin.flush()

    def wait_for(self, condition, what):
        """Wait for *condition*. Fails as soon as the command has ended without it."""

        def is_met():
            code = self.process.poll()
            met = condition()
            assert met or code is None, f"{what}: exit code {code}, {self.lines[-1:]}, {self.errors[-500:]}"
            return met

        wait_for(is_met, PATIENCE_S, what)

    def wait_for_line(self, line):
        self.wait_for(lambda: line in self.lines, f"{line!r} is printed")

    def exit_code(self):
        return self.process.wait(PATIENCE_S)

    def close(self):
        if self.process.poll() is None:
            with suppress(ProcessLookupError, PermissionError):  # it has just ended
                os.killpg(self.process.pid, signal.SIGKILL)
        self.process.stdin.close()
        self.process.wait()


class Backgrounds(ExitStack):
    """Starts commands, and kills them at its end."""

    def __init__(self, folder):
        super().__init__()
        self._folder = folder
        self.started = []

    def __call__(self, *words, tool=ACTCD):
        command = Background([*tool, *words], self._folder / f"command{len(self.started)}")
        self.started.append(command)
        self.callback(command.close)
        return command

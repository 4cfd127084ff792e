"""docs/tutorial.md: its commands run in one shell, and print what the page shows. Only the ports differ.

The commands of docs/proxies.md run after its first put.
"""

import os
import re
import select
import signal
import subprocess
import sys
import time
from contextlib import ExitStack, closing, suppress
from itertools import takewhile
from pathlib import Path

import pytest

from tests.e2e.harness import LONG_TIMEOUTS, reserve_neighbours, reserve_port, wait_for
from tests.e2e.installation.code_blocks import blocks

pytestmark = [pytest.mark.e2e, pytest.mark.long]

PATIENCE_S = 180.0
END = "end of the command\n"
OBSERVERS = ("actcd cluster status", "actcd archive history", "ETCDCTL_ENDPOINTS=")
"""These commands change nothing, and are repeated until they show the state that a slower reader would see."""


class Shell:
    def __init__(self, folder):
        environment = {name: value for name, value in os.environ.items() if not name.startswith("ETCD")}
        environment |= LONG_TIMEOUTS
        environment["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL}
        self.process = subprocess.Popen(["bash"], cwd=folder, env=environment, start_new_session=True, **pipes)

    def run(self, command):
        """Return the output of *command*, without the shell's notices about killed jobs."""
        print(time.strftime("%T"), command)  # a failure then shows which steps were slow
        os.write(self.process.stdin.fileno(), f"{{ {command}\n}} 2>&1 </dev/null; printf '{END}'\n".encode())
        output = ""
        while not output.endswith(END):
            assert select.select([self.process.stdout], [], [], PATIENCE_S)[0], (command, output)
            piece = os.read(self.process.stdout.fileno(), 65536)
            assert piece, (command, output)
            output += piece.decode()
        return re.sub(r"(?m)^bash: line \d+: +\d+ (Killed|Terminated).*\n", "", output.removesuffix(END))

    def close(self):
        with self.process, suppress(ProcessLookupError, PermissionError):
            os.killpg(self.process.pid, signal.SIGKILL)


def steps(page="tutorial.md"):
    """Return each command with its output. A command continues on indented lines, until its output begins."""
    session = "".join(blocks(page, "console"))
    assert session
    return re.findall(r"^\$ (.*\n(?: .*\n)*)((?:(?!\$ ).*\n)*)", session, re.MULTILINE)


def matches(output, shown):
    """`...` stands for any text in a line, or on a line of its own for any lines."""
    lines = (
        r"(?:.*\n)*" if line == "...\n" else re.escape(line).replace(r"\.\.\.", ".*") for line in shown.splitlines(True)
    )
    return re.fullmatch("".join(lines), output) is not None


def test_six_plain_commands_precede_the_first_put():
    before = list(takewhile(lambda command: not command.startswith("actcd put"), (each for each, _ in steps())))
    assert [command.split()[0] for command in before] == ["actcd"] * 4 + ["export", "actcd"]


@pytest.mark.timeout(900)  # above PATIENCE_S, so that a command that hangs is named
def test_the_tutorial_runs_as_written(tmp_path):
    with ExitStack() as stack:
        ports = {"23790": stack.enter_context(reserve_port()).getsockname()[1]}
        for n in "123":
            ports[f"{n}2379"], ports[f"{n}2380"] = stack.enter_context(reserve_neighbours())
        session = steps()
        after_put = [command.startswith("actcd put") for command, _ in session].index(True) + 1
        session[after_put:after_put] = steps("proxies.md")

        def here(text):
            return re.sub("|".join(ports), lambda port: str(ports[port[0]]), text)

        (tmp_path / "actcd.yaml").write_text(here(blocks("tutorial.md", "yaml")[0]))
        shell = stack.enter_context(closing(Shell(tmp_path)))
        for command, shown in (map(here, step) for step in session):
            if command.startswith(OBSERVERS):
                wait_for(lambda c=command, s=shown: matches(shell.run(c), s), PATIENCE_S, f"{command} shows {shown}")
            else:
                output = shell.run(command)
                assert matches(output, shown), f"$ {command}{output}"
            if command.startswith("actcd put /shop/tea 3"):
                program = "from actcd import Client; print(Client(timeout=60).get('/shop/tea').text)"
                assert shell.run(f'python -c "{program}"') == "3\n"
        assert shell.run("jobs -r") == ""

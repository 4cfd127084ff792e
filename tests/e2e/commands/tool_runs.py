"""Runs actcd's offline tools."""

import io
import subprocess
from contextlib import redirect_stderr, redirect_stdout

from actcd.cli.tools import programs


def run_tool(*arguments: object) -> subprocess.CompletedProcess[str]:
    """Run a tool like `actcd`, but in this process: starting Python takes longer than most tools do."""
    words = [str(argument) for argument in arguments]
    with redirect_stdout(io.StringIO()) as out, redirect_stderr(io.StringIO()) as err:
        code = programs.run(programs.TOOLS[words[0]], words[1:])
    return subprocess.CompletedProcess(words, code, out.getvalue(), err.getvalue())

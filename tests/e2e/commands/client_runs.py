"""Runs actcd's client commands."""

import io
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, redirect_stderr, redirect_stdout

import pytest

from actcd.cli.client import program
from tests.e2e.harness import LONG_TIMEOUTS


@contextmanager
def standard_input(content: bytes) -> Iterator[None]:
    """Use *content* as standard input."""
    before = sys.stdin
    sys.stdin = io.TextIOWrapper(io.BytesIO(content))
    try:
        yield
    finally:
        sys.stdin = before


@contextmanager
def named_etcdctl() -> Iterator[None]:
    """Run commands as through a link with that name."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sys, "argv", ["/usr/local/bin/etcdctl"])
        yield


def run_client(*arguments: str, stdin: str = "", **environ: str) -> subprocess.CompletedProcess[str]:
    """Run a client command like `actcd`, but in this process: starting Python would take longer than the call."""
    out = io.TextIOWrapper(io.BytesIO(), encoding="utf-8", errors="surrogateescape", write_through=True)
    with redirect_stdout(out), redirect_stderr(io.StringIO()) as err, standard_input(stdin.encode()):
        code = program.run(arguments, environ)
    out.seek(0)
    return subprocess.CompletedProcess(arguments, code, out.read(), err.getvalue())


def told(*arguments: str, stdin: str = "", **environ: str) -> str:
    """Run a command that must succeed, and return its output."""
    done = run_client(*arguments, stdin=stdin, **(LONG_TIMEOUTS | environ))
    assert (done.returncode, done.stderr) == (0, ""), arguments
    return done.stdout

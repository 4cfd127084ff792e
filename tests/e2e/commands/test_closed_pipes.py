"""Commands whose reader has left, or whose disk is full. Exit 0 still means success, and nothing prints a traceback."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.e2e.harness import ACTCD

pytestmark = pytest.mark.e2e


@pytest.mark.parametrize(
    ("line", "closed", "unbuffered", "code"),
    [
        ("--help", "stdout", "1", 0),
        ("dump-log {data} --raw", "stdout", "1", 0),
        ("cluster status --members=a=http://127.0.0.1:1", "stdout", "", 141),
        ("check-config missing.yaml", "stdout", "1", 1),
        ("check-config {file}", "stdout", "1", 0),
        ("hashkv missing", "stderr", "", 141),
    ],
)
def test_a_closed_pipe_hides_no_failure_and_fails_no_listing(server, line, closed, unbuffered, code):
    reading, writing = os.pipe()
    os.close(reading)
    with os.fdopen(writing, "wb") as pipe:
        streams = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, closed: pipe}
        words, environment = (
            line.format(data=server.data_dir, file=server.file).split(),
            os.environ | {"PYTHONUNBUFFERED": unbuffered},
        )
        done = subprocess.run([*ACTCD, *words], env=environment, check=False, timeout=120, **streams)
    assert (done.returncode, done.stderr or b"") == (code, b"")


LINES = (
    "dump-log {data}",
    "get k -w json --endpoints {endpoint}",
    "check-config {file}",
    "--help",
    "grpc-proxy --help",
)


@pytest.mark.parametrize("unbuffered", ["", "1"])
@pytest.mark.parametrize("line", LINES)
def test_a_command_fails_if_its_output_is_cut_off(server, tmp_path, line, unbuffered):
    """The file reaches its limit within a write."""
    words = line.format(data=server.data_dir, file=server.file, endpoint=server.endpoint).split()
    with (tmp_path / "out").open("wb") as file:
        file.seek((1 << 30) - 1)
        done = subprocess.run(
            ["bash", "-c", f'ulimit -f {1 << 20}; exec "$@"', "bash", *ACTCD, *words],
            env=os.environ | {"PYTHONUNBUFFERED": unbuffered},
            stdout=file,
            stderr=subprocess.PIPE,
            check=False,
            timeout=120,
        )
    assert done.returncode == 1
    assert re.fullmatch(rb"(Error: .*File too large\n)+", done.stderr)


def test_a_command_fails_if_it_cannot_even_write_its_error():
    with Path(os.devnull).open("rb") as read_only:
        done = subprocess.run([*ACTCD, "--version"], stdout=read_only, stderr=read_only, check=False, timeout=120)
    assert done.returncode == 1


def test_a_member_ends_by_its_signal_although_its_output_fails():
    program = (
        "from actcd.daemon.process.run import StopSignal\n"
        "stop = StopSignal(); stop.number = 15; print('buffered'); stop.raise_again()"
    )
    with Path(os.devnull).open("rb") as read_only:
        done = subprocess.run([sys.executable, "-E", "-c", program], stdout=read_only, check=False, timeout=120)
    assert done.returncode == -15

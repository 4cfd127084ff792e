"""`snapshot save` delivers the snapshot to standard output, a descriptor, a pipe or a device, and replaces none."""

import os
import signal
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from actcd import Client
from actcd.storage.bbolt.status import read_status
from tests.e2e.harness import ACTCD, LONG_TIMEOUTS, Server, actcd, running

pytestmark = pytest.mark.e2e

PATIENCE_S = 120.0
VALUE = os.urandom(1 << 20)
"""More than a pipe holds."""


@pytest.fixture(scope="module")
def sources(tmp_path_factory):
    """The flags for a running and for a stopped member, which both have revision 2."""
    live, stopped = (Server(actcd(), tmp_path_factory.mktemp("member")) for _ in range(2))
    with running(live), running(stopped):
        for member in (live, stopped):
            with Client(member.endpoint, timeout=PATIENCE_S) as client:
                client.put("a", VALUE)
        stopped.stop()
        yield {
            "running": [f"--endpoints={live.endpoint}"],
            "stopped": [f"--data-dir={stopped.data_dir}"],
        }


@pytest.fixture
def save(sources, tmp_path):
    """Return a function that runs the command in the test's folder, which also has its temporary files.

    The link `stdout` there stands for /dev/stdout, so that a fault cannot replace the machine's.
    """
    (tmp_path / "stdout").symlink_to("/dev/fd/1")

    def save(name, source="running", **options):
        return subprocess.run(
            [*ACTCD, "snapshot", "save", name, *sources[source]],
            cwd=tmp_path,
            env={**os.environ, **LONG_TIMEOUTS, "TMPDIR": str(tmp_path)},
            timeout=PATIENCE_S,
            check=False,
            **{"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, **options},
        )

    return save


def assert_is_snapshot(content, folder):
    (folder / "received").write_bytes(content)
    status = read_status(folder / "received")
    assert (status.revision, len(content) - status.size_bytes) == (2, 32), "it ends with its hash"


@pytest.mark.parametrize(("name", "source"), [("-", "running"), ("stdout", "running"), ("-", "stopped")])
def test_standard_output_gets_only_the_snapshot(save, tmp_path, name, source):
    done = save(name, source)
    assert (done.returncode, done.stderr.decode().splitlines()[0]) == (0, f"Snapshot saved at {name}")
    assert [(each.name, each.is_symlink()) for each in tmp_path.iterdir()] == [("stdout", True)]
    assert_is_snapshot(done.stdout, tmp_path)


def test_messages_are_left_out_if_they_would_follow_the_snapshot(save, tmp_path):
    done = save("-", stderr=subprocess.STDOUT)
    assert done.returncode == 0
    assert_is_snapshot(done.stdout, tmp_path)


def test_a_descriptor_of_a_file_is_written_at_its_position(save, tmp_path):
    with (tmp_path / "output").open("wb", buffering=0) as file:
        file.write(b"header")
        done = save(f"/dev/fd/{file.fileno()}", pass_fds=[file.fileno()])
    assert (done.returncode, done.stdout) == (0, b"")
    header, _, rest = (tmp_path / "output").read_bytes().partition(b"header")
    assert not header
    assert_is_snapshot(rest, tmp_path)


def test_standard_output_may_be_a_socket(save, tmp_path):
    ours, its = socket.socketpair()
    with ours, ours.makefile("rb") as reader, ThreadPoolExecutor(1) as pool:
        received = pool.submit(reader.read)
        with its:
            assert save("stdout", stdout=its).returncode == 0
        assert_is_snapshot(received.result(PATIENCE_S), tmp_path)


def test_a_named_pipe_gets_the_snapshot_and_stays(save, tmp_path):
    os.mkfifo(pipe := tmp_path / "pipe")
    with (tmp_path / "output").open("wb") as file, subprocess.Popen(["cat", pipe], stdout=file) as reader:
        try:
            assert (save("pipe").returncode, pipe.is_fifo()) == (0, True)
            reader.wait(PATIENCE_S)
        finally:
            reader.kill()
    assert_is_snapshot((tmp_path / "output").read_bytes(), tmp_path)


def test_a_device_is_written(save, tmp_path):
    (link := tmp_path / "null").symlink_to(os.devnull)
    assert (save("null").returncode, link.readlink()) == (0, Path(os.devnull))


@pytest.mark.parametrize("source", ["running", "stopped"])
def test_the_command_fails_if_its_reader_has_left(save, tmp_path, source):
    reading, writing = os.pipe()
    os.close(reading)
    with os.fdopen(writing, "wb") as pipe:
        done = save("-", source, stdout=pipe)
    assert (done.returncode, done.stderr) == (-signal.SIGPIPE, b"")
    assert [each.name for each in tmp_path.iterdir()] == ["stdout"]


def test_a_terminal_gets_no_snapshot(save):
    outer, inner = os.openpty()
    with os.fdopen(outer, "rb"), os.fdopen(inner, "wb") as terminal:
        done = save("-", stdout=terminal)
    assert (done.returncode, b"is a terminal" in done.stderr) == (1, True)


@pytest.mark.parametrize("name", ["-", "stdout"])
def test_a_closed_standard_output_is_no_success(save, name):
    done = save(name, preexec_fn=lambda: os.close(1))
    assert (done.returncode, b"is closed" in done.stderr) == (1, True)


def test_a_link_to_a_file_is_refused(save, tmp_path):
    (tmp_path / "real").write_text("yesterday")
    (tmp_path / "link").symlink_to("real")
    done = save("link", "stopped")
    assert (done.returncode, b"link: is a link" in done.stderr) == (1, True)
    assert (tmp_path / "link").read_text() == "yesterday"

"""The memory of a writer's process."""

import platform
import subprocess
import sys

import pytest

pytestmark = pytest.mark.e2e

WRITER = """
import os, sys, threading
from multiprocessing import Pipe

import structlog

from actcd.archive.buckets.objects import open_objects
from actcd.archive.writing import recording
from actcd.archive.writing.child_process import MemberSource
from actcd.archive.writing.options import Options
from actcd.daemon.process.memory import used_bytes
from tests.e2e.harness import wait_for

{}

threading.excepthook = lambda failure: (sys.excepthook(*failure[:3]), os._exit(1))
recording.TRIM_S = 0
member, line = Pipe()
objects = open_objects(sys.argv[1])
writer = recording.Recording(MemberSource(line), objects, Options("one"), structlog.get_logger())
threading.Thread(target=lambda: (job(), os._exit(0))).start()
writer.run()
"""
PEAK = """
def job():
    bytes(30 << 20)  # once this is freed, glibc takes smaller blocks from its heaps
    before = used_bytes()
    blocks = [b"x" * (10 << 20) for _ in range(4)]
    del blocks
    wait_for(lambda: used_bytes() < before + (10 << 20), 20, "the return of the memory")
"""


@pytest.fixture
def run_in_writer(tmp_path, pytestconfig):
    """Runs the function `job` of a source text on a thread of a writer's process, and returns the exit status."""
    return lambda text: subprocess.call(
        [sys.executable, "-c", WRITER.format(text), tmp_path], cwd=pytestconfig.rootpath
    )


@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="needs Linux with glibc")
def test_memory_that_a_thread_has_freed_returns_to_the_system(run_in_writer):
    assert run_in_writer(PEAK) == 0

"""The priorities of a member's threads."""

import os
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from actcd.daemon.process.merge_priority import NICENESS

pytestmark = pytest.mark.e2e


@pytest.mark.skipif(sys.platform != "linux" or not os.access("/dev/shm", os.W_OK), reason="needs Linux and /dev/shm")
def test_only_the_thread_for_merges_has_a_lower_priority(server):
    usual = os.getpriority(os.PRIO_PROCESS, server.pid)
    if usual + NICENESS > 19:
        pytest.skip("the tests have a low priority themselves")
    priorities = []
    for task in Path(f"/proc/{server.pid}/task").iterdir():
        with suppress(ProcessLookupError):  # a thread that has just ended
            priorities.append(os.getpriority(os.PRIO_PROCESS, int(task.name)))
    assert [each for each in priorities if each != usual] == [usual + NICENESS]

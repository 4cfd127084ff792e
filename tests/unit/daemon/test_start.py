"""Tasks before a member serves: releasing unused space, locking memory, and importing little."""

from __future__ import annotations

import subprocess
import sys

import structlog

from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.progress import ignore_progress
from actcd.daemon.bootstrap.storage import defragment
from tests.support.linux import needs_linux

MEGABYTE = 1 << 20


class Sparse(MemoryBackend):
    """A Backend with this much unused space."""

    def __init__(self, unused_bytes: int) -> None:
        super().__init__()
        self.unused_bytes = unused_bytes
        self.compactions = 0

    def files_bytes(self) -> int:
        return 10 * MEGABYTE + self.unused_bytes

    def files_in_use_bytes(self) -> int:
        return 10 * MEGABYTE

    def compact(self, progress: object) -> None:
        assert progress is ignore_progress
        self.compactions += 1
        self.unused_bytes = 0


def told_by(backend: Sparse, threshold_megabytes: int) -> list[str]:
    log = structlog.testing.LogCapture()
    defragment(backend, threshold_megabytes, structlog.stdlib.BoundLogger(None, [log], {}), ignore_progress)
    return [str(entry["event"]) for entry in log.entries]


def test_a_start_releases_space_above_the_threshold() -> None:
    """No client is served in that time, so it happens only where it is worthwhile. The log has the decision."""
    below, above, off = Sparse(5 * MEGABYTE - 1), Sparse(5 * MEGABYTE), Sparse(100 * MEGABYTE)
    assert told_by(below, 5) == ["skipping defragmentation"]
    assert told_by(above, 5) == ["finished defragmenting directory"]
    assert told_by(off, 0) == []
    assert (below.compactions, above.compactions, off.compactions) == (0, 1, 0)


LOCKS = """
import resource
from actcd.daemon.process.system import lock_memory
try:
    lock_memory()
except OSError as error:
    print("refused", error.errno)
else:
    print([line.split()[1] for line in open("/proc/self/status") if line.startswith("VmLck")][0])
"""


@needs_linux
def test_memory_is_locked_or_the_error_is_reported() -> None:
    """A swapped-out page would delay elections. The test uses a separate process, because locking cannot be undone."""
    done = subprocess.run([sys.executable, "-c", LOCKS], capture_output=True, text=True, timeout=60, check=True)
    told = done.stdout.split()
    assert told[0] == "refused" or int(told[0]) > 0, done


def test_a_member_loads_no_unnecessary_library() -> None:
    """Imports take most of the start, and of the memory. A plain member needs no keys, and no other engine."""
    code = (
        "import sys, actcd.cli.serve.main, actcd.daemon.process.run\n"
        "with actcd.Node(): print(*{name.partition('.')[0] for name in sys.modules})"
    )
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, timeout=60, check=True)
    loaded = set(done.stdout.split())
    assert "structlog" in loaded
    assert not loaded & {"cryptography", "jwt", "grpc", "prometheus_client", "opentelemetry", "dns"}

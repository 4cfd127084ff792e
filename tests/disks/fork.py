"""The start of the sweep's processes. Sizes and pauses are reduced, so that rare work happens at once."""

import ctypes
import tempfile
from functools import partial

import actcd.daemon.process.run  # first, for the compiled modules

# isort: split
import actcd.cli.archive
import actcd.cli.cert.folder
import actcd.cli.client.program
import actcd.cli.serve.main
import actcd.cli.tools.programs
import actcd.config.file
import actcd.daemon.seats.process  # noqa: F401 - the forks need not import these
from actcd.archive.timelines import upkeep
from actcd.archive.writing.jobs import maintain
from actcd.cli.cluster import asking
from actcd.core.mvcc.index import saving
from actcd.daemon import server
from actcd.files import filesystem
from actcd.storage import leveldb_rows
from actcd.wal.segment import SEGMENT_SIZE_BYTES
from tests.e2e import forked

SEGMENT_BYTES = 256 << 10
UNSAVED_BYTES_MIN = 1 << 20
"""A running member saves its index after about 500 changes, and a stop after 60."""
GARBAGE_BYTES_MIN = 8000


def run(arguments, environment, log, errors):
    preallocate, merges = filesystem.preallocate, upkeep.merges
    server.BootstrapEnv = partial(server.BootstrapEnv, segment_size_bytes=SEGMENT_BYTES)
    filesystem.preallocate = lambda file, size: preallocate(file, SEGMENT_BYTES if size == SEGMENT_SIZE_BYTES else size)
    maintain.ROUND_S, asking.ROUNDS_APART_S = 0.25, 0.05
    upkeep.merges = lambda timeline, now_ms: merges(timeline, now_ms + 3 * upkeep.MINUTE_MS)
    leveldb_rows.GARBAGE_BYTES_MIN = GARBAGE_BYTES_MIN
    saving.UNSAVED_BYTES_MIN = UNSAVED_BYTES_MIN
    tempfile.tempdir = environment["TMPDIR"]
    if environment["SWEEP_DISK"]:
        ctypes.CDLL(None).watch_disk(environment["SWEEP_DISK"].encode(), environment["SWEEP_ADDRESS"].encode())
    forked.run(arguments, environment, log, errors)

"""The rule for holes also holds for the order of records and syncs of a real etcd."""

import re
import shutil
from concurrent.futures import ThreadPoolExecutor
from random import Random
from subprocess import PIPE, Popen

import pytest

from actcd import Client
from actcd.files.filesystem import DISK
from actcd.wal.log import segment_content
from actcd.wal.record import RecordReader
from tests.e2e.harness import real_etcd
from tests.support.linux import needs_linux
from tests.support.torn_logs import check_holes, check_torn_writes

pytestmark = [pytest.mark.extended, needs_linux]


def synced_offsets(trace, end):
    """Return the ends of the log at its syncs, from a *trace* whose last write ends at *end*."""
    offsets = set()
    for size in reversed(re.findall(r'fdatasync\(|write\(\d+, ""\.\.\., (\d+)', trace)):
        if size:
            end -= int(size)
        else:
            offsets.add(end)
    return sorted(offsets)


@pytest.mark.skipif(shutil.which("strace") is None, reason="strace is not installed")
def test_etcds_torn_writes_are_no_holes_but_earlier_zeros_are(make_server, tmp_path):
    server, random, trace = make_server(real_etcd(), {"snapshot-count": 20}), Random(1), tmp_path / "trace"
    [segment] = server.data_dir.rglob("*.wal")
    command = ["strace", "-f", "-s0", "-ewrite,fdatasync", f"-P{segment}", f"-o{trace}", f"-p{server.process.pid}"]
    with Popen(command, stderr=PIPE, text=True) as tracer, Client(server.endpoint) as client:
        assert "attached" in tracer.stderr.readline()
        values = [random.randbytes(random.choice((1, 100, 2000))) for _ in range(150)]
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda value: client.put("key", value), values))
        for _ in range(5):
            client.put("key", "last")
        server.stop()
    reader = RecordReader("", data := segment_content(segment, DISK), None)
    list(iter(reader.next, None))
    synced = synced_offsets(trace.read_text(), reader.offset)
    assert len(synced) > 20
    check_torn_writes(data, synced, random)
    check_holes(data[: reader.offset], data.index(b"last"))

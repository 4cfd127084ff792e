"""Records a server in an archive, and compares the two."""

import threading
from contextlib import contextmanager

import structlog
from obstore.store import MemoryStore

from actcd.archive.buckets.objects import Bucket
from actcd.archive.errors import ObjectsError
from actcd.archive.format.catalog import Catalog
from actcd.archive.reading.archive import Archive
from actcd.archive.writing.options import Options
from actcd.archive.writing.recording import Recording, read_clocks
from actcd.archive.writing.source import ClientSource
from actcd.client import Delete, Put
from actcd.client.settings import read_settings
from actcd.proto import rpc_pb2 as rpc
from tests.e2e.client import connect

WAIT_S = 20.0


class MemoryBucket(Bucket):
    """A bucket in memory that can be made unavailable."""

    def __init__(self):
        super().__init__(MemoryStore(), "memory:")
        self.is_down = False

    def _errors(self, path="", *, creates=False):
        if self.is_down:
            raise ObjectsError("memory: is down")
        return super()._errors(path, creates=creates)

    @property
    def catalog(self):
        return Catalog.of(self.list())

    def holds(self, revision):
        return not self.is_down and self.catalog.latest() >= revision


@contextmanager
def recording(server, objects, name="one", clocks=read_clocks, timeout_s=5.0, **options):
    """Record *server* during the block. Gives the recording and its log."""
    log = []
    logger = structlog.stdlib.BoundLogger(None, [lambda _, level, event: log.append((level, event)) or drop()], {})
    made = Recording(source_of(server, timeout_s), objects, Options(name, every_s=0.02, **options), logger, clocks)
    thread = threading.Thread(target=made.run)
    thread.start()
    try:
        yield made, log
    finally:
        made.stop()
        thread.join(WAIT_S)
        assert not thread.is_alive()


def source_of(server, timeout_s=5.0):
    return ClientSource(
        read_settings(server.endpoint, None, None, timeout_s, timeout_s, None, None, None, "", verify=True)
    )


def drop():
    raise structlog.DropEvent


def assert_equal(server, objects, revision=0):
    """The archive holds exactly the keys of the server, and its history since the last compaction."""
    archive = Archive(objects, timeline=Catalog.of(objects.list()).newest.number)
    point = archive.point(revision or None)
    with connect(server.endpoint) as stubs:
        expected = stubs.maintenance.HashKV(rpc.HashKVRequest(revision=point.revision))
    assert archive.state(point).hash(expected.compact_revision).hash == expected.hash


def random_change(client, chance, lease):
    """Change some keys at one revision."""
    keys = chance.sample([f"key/{number}" for number in range(9)], chance.randint(1, 4))
    client.txn(
        then=[
            Put(key, chance.randbytes(8), lease if chance.random() < 0.3 else 0)
            if chance.random() < 0.7
            else Delete(key)
            for key in keys
        ]
    )

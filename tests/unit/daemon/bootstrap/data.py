"""The data directory of member a in the cluster of a, b and c, on a disk in memory."""

from contextlib import closing
from pathlib import Path
from random import Random

import structlog

from actcd.config.schema import Config
from actcd.config.urls import parse_initial_cluster, parse_urls
from actcd.core.membership.member import Member
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.raft.messages import HardState
from actcd.daemon.bootstrap.datadir import Content, DataDirectory
from actcd.daemon.bootstrap.storage import BootstrapEnv, bootstrap_storage
from actcd.proto.rpc_pb2 import PutRequest
from tests.support.entries import Log, contents
from tests.support.memory_filesystem import MemoryFileSystem

DIRECTORY = DataDirectory(Path("/data"), Path("/data/member/wal"), Content.MEMBER, -1)
A, B, C = MEMBERS = tuple(
    Member.new(name, [f"http://m{number}:1"], "etcd-cluster") for number, name in enumerate("abc", 1)
)


def configured(**groups):
    """Return the configuration of a. Each argument has the changed settings of one group."""
    cluster = parse_initial_cluster("a=http://m1:1,b=http://m2:1,c=http://m3:1")
    config = Config()
    own = {
        "member": {"name": "a"},
        "clustering": {"initial_cluster": cluster, "initial_advertise_peer_urls": parse_urls("http://m1:1")},
    }
    for name, settings in (*own.items(), *groups.items()):
        config = config._replace(**{name: getattr(config, name)._replace(**settings)})
    return config


FORCED = configured(unsafe={"force_new_cluster": True})


class Backend(MemoryBackend):
    """Closing a real one undoes its changes, unless it was accepted."""

    is_open = is_accepted = False

    def accept(self, _progress):
        self.is_accepted = True

    def close(self):
        self.is_open = False


class Data:
    """Entries 1 to 3 add the members. Each later one puts a key, and fills more than a sector of the log."""

    def __init__(self):
        self.fs, self.backend = MemoryFileSystem(), Backend()
        self.fs.make_folder(DIRECTORY.snap)
        self.entries = []

    def start(self, config=None, changes_count=None, **env):
        """End the last process, and return the member of a new one. The power fails after *changes_count* changes."""

        def open_backend(path, _make_room):
            self.fs.make_folder(path)
            self.backend.is_open = True
            return self.backend

        self.fs.end_process()
        self.backend.close()
        self.backend.is_accepted = False
        self.fs.changes_left = changes_count
        logger = structlog.stdlib.BoundLogger(None, [structlog.testing.LogCapture()], {})
        env = BootstrapEnv(self.fs, open_backend, Random(1), segment_size_bytes=1 << 15, **env)
        self.member = bootstrap_storage(config or configured(), DIRECTORY, env, logger)
        assert self.backend.is_accepted
        log = self.member.raft.log
        self.entries = list(log.entries(log.first, log.last + 1))
        return self.member

    def append(self, up_to, term=2):
        """Commit entries after those of the start, with a sync for each."""
        first = self.member.last_index + 1
        log = Log(first=first)
        for index in range(first, up_to + 1):
            self.entries.append(log.request(term, put=PutRequest(key=b"key%d" % index, value=b"v" * 1500))[0])
            self.member.wal.append(self.entries[-1:], HardState(term, 0, index))
            self.member.wal.sync()

    def apply(self, up_to, *, sync=True):
        applier = self.member.applier
        for entry in self.entries:
            if applier.store.applied_index < entry.index <= up_to:
                applier.apply([entry], entry.term)
        applier.store.flush(sync=sync)

    def save_snapshot(self):
        snapshot = self.member.applier.raft_snapshot()
        self.member.snapshots.save(snapshot)
        self.member.wal.append((), None, snapshot)
        self.member.wal.sync()

    def lose_power(self):
        self.fs.crash()
        self.backend.crash()

    def write(self, path, content, at=0):
        with closing(self.fs.open(path) if self.fs.exists(path) else self.fs.create(path)) as file:
            file.write_at(at, content)

    def read(self, path):
        with closing(self.fs.open_to_read(path)) as file:
            return file.read_at(0, file.size())

    def everything(self):
        """Return the contents of the log, the snapshots and the store."""
        paths = [folder / name for folder in (DIRECTORY.wal, DIRECTORY.snap) for name in self.fs.list(folder)]
        return {path: self.read(path) for path in paths}, contents(self.backend)


def founded(last=9, applied=9):
    """Return the data of a founder whose log ends at *last*."""
    data = Data()
    data.start()
    data.append(last)
    if applied:
        data.apply(applied)
    return data

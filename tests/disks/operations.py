"""Operations in which one call fails, or kills its process: the choice of these points, and those of members."""

import os
import re
import shutil
import signal
import time
from contextlib import closing, contextmanager, suppress
from typing import ClassVar

from actcd.archive.buckets.objects import Folder
from actcd.archive.format.catalog import Catalog
from actcd.core.mvcc.index.saving import REBUILD_MARK
from actcd.storage.leveldb import open_leveldb
from actcd.storage.leveldb_rows import BOOKKEEPING_BYTES_MAX
from tests.disks.disk import Point
from tests.disks.lab import Failed, until
from tests.disks.oracle import LEASE, Scenario, encoded
from tests.support.first_layout import move_records_to_rows
from tests.support.second_layout import to_second_layout

FAULTS = {
    "create": "kill ENOSPC",
    "write": "torn short EIO ENOSPC",
    "sync": "EIO ENOSPC evicted",
    "rename": "kill ENOSPC",
    "remove": "kill EIO",
    "mkdir": "kill ENOSPC",
    "link": "kill ENOSPC",
    "truncate": "kill EIO",
    "allocate": "EIO ENOSPC",
    "open": "EMFILE",
    "map": "ENOMEM",
    "lock": "ENOLCK",
}
"""All other calls fail with EIO."""
CHECKED = re.compile(r"\.(db|ldb|records|index|keys|seg)$|/snapshot$|incoming|^/tmp/#+$")
"""Files of which a read may also return wrong bytes. Others have no checksums, or a wrong end counts as torn."""
REPETITIONS_MAX = {"sync": 8, "rename": 8, "read": 5, "write": 3, "create": 3, "remove": 3}
"""A call that is made more often on one kind of file fails this many times, from first to last; by default, 2."""


class Operation(Scenario):
    gate = ""
    """Calls before the first one on such a path belong to other operations."""
    wanted = ""
    """So do calls whose paths do not match."""
    has_lost_log = False

    def prepare(self):
        self.fill(self.lab.member())

    def points(self):
        self.run(None)
        for (call, kind), count in list(self.lab.disk.counts.items()):
            faults = FAULTS.get(call, "EIO").split() + ["garbled"] * bool(call == "read" and CHECKED.search(kind))
            steps = REPETITIONS_MAX.get(call, 2)
            numbers = sorted({1 + (count - 1) * step // (steps - 1) for step in range(steps)})
            if re.search(self.wanted, kind):
                yield from (Point(fault, call, kind, number) for number in numbers for fault in faults)

    @staticmethod
    def parse(text):
        *words, number = text.split()
        return Point(*words, int(number))

    @contextmanager
    def fault(self):
        with self.lab.disk.failing(self.point, self.gate), suppress(Failed):
            yield

    def expect_recovery(self, *, was_serving=False):
        """The member has all writes and takes new ones: now or after a restart, and again after a reboot."""
        member = self.member

        def works():
            return member.has_ended or (self.history.write(member) and self.history.check(member))

        assert until(works), f"HANG: {member.process.error}"
        self.wait_for_snapshot()
        self.expect_clear_end(member.process)
        if member.has_ended:
            is_disk_full = self.point is None or self.point.fault in {"ENOSPC", "short"}
            assert not (was_serving and is_disk_full), f"ENDS: {member.process.error}"
            if self.lab.disk.has_lost_pages:  # a start must not trust them either
                self.history.write(member.up())
        member.kill()
        self.lab.disk.reboot()
        self.expect_data(member.up())
        is_replayed = "store-replayed" in member.process.output and not self.has_lost_log
        assert not is_replayed, "LOST: the store lacked writes that a raft snapshot had declared durable"

    def wait_for_snapshot(self):
        """Write until a raft snapshot shows that the member trusts its store's files."""
        member, text = self.member, "saved raft snapshot"
        before = member.process.output.count(text)

        def is_saved():
            return member.has_ended or (self.history.write(member, 7) and member.process.output.count(text) > before)

        assert until(is_saved), f"HANG: {member.process.error}"


class FirstStart(Operation):
    def prepare(self):
        self.member = self.lab.member(wal_dir=str(self.lab.root / "volume"))

    def attempt(self):
        with self.fault():
            self.member.launch()
            self.member.serves()
        self.expect_recovery()


class Restart(FirstStart):
    def prepare(self):
        self.fill(self.lab.member(), signal.SIGKILL)
        with max(self.lab.root.rglob("*.wal")).open("r+b") as file:  # a torn write
            file.seek(240 << 10)
            file.write(b"x" * 512)


class Replay(FirstStart):
    """A cleaner has deleted LevelDB's log."""

    gate, has_lost_log = ".wal", True

    def prepare(self):
        self.fill(self.lab.member(max_snapshots=1), signal.SIGKILL)
        for path in self.lab.root.rglob("*.log"):
            path.unlink()


class ForceNewCluster(FirstStart):
    wanted = "/wal|/snap"

    def prepare(self):
        self.member = self.lab.cluster("abc")[0]
        until(lambda: self.history.write(self.member, 30))
        self.member.settings["force-new-cluster"] = True


class Running(Operation):
    def attempt(self):
        self.member.up()
        with self.fault():
            self.work(self.member)
        self.expect_recovery(was_serving=True)

    def wait(self, condition):
        """Wait for work in the background, which a fault may postpone for long."""
        until(lambda: self.member.has_ended or self.lab.disk.has_failed or condition())


class Stop(Operation):
    def attempt(self):
        self.history.write(self.member.up(), 2)
        with self.fault():
            self.member.stop()
        self.expect_recovery()


class Rotation(Running):
    def prepare(self):
        self.fill(self.lab.member(max_wals=1, max_snapshots=1, wal_dir=str(self.lab.root / "volume")))

    def work(self, member):
        first = min(self.lab.root.rglob("*.wal"))
        self.history.write(member, 2, 128)  # several pages of LevelDB's log
        self.history.write(member, 40, size=3000)
        self.wait(lambda: not first.exists() or not self.history.write(member))


class Defrag(Running):
    wanted = "/db"

    def work(self, member):
        self.history.write(member, 6, 100)
        member.call("kv/compaction", revision=self.history.revision, physical=True)
        member.call("maintenance/defragment")


class LargeDeletion(Running):
    """The files are near the quota, and the tombstones of a deletion are encoded while they are written."""

    wanted = "/db"
    RANGE: ClassVar = {"key": encoded("z"), "range_end": encoded("{")}

    def prepare(self):
        member = self.lab.member(quota_backend_bytes=480_000)
        self.fill(member)
        puts = [{"request_put": {"key": encoded(f"z{number:03d}" * 150), "lease": LEASE}} for number in range(100)]
        member.up().call("kv/txn", success=puts)
        member.stop()

    def work(self, member):
        self.history.write(member)
        time.sleep(0.5)  # the store compares its files with the quota on its ticks
        member.call("kv/deleterange", **self.RANGE)
        self.is_deleted = True
        self.wait_for_snapshot()

    def attempt(self):
        self.is_deleted = False
        super().attempt()
        found = self.member.call("kv/range", **self.RANGE, count_only=True).get("count", "0")
        attached = self.member.call("lease/timetolive", ID=LEASE, keys=True).get("keys", ())
        is_right = found == "0" or (found == "100" and not self.is_deleted)
        assert is_right, f"WRONG: {found} of 100 deleted keys exist"
        assert len(attached) == int(found), f"WRONG: the lease has {len(attached)} of {found} keys"


class Rebuild(FirstStart):
    """The start after a check has found the index wrong."""

    wanted = "/db"

    def prepare(self):
        self.fill(self.lab.member())
        with closing(open_leveldb(self.member.data_dir / "member" / "db")) as backend:
            backend.write([(REBUILD_MARK, b"")])


class Conversion(FirstStart):
    """The store has its records as rows of LevelDB, like one of the first layout."""

    wanted = "/db"

    def prepare(self):
        self.fill(self.lab.member())
        move_records_to_rows(self.member.data_dir / "member" / "db")


class SecondConversion(FirstStart):
    """The store has the second layout, and removed records."""

    wanted = "/db"

    def prepare(self):
        self.fill(self.lab.member())
        self.member.up().call("kv/compaction", revision=self.history.revision, physical=True)
        self.member.stop()
        to_second_layout(self.member.data_dir / "member" / "db")


class SaveIndex(Running):
    """A running member replaces its saved index."""

    wanted, gate = r"/db$|\.keys|\.log", ".keys"

    def work(self, member):
        (old,) = member.data_dir.glob("member/db/*.keys")
        self.history.write(member, 6, 100)
        self.wait(lambda: not old.exists())

    def expect_recovery(self, *, was_serving=False):
        super().expect_recovery(was_serving=was_serving)
        if self.point is None or self.point.fault in {"kill", "torn"}:
            is_derived = any("derived the key index again" in each.output for each in self.lab.processes)
            assert not is_derived, "LOST: the saved index"
        is_tidy = until(lambda: len(list(self.member.data_dir.glob("member/db/*.keys"))) <= 1)
        assert is_tidy, "LITTER: saved indexes"


class SaveIndexAtStop(SaveIndex):
    def attempt(self):
        self.history.write(self.member.up(), 2, 100)
        with self.fault():
            self.member.stop()
        self.expect_recovery()


class Renewal(Running):
    wanted = "/db"

    def work(self, member):
        (old,) = member.data_dir.glob("member/db/MANIFEST-*")
        self.history.write(member, 2, 100)
        os.truncate(old.with_name("LOG"), 2 * BOOKKEEPING_BYTES_MAX)
        self.wait(lambda: not old.exists())
        self.history.write(member)


class Merge(Running):
    """Deleted rows make LevelDB's files too large."""

    wanted = "/db"

    def work(self, member):
        tables = set(member.data_dir.glob("member/db/*.ldb"))
        for method, field in (("add", "name"), ("delete", "role")):
            member.call(f"auth/role/{method}", **{field: "r" * 10_000})
        self.wait(lambda: not any(table.exists() for table in tables))
        self.history.write(member)


class ReceiveSnapshot(Operation):
    gate = "incoming"

    def prepare(self):
        self.member, *self.others = self.lab.cluster("abc")
        until(lambda: self.history.write(self.member, 5))
        self.member.stop()
        until(lambda: self.history.write(self.others[0], 45, 10))
        until(lambda: all("saved raft snapshot" in each.process.output for each in self.others))

    def attempt(self):
        for each in self.others:  # after a start, they lack the entries before their snapshots
            each.launch()
        with self.fault():
            self.member.launch()
            self.member.serves()
        self.expect_recovery(was_serving=True)


class ScheduledBackup(Operation):
    wanted = r"/saved|\.records|\.ldb"
    gate = "/saved"

    def prepare(self):
        super().prepare()
        options = {"folder": str(self.lab.root / "saved"), "every-s": 1, "keep-count": 1}
        self.member.settings["extensions"] = [{"actor": "actcd.extensions.backup:BackupActor", "options": options}]
        self.back_up()

    def back_up(self):
        process = self.member.launch()
        assert until(lambda: self.member.has_ended or "took a backup" in process.output), f"HANG: {process.error}"
        self.expect_clear_end(process)
        process.end(signal.SIGTERM)
        return "took a backup" in process.output

    def attempt(self):
        with self.fault():
            has_succeeded = self.back_up()
        assert any(self.lab.root.glob("saved/*.db")), "LOST: all backups"
        assert has_succeeded or self.back_up(), f"STUCK: {self.member.process.error}"
        self.lab.disk.reboot()
        for path in self.lab.root.glob("saved/*.db"):
            self.expect_snapshot(path)


class InstallRestored(FirstStart):
    """A seat takes the result of `cluster restore` or `recover`. The replaced data must stay whole, for the undo."""

    wanted = "/aside|/recovered|/volume|/member/[a-z.-]+$"

    def prepare(self):
        (member,) = self.lab.cluster("a", is_listed=True, wal_dir=str(self.lab.root / "volume"))
        member.stop()
        self.fill(member)
        self.lab.must("snapshot", "save", self.lab.safe / "s.db", *member.folders)
        self.replaced = self.history.up_to(self.history.revision)
        self.replaced.write(member.up(), 5)
        member.stop()
        self.lab.must("cluster", "restore", self.lab.safe / "s.db", "--yes", "--config-file", member.file)

    def attempt(self):
        super().attempt()
        (aside,) = self.member.data_dir.glob("aside/*")
        self.lab.must("snapshot", "save", self.lab.safe / "undo.db", "--data-dir", aside)
        self.expect_snapshot(self.lab.safe / "undo.db", self.replaced)


class RestoreOnStart(FirstStart):
    """An empty member restores its archive. Its child process has no faults here, but in ArchiveRestore."""

    wanted = "^/saved|/restoring|/volume/wal(/#-#.wal)?$|/member(/db|/snap.*)?$"

    def prepare(self):
        place = self.lab.root / "saved"
        options = {"to": place.as_uri(), "every-s": 0.1, "restore-on-start": True, "start-anew": True}
        member = self.new_member(extensions=[{"actor": "actcd.extensions.archive:ArchiveActor", "options": options}])
        self.fill(member)
        member.up()
        assert until(lambda: Catalog.of(Folder(place).list()).latest() == self.history.revision)
        member.stop()
        for folder in (member.data_dir, self.lab.root / "volume" / "wal"):
            shutil.rmtree(folder)

    def new_member(self, **settings):
        return self.lab.member(wal_dir=str(self.lab.root / "volume" / "wal"), **settings)


class SeatRestoresOnStart(RestoreOnStart):
    wanted = r"/recovering(?!.*/new/)"  # the restore's other steps are those of ClusterRestore

    def new_member(self, **settings):
        member = super().new_member(members_min=1, **settings)
        member.settings["members"] = [f"a={member.peer_url}"]
        return member


ALL = (FirstStart, Restart, Replay, ForceNewCluster, Stop, Rotation, Defrag, LargeDeletion, Rebuild, Conversion)
ALL += (SecondConversion, SaveIndex, SaveIndexAtStop)
ALL += (Renewal, Merge, ReceiveSnapshot, ScheduledBackup, InstallRestored, RestoreOnStart, SeatRestoresOnStart)

"""Scenarios in which one file is damaged. A write into a file in use has the effect of a page that is read again."""

import os
import re
import signal
import time
from contextlib import suppress

from tests.disks.commands import Archive, contents
from tests.disks.disk import PAGE, Point, kind_of
from tests.disks.lab import Failed, start_all, until
from tests.disks.oracle import Scenario

DAMAGES = [f"{how}-{percent}" for how in ("flipped", "zeroed", "unreadable") for percent in (0, 50, 99)]
DAMAGES += ["cut-50", "deleted-0"]
"""Each has its place in the file."""
COMPACTED = 5


class Damage(Scenario):
    """A point is a damage, "first" or "last", and a kind of file."""

    parse = staticmethod(str)
    last_signal = signal.SIGTERM

    def prepare(self):
        self.fill(self.lab.member(max_wals=1, max_snapshots=2))
        self.member.up().call("kv/compaction", revision=COMPACTED, physical=True)
        self.history.write(self.member, 12, 100)
        self.history.write(self.member, 15)
        time.sleep(1.0)  # until the store has them: after a kill, the end of the log alone would count as torn
        self.member.stop(self.last_signal)

    def files(self):
        by_kind = {}
        for path, content in sorted(contents(self.lab.root).items()):
            if content.strip(b"\0"):
                by_kind.setdefault(kind_of(f"/{path.relative_to(self.lab.root)}"), []).append(path)
        return by_kind

    def points(self):
        self.run(None)
        self.lab.rewind()
        files = [f"{which} {kind}" for kind, paths in self.files().items() for which in ("first", "last")[: len(paths)]]
        return [f"{how} {file}" for file in files for how in DAMAGES]

    def damage(self):
        if self.point is None:
            return
        how, percent, which, kind = re.split("[- ]", self.point, maxsplit=3)
        path = until(lambda: self._existing(kind))[0 if which == "first" else -1]
        content = path.read_bytes().rstrip(b"\0")
        at = len(content) * int(percent) // 100
        with path.open("r+b") as file:
            match how:
                case "flipped":
                    os.pwrite(file.fileno(), bytes([content[at] ^ 4]), at)
                case "zeroed":
                    os.pwrite(file.fileno(), bytes(min(PAGE, len(content) - at + at % PAGE)), at - at % PAGE)
                case "unreadable":
                    self.lab.disk.make_unreadable(path, at)
                case "cut":
                    file.truncate(at)
                case "deleted":
                    path.unlink()
        self.lab.disk.has_failed = True

    def _existing(self, kind):
        with suppress(FileNotFoundError):  # a running member has deleted a file
            return self.files().get(kind)

    def read_all(self, member):
        """Each read must be right. Return False if one has failed."""
        try:
            self.history.check(member)
            self.history.check(member, COMPACTED + 3)
            self.history.check_watch(member, COMPACTED + 1)
        except Failed:
            return False
        return True

    def expect_right_or_end(self, member, *, is_mapped=False):
        """The member serves and sends right data, or stops and names the file."""
        saved = self.lab.safe / "s.db"
        if member.serves():
            words = "snapshot", "save", saved, "--endpoints", member.endpoint
            has_worked = not self.lab.spawn(*words, is_spared=True).end().returncode
            if has_worked:
                self.expect_snapshot(saved)
            with suppress(Failed):
                has_worked &= self.read_all(member)
                member.call("maintenance/defragment")
                if self.read_all(member) and has_worked:
                    return
        assert self.point, f"STUCK: {member.process.error}"
        assert until(lambda: member.has_ended), "HANG: requests fail, but the member goes on"
        # A mapped page that was readable at first ends the process with SIGBUS. The next start names its file.
        if not (is_mapped and member.process.returncode == -signal.SIGBUS):
            self.expect_clear_end(member.process)


class DamageStopped(Damage):
    def attempt(self):
        self.damage()
        for _ in range(2):
            self.member.launch()
            self.expect_right_or_end(self.member)
            self.member.kill()


class DamageKilled(DamageStopped):
    last_signal = signal.SIGKILL


class DamageRunning(Damage):
    def attempt(self):
        self.history.write(self.member.up(), 3)
        self.damage()
        self.expect_right_or_end(self.member, is_mapped=str(self.point).endswith(".records"))
        self.member.stop()
        self.member.launch()
        self.expect_right_or_end(self.member)


class DamageBeforeCommands(Damage):
    last_signal = signal.SIGKILL

    def attempt(self):
        lab, member, saved = self.lab, self.member, self.lab.safe / "s.db"
        self.damage()
        before = contents(lab.root)
        for flags in ((), ("--without-log",)):
            done = lab.run("snapshot", "save", saved, *member.folders, *flags)
            self.expect_clear_end(done)
            if not done.returncode:
                revision = int(re.search(r"revision (\d+)", done.output)[1])
                self.expect_snapshot(saved, self.history.up_to(revision) if flags else None)
        assert not done.returncode or "/db/" in str(self.point), f"STUCK: the store is not rescued: {done.error}"
        for words in (("hashkv",), ("dump-log",), ("dump-db", "hash"), ("du", "--from")):
            self.expect_clear_end(lab.run(*words, member.data_dir))
        assert contents(lab.root) == before, "LOST: a command that only reads has changed a file"
        member.launch()
        is_refused = not member.serves() and "start-refused" in member.process.error
        for words in (("defrag",), ("migrate", "--target-version=3.6"), ("migrate", "--to=etcd")):
            lab.rewind()
            self.damage()
            self.expect_clear_end(done := lab.run(*words, *member.folders))
            if is_refused:
                assert contents(lab.root) == before, f"LOST: {words} has changed data that a start refuses"
            elif "--to=etcd" in words and not done.returncode:
                lab.must("migrate", "--to=actcd", *member.folders)
            member.launch()
            if member.serves():
                self.read_all(member)


class DamageLeader(Damage):
    """The leader of three seats is damaged, and sends a snapshot. In the end, all three serve the right data."""

    def prepare(self):
        self.members = self.lab.cluster("abc", is_listed=True, wal_dir=str(self.lab.root / "volume"))
        self.member, _, late = self.members
        until(lambda: self.history.write(self.member, 10, 100))
        late.stop()
        self.member.stop()
        self.member.up()
        until(lambda: self.history.write(self.member, 45, 10))
        self.member.stop()

    def attempt(self):
        member, other, late = self.members
        start_all([member, other])
        own = member.call("maintenance/status")["header"]["member_id"]
        until(
            lambda: (
                other.call("maintenance/status").get("leader") == own
                or other.call("maintenance/transfer-leadership", targetID=own)
            )
        )
        self.damage()
        late.launch()
        assert until(lambda: self.read_all(late)), f"STUCK: {late.process.error}"
        member.stop()
        self.expect_repair()

    def expect_repair(self):
        self.member.launch()
        for each in self.members:
            assert until(lambda each=each: each.has_ended or self.read_all(each)), f"HANG: {each.process.output[-600:]}"
            assert not each.has_ended, f"STUCK: {each.process.error}"
        for aside in self.member.data_dir.glob("aside/*"):
            assert any(aside.rglob("*.records")), "LOST: the damaged data was not kept"
        assert not any(self.lab.safe.glob("*/aside")), "LOST: an intact member was rebuilt"


class DeadDevice(DamageLeader):
    """All reads and writes fail for a while. That is no damage, and the member continues with its data afterwards."""

    def points(self):
        return ["all"]

    def attempt(self):
        member, disk = self.member, self.lab.disk
        start_all(self.members)
        disk.is_dead = disk.has_failed = True
        until(lambda: self.history.write(self.members[1]))
        self.expect_clear_end(member.process.end())
        self.expect_clear_end(member.launch().end())
        disk.is_dead = False
        self.expect_data(member.up())
        assert not (member.data_dir / "aside").exists(), "LOST: an intact member was rebuilt"


class DamageReceived(Damage):
    """A seat was killed while it installed the leader's snapshot, and that file is damaged before its next start."""

    kind = "/a/member/snap/#.snap.db"

    def prepare(self):
        self.member, *self.others = self.lab.cluster("abc", is_listed=True)
        self.member.stop()
        until(lambda: self.history.write(self.others[0], 45, 10))
        until(lambda: all("saved raft snapshot" in each.process.output for each in self.others))
        self.lab.kill_all()
        start_all(self.others)  # after a start, they lack the entries before their snapshots
        with self.lab.disk.failing(Point("kill", "read", self.kind, 1)):
            self.member.launch().end()

    def points(self):
        return [f"{how} first {self.kind}" for how in DAMAGES]

    def attempt(self):
        self.damage()
        start_all([*self.others, self.member])
        self.expect_data(self.member)


class DamageBackups(Damage):
    def prepare(self):
        self.fill(self.lab.member("source"))
        self.archive = Archive(self.lab, self.member.up())
        self.archive.record(self.history)
        self.lab.must("snapshot", "save", self.lab.root / "s.db", "--endpoints", self.member.endpoint)
        self.member = self.lab.member()

    def attempt(self):
        self.damage()
        words = "archive", "restore", *self.archive.flags, f"--revision={self.history.revision}"
        if str(self.point).endswith("s.db"):
            words = "snapshot", "restore", self.lab.root / "s.db"
        self.expect_clear_end(done := self.lab.run(*words, *self.member.restore_flags))
        if done.returncode:
            assert self.point, f"STUCK: {done.error}"
            assert not self.member.data_dir.exists(), "LITTER: the data directory"
        else:
            self.expect_data(self.member.up())


ALL = (DamageStopped, DamageKilled, DamageRunning, DamageBeforeCommands, DamageLeader, DeadDevice, DamageReceived)
ALL += (DamageBackups,)

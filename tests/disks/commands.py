"""Commands in which one call fails, or kills its process."""

import os
import re
import signal

import pyrage
from cryptography import x509
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from tests.disks.lab import until
from tests.disks.operations import Operation
from tests.e2e.harness import real_etcd

OUTSIDE_THE_STORE = r"^(?!.*\.part/(copy|db)/)"
"""Leaves out the calls that SnapshotRestore and OfflineSave make, too."""


def contents(*folders):
    """Return the files with data, and their contents."""
    paths = [path for folder in folders for path in folder.rglob("*") if path.is_file()]
    return {it: it.read_bytes() for it in paths if not re.search("/(LOG|LOCK|lock|reserve|second-names)", str(it))}


class Command(Operation):
    complete_text = None
    """A part of the error with which a repetition finds that the first attempt has done its last step."""

    def attempt(self):
        with self.fault():
            done = self.execute()
        self.expect_clear_end(done)
        if done.returncode:
            self.expect_no_harm()
            if (again := self.execute()).returncode:
                assert self.complete_text, f"STUCK: {again.error}"
                assert re.search(self.complete_text, again.error), f"STUCK: {again.error}"
            else:
                self.expect_no_litter()
        self.lab.disk.reboot()
        self.expect_result()

    def execute(self):
        return self.lab.run(*self.words)

    def expect_no_harm(self):
        pass

    def expect_result(self):
        self.expect_data(self.member.up())


class OfflineDefrag(Command):
    def prepare(self):
        super().prepare()
        self.member.up().call("kv/compaction", revision=8, physical=True)
        self.member.stop()
        self.words = "defrag", *self.member.folders


class OfflineSave(Command):
    flags, last_signal = (), signal.SIGKILL

    def prepare(self):
        self.fill(self.lab.member(wal_dir=str(self.lab.root / "volume")), self.last_signal)
        self.words = "snapshot", "save", self.lab.root / "s.db", *self.member.folders, *self.flags
        self.before = contents(self.member.data_dir, self.lab.root / "volume")
        self.lab.must(*self.words)

    def expect_result(self):
        self.expect_snapshot(self.lab.root / "s.db")
        assert contents(self.member.data_dir, self.lab.root / "volume") == self.before, "LOST: the data was changed"

    expect_no_harm = expect_result


class SaveWithoutLog(OfflineSave):
    flags, last_signal = ("--without-log",), signal.SIGTERM


class SnapshotSave(Command):
    def prepare(self):
        self.fill(self.lab.member("source"))
        self.words = "snapshot", "save", self.lab.root / "s.db", "--endpoints", self.member.up().endpoint
        self.lab.must(*self.words)

    def attempt(self):
        self.member.up()
        super().attempt()

    def expect_result(self):
        self.expect_snapshot(self.lab.root / "s.db")

    expect_no_harm = expect_result


class SnapshotRestore(Command):
    complete_text = "is not empty"

    def prepare(self, **settings):
        self.fill(self.lab.member("source"))
        self.lab.must("snapshot", "save", self.lab.root / "s.db", *self.member.folders)
        self.member = self.lab.member(**settings)
        self.words = "snapshot", "restore", self.lab.root / "s.db", *self.member.restore_flags

    def expect_no_harm(self):
        """A script that restores only into an empty directory starts the member now."""
        if any(self.member.data_dir.glob("*")):
            self.member.launch()
            if self.member.serves():
                self.expect_data(self.member)
            self.expect_clear_end(self.member.process.end(signal.SIGKILL))


class RestoreToVolumes(SnapshotRestore):
    wanted = OUTSIDE_THE_STORE

    def prepare(self):
        super().prepare(wal_dir=str(self.lab.root / "volume"))
        self.member.data_dir.mkdir()
        (self.lab.root / "volume/lost+found").mkdir()


class MigrateVersion(Command):
    gate = ".wal"

    def prepare(self):
        super().prepare()
        self.words = "migrate", *self.member.folders, "--target-version=3.6"


class MigrateToActcd(Command):
    complete_text, wanted = "is actcd's", r"^(?!.*\.part/)"

    def prepare(self):
        self.member = self.lab.member()
        own, self.member.program = self.member.program, real_etcd()
        self.history.add_users(self.member.up())
        self.history.write(self.member, 50)
        self.member.stop()
        for path in self.lab.root.rglob("wal/*"):  # without the preallocated zeros, which take long to copy
            os.truncate(path, 256 << 10)
        self.member.program, self.words = own, ("migrate", *self.member.folders, "--to=actcd")


class MigrateToEtcd(Command):
    complete_text = "is etcd's"

    def prepare(self):
        self.fill(self.lab.member(emulated_version="3.5"))
        self.words = "migrate", *self.member.folders, "--to=etcd"
        self.member.program = real_etcd()


class MigrateToFolder(MigrateToEtcd):
    complete_text, wanted = "exists: choose", "^(?!/tmp|/a/member/db)"

    def prepare(self):
        super().prepare()
        self.member.settings["data-dir"] = str(self.lab.root / "output")
        self.words += (f"--output-dir={self.member.data_dir}",)


class ClusterRestore(Command):
    complete_text, wanted = "has restored data", r"^(?!.*/new/(\.|member/db/))"

    def prepare(self):
        (member,) = self.lab.cluster("a", is_listed=True)
        member.stop()
        self.fill(member)
        self.lab.must("snapshot", "save", self.lab.root / "s.db", *member.folders)
        self.history.up_to(self.history.revision).write(member.up(), 5)
        self.words = "cluster", "restore", self.lab.root / "s.db", "--yes", "--config-file", member.file


class ClusterRecover(Command):
    complete_text = "has restored data|nothing to recover"
    wanted = r"^(?!.*(/copy/|/new/(\.|member/(db|wal|snap))))"

    def prepare(self):
        self.member = self.lab.cluster("abc", is_listed=True, wal_dir=str(self.lab.root / "volume"))[0]
        until(lambda: self.history.write(self.member, 30))
        self.member.is_spared = True  # InstallRestored has its part

    def attempt(self):
        self.member.launch()
        super().attempt()

    def execute(self):
        file = "--config-file", self.member.file
        until(
            lambda: re.search(
                r"\| (member|leader)", self.lab.spawn("cluster", "status", *file, is_spared=True).end().output
            )
        )
        return self.lab.run("cluster", "recover", "--yes", *file)

    def expect_result(self):
        self.expect_data(self.member)


class Archive:
    """An encrypted archive of a *member*."""

    def __init__(self, lab, member):
        key = pyrage.x25519.Identity.generate()
        (lab.safe / "key").write_text(str(key))
        self.lab, self.member, self.folder = lab, member, lab.root / "saved"
        self.flags = self.folder, f"--identity={lab.safe / 'key'}"
        self._run = "archive", "run", self.folder, "--every=100ms", f"--encrypt-to={key.to_public()}"

    def record(self, history):
        """Run a writer for a base, changes, their merge and the deletion of merged segments. Return its process."""
        writer = self.lab.spawn(*self._run, "--endpoints", self.member.endpoint)

        def has_all():
            names = (f"*/[bc]*/*-{history.revision:020}-*.seg", "*/base/*.seg")
            return writer.poll() is not None or all(any(self.folder.glob(name)) for name in names)

        for count in (0, 2, 2):
            history.write(self.member, count)
            assert until(has_all), f"HANG: {writer.error}"
        until(lambda: writer.poll() is not None or len(list(self.folder.glob("*/changes/*.seg"))) == 1, 2.0)
        return writer.end(signal.SIGTERM)


class ArchiveRun(Command):
    def prepare(self):
        self.fill(self.lab.member("source"))
        self.archive = Archive(self.lab, self.member)

    def attempt(self):
        self.member.up()
        super().attempt()

    def execute(self):
        return self.archive.record(self.history)

    def expect_result(self):
        self.lab.must("archive", "verify", *self.archive.flags, "--endpoints", self.member.endpoint)
        self.expect_backup("archive", "restore", *self.archive.flags)


class ArchiveRestore(SnapshotRestore):
    wanted = r"^/saved|\.part/(?!db)"

    def prepare(self):
        self.fill(self.lab.member("source"))
        self.archive = Archive(self.lab, self.member.up())
        self.archive.record(self.history)
        self.member = self.lab.member()
        self.words = "archive", "restore", *self.archive.flags, *self.member.restore_flags


class ArchiveToFile(ArchiveRestore):
    complete_text, wanted = "exists: choose", r"^(?!/saved|.*\.part/#)"

    def prepare(self):
        super().prepare()
        self.words = "archive", "restore", *self.archive.flags, "--snapshot-file", self.lab.root / "s.db"

    def expect_result(self):
        self.expect_snapshot(self.lab.root / "s.db")


class Cert(Command):
    def prepare(self):
        file, self.keys = self.lab.safe / "actcd.yaml", {}
        file.write_text("members: [a=https://localhost:2380]\nmembers-min: 1\n")
        self.words = "cert", "--config-file", file, "--dir", self.lab.root / "certs", "--user=root"

    def expect_result(self):
        folder = self.lab.root / "certs"
        for stem in ("ca", "localhost/member", "users/root"):
            signed, ca = (x509.load_pem_x509_certificate((folder / f"{it}.pem").read_bytes()) for it in (stem, "ca"))
            signed.verify_directly_issued_by(ca)
            key = load_pem_private_key((folder / f"{stem}.key").read_bytes(), None)
            assert signed.public_key() == key.public_key(), f"WRONG: {stem} has another key"
        assert self.keys.items() <= contents(folder).items(), "LOST: a key"


class CertRenewal(Cert):
    expect_no_harm = Cert.expect_result

    def prepare(self):
        super().prepare()
        self.lab.must(*self.words)
        self.words += ("--renew",)
        self.keys = {path: path.read_bytes() for path in self.lab.root.rglob("*.key")}


ALL = (OfflineDefrag, OfflineSave, SaveWithoutLog, SnapshotSave, SnapshotRestore, RestoreToVolumes, MigrateVersion)
ALL += (MigrateToActcd, MigrateToEtcd, MigrateToFolder, ClusterRestore, ClusterRecover, ArchiveRun, ArchiveRestore)
ALL += (ArchiveToFile, Cert, CertRenewal)

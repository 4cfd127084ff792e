"""Rows that measure the commands for snapshots and archives. Their times include the program's start."""

import time
from collections.abc import Iterator
from typing import Final

from actcd.archive.writing.options import EVERY_S
from tools.bench.breadth.data import PREFIX
from tools.bench.breadth.endpoint import Process, poll
from tools.bench.breadth.lab import Lab, command_ms
from tools.bench.breadth.verdicts import Figure

PART: Final = PREFIX + b"part/"


def snapshots(lab: Lab) -> Iterator[Figure]:
    """A restore of etcdutl mostly copies the file, and leaves the index of the keys to the first start."""
    member, file = lab.filled(), lab.folder() / "snapshot.db"
    yield Figure("save", command_ms(lab.ctl(member, "snapshot", "save", file)))
    yield Figure("status", command_ms(lab.utl("snapshot", "status", file)))
    restored = lab.server()
    flags = [f"--initial-cluster=default={restored.peer_url}", f"--initial-advertise-peer-urls={restored.peer_url}"]
    restoring_ms = command_ms(lab.utl("snapshot", "restore", file, "--data-dir", restored.data_dir, *flags))
    yield Figure("restore", restoring_ms)
    restored.start()
    started = lab.connect(restored)
    started.wait_for_keys(PREFIX, lab.n)
    yield Figure("restore and the first start", restoring_ms + started.used_ms)
    yield Figure("hashkv", command_ms(lab.utl("hashkv", file)))


def archives(lab: Lab) -> Iterator[Figure]:
    """At a real etcd. Each figure names its baseline, a command of etcdctl or etcdutl with the same history."""
    member, folder, n = lab.member(is_etcd=True), lab.folder(), lab.n
    archive, file, key = folder / "archive", folder / "snapshot.db", lab.data.keys(1)[0].decode()
    following = ["archive", "run", archive] if lab.is_ours else ["watch", "--prefix", "/", "--rev=1", "-w", "protobuf"]
    process = lab.spawn(lab.ctl(member, *following))
    poll(lambda: not lab.is_ours or any(archive.glob("*/base/*.seg")))
    writer = Process(process.pid)
    writer.settle()

    def write() -> None:
        member.write(lab.data.puts(n - n // 20) + lab.data.puts(n // 20, PART), per_txn=10)
        time.sleep(2 * EVERY_S)

    yield Figure("run, n changes (watch)", writer.settled_ms(write))
    process.terminate()
    process.wait()
    saving_ms = command_ms(lab.ctl(member, "snapshot", "save", file))
    status, hashkv = ["snapshot", "status", file], ["hashkv", file]
    pairs = {
        "restore (snapshot restore)": (["restore", archive], ["snapshot", "restore", file]),
        "get (snapshot status)": (["get", archive, key], status),
        "history (snapshot status)": (["history", archive, key], status),
        "verify (hashkv)": (["verify", archive], hashkv),
        "diff (hashkv)": (["diff", archive, "--from", "2"], hashkv),
    }
    for name, (ours, theirs) in pairs.items():
        flags = ["--data-dir", folder / "restored"] if name.startswith("restore") else []
        yield Figure(name, command_ms(lab.utl(*(["archive", *ours] if lab.is_ours else theirs), *flags)))
    base = lab.ctl(member, "archive", "base", archive)
    yield Figure("base (snapshot save)", command_ms(base) if lab.is_ours else saving_ms)
    target = lab.member(is_etcd=True)
    if lab.is_ours:
        flags = [f"--prefix={PART.decode()}", f"--revision={member.revision()}", "--yes", "--other-cluster"]
        copying_ms = command_ms(lab.ctl(target, "archive", "restore-keys", archive, *flags))
    else:
        mirror = lab.spawn(lab.ctl(member, "make-mirror", f"--prefix={PART.decode()}", target.address))
        target.wait_for_keys(PART, n // 20)
        copying_ms = Process(mirror.pid).used_ms
    yield Figure("restore-keys of n/20 (make-mirror)", copying_ms)


ROWS: Final = (snapshots, archives)

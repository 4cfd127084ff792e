"""Rows that measure actcd's commands beside etcdctl and etcdutl. Their times include the program's start."""

import os
import subprocess
from collections.abc import Iterator
from functools import partial
from statistics import median
from typing import Final

from actcd.proto import rpc_pb2 as pb
from tools.bench.breadth.data import PREFIX
from tools.bench.breadth.endpoint import Process, count_marks
from tools.bench.breadth.lab import Lab, command_ms
from tools.bench.breadth.verdicts import Figure

SHORT: Final = (
    "put k v",
    "get k",
    "del k",
    "lease grant 60",
    "member list",
    "endpoint health",
    "endpoint status",
    "lock l true",
)
FORMATS: Final = ("", "-w json", "-w fields", "-w protobuf", "--hex", "--keys-only", "--print-value-only")


def short_commands(lab: Lab) -> Iterator[Figure]:
    member = lab.member()
    for words in SHORT:
        yield Figure(words, median(command_ms(lab.ctl(member, *words.split())) for _ in range(3)), is_fixed=True)


def long_commands(lab: Lab) -> Iterator[Figure]:
    """The baseline of du is etcdctl's get of all keys."""
    member, prefix, n = lab.filled(), PREFIX.decode(), lab.n
    for flags in FORMATS:
        yield Figure(
            f"get of n {flags}".strip(), command_ms(lab.ctl(member, "get", "--prefix", prefix, *flags.split()))
        )
    for flags, mark in (("", b"PUT\n"), ("-w json", b'"kv"')):
        watch = lab.spawn(lab.ctl(member, "watch", "--prefix", prefix, "--rev=1", *flags.split()), subprocess.PIPE)
        count_marks(partial(os.read, watch.stdout.fileno()), mark, n)  # type: ignore[union-attr]  # it is a pipe
        yield Figure(f"watch of n {flags}".strip(), Process(watch.pid).used_ms)
        watch.kill()
    before_ms = member.used_ms
    used_ms = command_ms(lab.ctl(member, *(["du"] if lab.is_ours else ["get", "--prefix", "/"])))
    yield Figure("du, with the server's time", used_ms + member.used_ms - before_ms)
    lines = "".join(f'put k{at} "{"v" * min(n // 10, 10_000)}"\n' for at in range(100))
    yield Figure(
        "txn of 100 puts of n/10 bytes, at most 10 kB", command_ms(lab.ctl(member, "txn"), f"\n{lines}\n\n".encode())
    )
    yield Figure(
        "put of 20n bytes from a pipe, at most 1 MiB",
        command_ms(lab.ctl(member, "put", "k"), b"v" * min(20 * n, 1 << 20)),
    )


def mirror(lab: Lab) -> Iterator[Figure]:
    """make-mirror copies to a real etcd."""
    source, target, n = lab.member(), lab.member(is_etcd=True), lab.n
    source.write(lab.data.puts(n // 20))
    process = Process(lab.spawn(lab.ctl(source, "make-mirror", f"--prefix={PREFIX.decode()}", target.address)).pid)
    target.wait_for_keys(PREFIX, n // 20)
    yield Figure("n/20 keys", before_ms := process.used_ms)
    source.write(lab.data.puts(n // 5, PREFIX + b"later/"))
    target.wait_for_keys(PREFIX + b"later/", n // 5)
    yield Figure("n/5 changes", process.used_ms - before_ms)


def export_and_import(lab: Lab) -> Iterator[Figure]:
    """The baselines are etcdctl's get of all keys as JSON, and for the import of new keys, its make-mirror."""
    source, target, prefix = lab.filled(), lab.member(), PREFIX.decode()
    get = lab.ctl(source, "get", "--prefix", prefix, "-w", "json")
    for form in ("json", "yaml"):
        export = lab.ctl(source, "export", prefix, "-w", form) if lab.is_ours else get
        yield Figure(f"export of n as {form} (get)", command_ms(export))
        exported = lab.spawn(export, subprocess.PIPE).communicate()[0]
        again = lab.ctl(source, "import", "-", f"--prefix={prefix}", "--prune", "--yes") if lab.is_ours else get
        yield Figure(f"import of n unchanged keys as {form} (get)", command_ms(again, exported))
    source.write(lab.data.puts(lab.n // 20, (part := f"{prefix}part/").encode()))
    if lab.is_ours:
        exported = lab.spawn(lab.ctl(source, "export", part), subprocess.PIPE).communicate()[0]
        used_ms = command_ms(lab.ctl(target, "import", "-", "--yes"), exported)
    else:
        process = Process(lab.spawn(lab.ctl(source, "make-mirror", f"--prefix={part}", target.address)).pid)
        target.wait_for_keys(part.encode(), lab.n // 20)
        used_ms = process.used_ms
    yield Figure("import of n/20 new keys (make-mirror)", used_ms)


def data_directories(lab: Lab) -> Iterator[Figure]:
    """The baseline of migrate is etcdutl's defrag, which also rewrites a store."""
    member = lab.filled()
    member.write(lab.data.puts(lab.n // 2))
    member.call("KV/Compact", pb.CompactionRequest(revision=member.revision(), physical=True))
    member.server.stop()
    folder = member.server.data_dir
    defrag = lab.utl("defrag", "--data-dir", folder)
    yield Figure("defrag", command_ms(defrag))
    yield Figure("hashkv", command_ms(lab.utl("hashkv", folder if lab.is_ours else folder / "member/snap/db")))
    for program in ("etcd", "actcd"):
        migrate = lab.utl("migrate", "--data-dir", folder, "--to", program)
        yield Figure(f"migrate --to {program}", command_ms(migrate if lab.is_ours else defrag))


ROWS: Final = (short_commands, long_commands, mirror, export_and_import, data_directories)

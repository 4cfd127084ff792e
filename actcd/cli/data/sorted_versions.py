"""The versions of a snapshot in the order of their keys.

A snapshot has them in the order of revisions. Runs of limited size are sorted and written to a temporary file, and then
merged, so memory does not grow with the number of keys. As in a running member, versions that ended at or before the
compact revision do not count.
"""

from __future__ import annotations

import marshal
from typing import TYPE_CHECKING, Final

from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.mvcc.record import key_of
from actcd.core.mvcc.record_parts import is_tombstone
from actcd.core.mvcc.upkeep.compaction import FINISHED, SCHEDULED
from actcd.core.usage.disk_usage import KEY_OF, merged
from actcd.files.checksums import ScratchFile
from actcd.storage.bbolt.export import KEY_BUCKET
from actcd.storage.bbolt.load import NotAStore
from actcd.storage.bbolt.reader import BoltFile

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from actcd.core.progress import ReportProgress
    from actcd.core.usage.disk_usage import Version

RUN_BYTES_MAX = 32 << 20
_VERSION_BYTES: Final = 150
"""Memory of a version without its key."""
_META: Final = Bucket.META.bucket_name.encode()
_PIECES_PER_RUN: Final = 256


def sorted_versions(path: Path, prefix: bytes, progress: ReportProgress) -> Iterator[list[Version]]:
    """Yield the versions below *prefix* in the bbolt file at *path*. Raises BoltError or OSError."""
    with ScratchFile() as spill:
        runs: list[Iterator[list[Version]]] = []
        total = 0
        for run in _runs(path, prefix, progress):
            run.sort(key=KEY_OF)  # stable, like the merge, so the versions of a key stay in order
            runs.append(_read(spill, _write(spill, run)))
            total += len(run)
            run.clear()
        count = 0
        for versions in merged(runs):
            count += len(versions)
            progress("versions", count, total)
            yield versions


def _runs(path: Path, prefix: bytes, progress: ReportProgress) -> Iterator[list[Version]]:
    with BoltFile(path, progress=progress) as file:
        if KEY_BUCKET not in file.buckets:
            raise NotAStore(f"{path} is a bbolt file, but no store of etcd")
        meta = dict(file.items(_META)) if _META in file.buckets else {}
        finished, scheduled = (meta.get(mark[1:], b"")[:8] for mark in (FINISHED, SCHEDULED))
        compacted = max(finished, scheduled)
        run: list[Version] = []
        run_bytes = 0
        for revision, kv, at in file.located_items(KEY_BUCKET):
            size_bytes = len(kv)
            try:
                key = (
                    kv[2 : 2 + kv[1]] if size_bytes and kv[1] < 0x80 else key_of(kv)
                )  # the call takes a fifth of the time
            except IndexError:
                raise NotAStore(f"{path} contains an invalid record at offset {at}") from None
            if not prefix or key.startswith(prefix):
                main = revision[:8]
                if is_tombstone(revision):
                    size_bytes = 0 if main <= compacted else -size_bytes
                elif finished < main <= compacted:  # its predecessors may not be removed yet
                    run.append((key, 0))
                run.append((key, size_bytes))
                run_bytes += len(key) + _VERSION_BYTES
                if run_bytes >= RUN_BYTES_MAX:
                    yield run
                    run, run_bytes = [], 0
        yield run


def _write(spill: ScratchFile, run: list[Version]) -> list[tuple[int, int]]:
    """Append *run* in pieces, and return the offset and the size of each."""
    length = len(run) // _PIECES_PER_RUN + 1
    pieces = (marshal.dumps(run[at : at + length]) for at in range(0, len(run), length))
    return [(spill.append(piece), len(piece)) for piece in pieces]


def _read(spill: ScratchFile, pieces: list[tuple[int, int]]) -> Iterator[list[Version]]:
    for at, size_bytes in pieces:
        yield marshal.loads(spill.read_at(at, size_bytes))  # noqa: S302 - our own unnamed file

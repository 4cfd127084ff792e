"""The versions of a snapshot in the order of their keys.

A snapshot has them in the order of revisions. Runs of limited size are sorted and written to a temporary file, and then
merged, so memory does not grow with the number of keys.
"""

from __future__ import annotations

import marshal
import os
from heapq import merge
from itertools import chain
from operator import itemgetter
from tempfile import TemporaryFile
from typing import TYPE_CHECKING, Final

from actcd.core.mvcc.record import key_of
from actcd.core.mvcc.record_parts import is_tombstone
from actcd.core.steps import next_rows
from actcd.storage.bbolt.export import KEY_BUCKET
from actcd.storage.bbolt.load import NotAStore
from actcd.storage.bbolt.reader import BoltFile
from actcd.storage.bbolt.status import check_trailer

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path
    from typing import IO

    from actcd.core.usage.disk_usage import Version

RUN_BYTES_MAX = 32 << 20
_VERSION_BYTES: Final = 150
"""Memory of a version without its key."""
_PIECES_PER_RUN: Final = 256
_KEY: Final = itemgetter(0)


def sorted_versions(path: Path, prefix: bytes, progress: Callable[[str, int, int], None]) -> Iterator[list[Version]]:
    """Yield the versions below *prefix* in the bbolt file at *path*. Raises BoltError or OSError."""
    with TemporaryFile() as spill:
        runs: list[Iterator[Version]] = []
        total = 0
        for run in _runs(path, prefix, progress):
            run.sort(key=_KEY)  # stable, like the merge, so the versions of a key stay in order
            runs.append(chain.from_iterable(_read(spill, _write(spill, run))))
            total += len(run)
            run.clear()
        spill.flush()
        merged, count = merge(*runs, key=_KEY), 0
        while versions := next_rows(merged):
            count += len(versions)
            progress("versions", count, total)
            yield versions


def _runs(path: Path, prefix: bytes, progress: Callable[[str, int, int], None]) -> Iterator[list[Version]]:
    with BoltFile(path) as file:
        if file.trailer_size_bytes:
            check_trailer(path)
        if KEY_BUCKET not in file.buckets:
            raise NotAStore(f"{path} is a bbolt file, but no store of etcd")
        run: list[Version] = []
        run_bytes = read_bytes = 0
        for number, (revision, kv, at) in enumerate(file.located_items(KEY_BUCKET)):
            try:
                key = key_of(kv)
            except IndexError:
                raise NotAStore(f"{path} contains an invalid record at offset {at}") from None
            read_bytes += len(revision) + len(kv)
            if not number % 256:
                progress("bytes", read_bytes, file.size_bytes)
            if key.startswith(prefix):
                run.append((key, -len(kv) if is_tombstone(revision) else len(kv)))
                run_bytes += len(key) + _VERSION_BYTES
                if run_bytes >= RUN_BYTES_MAX:
                    yield run
                    run, run_bytes = [], 0
        yield run


def _write(spill: IO[bytes], run: list[Version]) -> list[tuple[int, int]]:
    """Append *run* in pieces, and return the offset and the size of each."""
    length = len(run) // _PIECES_PER_RUN + 1
    return [(spill.tell(), spill.write(marshal.dumps(run[at : at + length]))) for at in range(0, len(run), length)]


def _read(spill: IO[bytes], pieces: list[tuple[int, int]]) -> Iterator[list[Version]]:
    for at, size_bytes in pieces:
        yield marshal.loads(os.pread(spill.fileno(), size_bytes, at))  # noqa: S302 - our own unnamed file

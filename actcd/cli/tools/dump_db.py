"""The command `actcd dump-db`: shows the contents of a store, ours or etcd's, by bucket.

Our LevelDB stores etcd's buckets under different prefixes, so both are shown in the same format.
"""

from __future__ import annotations

import json
from base64 import b64encode
from collections import deque
from contextlib import contextmanager
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from actcd.cli.command import Command, Word
from actcd.cli.data.errors import NotUsable
from actcd.cli.option import number_option, switch, write_out
from actcd.cli.tools.bucket_items import describe_item, raw
from actcd.cli.tools.offline import Kind, locate_store, lock_store, open_store
from actcd.cli.tools.offline_flags import LOCK_TIMEOUT
from actcd.cli.tools.output import ProgressLine, put_line, table
from actcd.core import crc32c
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.printable import printable
from actcd.core.sizes import human_size
from actcd.core.version import STORAGE_VERSION
from actcd.inputs.kinds import Input
from actcd.storage.bbolt.export import KEY_BUCKET
from actcd.storage.bbolt.reader import BoltFile, HashCheck

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from actcd.cli.command import Invocation
    from actcd.cli.tools.offline import Place

    Items = Callable[[bytes], Iterable[tuple[bytes, bytes]]]

_LIMIT = number_option("limit", "Maximum number of items; all if not given")
_REVERSE = switch(
    "reverse", "Show the last items first, like etcd's tool; in the bucket 'key', these are the latest revisions"
)
_RAW = switch("raw", "Show keys and values as bytes instead of decoded")
_VALUES = switch("values", "Show values, too; decoded password hashes stay hidden")
_WRITE_OUT = write_out("simple", "json", "table")
_NOT_HASHED = frozenset({b"consistent_index", b"term", STORAGE_VERSION})
"""Items of the bucket meta that may differ between equal members."""
_TOLD_EVERY = 1000


class Contents(NamedTuple):
    """The buckets of a store, and a function that returns the items of one.  Each bucket can be iterated only once."""

    buckets: tuple[bytes, ...]
    items: Items


@contextmanager
def contents(place: Place, progress: ProgressLine) -> Iterator[Contents]:
    """Open the store at *place* for reading.  Raises StorageError, BoltError or OSError."""
    if place.kind is Kind.BBOLT:
        with BoltFile(place.store, hash_check=HashCheck.SKIPPED) as file:
            yield Contents(file.buckets, file.items)
        return
    by_name = {bucket.bucket_name.encode(): bucket for bucket in Bucket}
    with open_store(place, progress) as store:
        view = store.view()

        def items(name: bytes) -> Iterable[tuple[bytes, bytes]]:
            return view.revisions() if name == KEY_BUCKET else view.bucket_items(by_name[name])

        yield Contents(tuple(sorted((*by_name, KEY_BUCKET))), items)


def _list(given: Invocation) -> None:
    place = locate_store(Path(given.words[0]))
    rows: list[tuple[str, int, int]] = []
    with lock_store(place, given[LOCK_TIMEOUT]), ProgressLine() as progress, contents(place, progress) as found:
        for name in found.buckets:
            count = size_bytes = 0
            for key, value in found.items(name):
                count += 1
                size_bytes += len(key) + len(value)
                if count % _TOLD_EVERY == 0:
                    progress(f"items of {printable(name.decode(errors='replace'))}", count)
            rows.append((printable(name.decode(errors="backslashreplace")), count, size_bytes))
    match given[_WRITE_OUT]:
        case "json":
            put_line(json.dumps([{"bucket": name, "items": count, "bytes": size} for name, count, size in rows]))
        case "table":
            shown = [(name, str(count), human_size(size_bytes)) for name, count, size_bytes in rows]
            put_line(table(("BUCKET", "ITEMS", "SIZE"), shown, left=(0,)))
        case _:
            for row in rows:
                put_line(row[0])


def _iterate(given: Invocation) -> None:
    place = locate_store(Path(given.words[0]))
    bucket = given.words[1].encode()
    limit = given[_LIMIT] or None
    with lock_store(place, given[LOCK_TIMEOUT]), ProgressLine() as progress, contents(place, progress) as found:
        if bucket not in found.buckets:
            names = ", ".join(printable(name.decode(errors="replace")) for name in found.buckets)
            raise NotUsable(f"{place.store} has no bucket {given.words[1]}: it has {names}")
        items = found.items(bucket)
        chosen = reversed(deque(items, maxlen=limit)) if given[_REVERSE] else islice(items, limit)
        rows: list[tuple[str]] = []
        for key, value in chosen:
            if given[_WRITE_OUT] == "json":
                put_line(json.dumps(_item(bucket, key, value, values=given[_VALUES])))
                continue
            describe = raw(key, value, values=given[_VALUES])
            line = describe if given[_RAW] else describe_item(bucket, key, value, values=given[_VALUES])
            if given[_WRITE_OUT] == "table":
                rows.append((line,))
            else:
                put_line(line)
    if given[_WRITE_OUT] == "table":
        put_line(table((given.words[1].upper(),), rows, left=(0,)))


def _item(bucket: bytes, key: bytes, value: bytes, *, values: bool) -> dict[str, object]:
    made: dict[str, object] = {"key": b64encode(key).decode(), "size": len(value)}
    if values:
        made["value"] = b64encode(value).decode()
    return made | {"told": describe_item(bucket, key, value, values=values)}


def _hash(given: Invocation) -> None:
    place = locate_store(Path(given.words[0]))
    crc = read_bytes = 0
    with lock_store(place, given[LOCK_TIMEOUT]), ProgressLine() as progress, contents(place, progress) as found:
        for name in found.buckets:
            crc = crc32c.extend(crc, name)
            for key, value in found.items(name):
                if name == b"meta" and key in _NOT_HASHED:
                    continue
                crc = crc32c.extend(crc, key + value)
                read_bytes += len(key) + len(value)
                progress("bytes", read_bytes)
    match given[_WRITE_OUT]:
        case "json":
            put_line(json.dumps({"hash": crc}))
        case "table":
            put_line(table(("HASH",), [(str(crc),)]))
        case _:
            put_line(f"db path: {place.store}\nHash: {crc}")


_PATH = Word("PATH", "A data directory of actcd or etcd, a store in it, or a snapshot", kind=Input.READ_PATH)

DUMP_DB = Command(
    "dump-db",
    "Show the contents of a store: its buckets, or the items of one.\n\nThe member must not run. Changes nothing. "
    "The buckets and their items are those of etcd, whether the store is our LevelDB or etcd's bbolt file.",
    commands=(
        Command(
            "list-bucket",
            "List the buckets; with -w json or table, also their numbers of items and bytes.",
            _list,
            (_PATH,),
            (_WRITE_OUT, LOCK_TIMEOUT),
            is_listing=True,
            examples=("actcd dump-db list-bucket default.etcd -w table",),
        ),
        Command(
            "iterate-bucket",
            "Show the items of one bucket.\n\nThe bucket 'key' has an item for each revision that is not compacted.",
            _iterate,
            (_PATH, Word("BUCKET", "Name of a bucket, from list-bucket")),
            (_LIMIT, _REVERSE, _RAW, _VALUES, _WRITE_OUT, LOCK_TIMEOUT),
            is_listing=True,
            examples=(
                "actcd dump-db iterate-bucket default.etcd key --reverse --limit 10",
                "actcd dump-db iterate-bucket backup.db authRoles",
            ),
        ),
        Command(
            "hash",
            "Compute the hash of the whole store, like etcd's Maintenance.Hash and etcd-dump-db.",
            _hash,
            (_PATH,),
            (_WRITE_OUT, LOCK_TIMEOUT),
            examples=("actcd dump-db hash default.etcd",),
        ),
    ),
)

"""The command `actcd hashkv`: the hash of a stopped member's keys at a revision, for comparing members.

It is the same hash as that of `actcd endpoint hashkv` for running members, and of `etcdutl hashkv` for etcd's file.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import TYPE_CHECKING

from actcd.cli.command import Command, Word
from actcd.cli.data.errors import NotUsable
from actcd.cli.image.snapshot_folder import located
from actcd.cli.option import number_option, write_out
from actcd.cli.tools.offline import locate_store, lock_store, open_store
from actcd.cli.tools.offline_flags import LOCK_TIMEOUT
from actcd.cli.tools.output import ProgressLine, put_line, table
from actcd.core import crc32c
from actcd.core.errors import EtcdError
from actcd.core.mvcc.upkeep.hashing import HashKv, hash_kv_steps
from actcd.inputs.kinds import Input

if TYPE_CHECKING:
    from actcd.cli.command import Invocation
    from actcd.core.mvcc.view import View

_REVISION = number_option("rev", "Revision of the hash; the latest if not given")
_WRITE_OUT = write_out("simple", "json", "fields", "table")


def format_hash(made: HashKv, how: str) -> str:
    """Return *made* in etcdutl's format."""
    if how == "json":
        named = {"hash": made.hash, "hashRevision": made.revision, "compactRevision": made.compact_revision}
        return json.dumps(named, separators=(",", ":"))
    if how == "fields":
        return f'"Hash" : {made.hash}\n"Hash revision" : {made.revision}\n"Compact revision" : {made.compact_revision}'
    row = (str(made.hash), str(made.revision), str(made.compact_revision))
    return table(("HASH", "HASH REVISION", "COMPACT REVISION"), [row]) if how == "table" else ", ".join(row)


def hash_with_progress(view: View, revision: int, progress: ProgressLine) -> HashKv:
    """Return the hash of *view* at *revision*.  Raises NotUsable for a compacted or future revision."""
    hashed_bytes = 0

    def extend(crc: int, data: bytes) -> int:
        nonlocal hashed_bytes
        hashed_bytes += len(data)
        return crc32c.extend(crc, data)

    try:
        total_bytes = view.revisions_bytes(view.checked(revision))
        steps = hash_kv_steps(view, revision, extend)
        while True:
            try:
                next(steps)
            except StopIteration as stop:
                made: HashKv = stop.value
                return made
            progress("bytes hashed", hashed_bytes, total_bytes)
    except EtcdError as error:
        raise NotUsable(
            f"revision {revision}: {error} (it contains revisions {max(view.compact_revision, 1)} to {view.revision})"
        ) from error


def _hashkv(given: Invocation) -> None:
    place = locate_store(Path(located(given.words[0])))
    with lock_store(place, given[LOCK_TIMEOUT]), ProgressLine() as progress, open_store(place, progress) as store:
        made = hash_with_progress(store.view(), given[_REVISION], progress)
    put_line(format_hash(made, given[_WRITE_OUT]))


HASHKV = Command(
    "hashkv",
    "Compute the hash of all keys at a revision.\n\nTwo members, or a member and a backup, have the same keys if "
    "their hashes are equal at the same revision and compact revision. The member must not run; for a running one, "
    "use 'actcd endpoint hashkv'. Changes nothing.",
    _hashkv,
    (Word("PATH", "A data directory of actcd or etcd, a store in it, or a snapshot", kind=Input.READ_PATH),),
    (_REVISION, _WRITE_OUT, LOCK_TIMEOUT),
    examples=("actcd hashkv default.etcd", "actcd hashkv backup.db --rev 1000 -w json"),
)

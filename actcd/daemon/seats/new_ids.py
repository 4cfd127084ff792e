"""Gives a cluster random ids after each restore or recovery, before the store's first start on a seat.

A restore computes ids from addresses, as etcdutl does, so two restores on one seat would start the same ids. A member
that was switched off meanwhile would then be accepted, and could overwrite the new cluster's log.
"""

from __future__ import annotations

import re
from contextlib import closing
from random import SystemRandom
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.core.alarms.quota import NO_QUOTA
from actcd.core.apply.applier import Applier
from actcd.core.apply.header import ResponseHeaders
from actcd.core.membership.succession import successor_id
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.mvcc.store import Store
from actcd.core.raft.bootstrap import BOOTSTRAP_TERM
from actcd.core.types import Index, MemberId
from actcd.daemon.bootstrap.errors import InconsistentData
from actcd.daemon.bootstrap.first_log import first_entries, membership_changes, write_log
from actcd.daemon.seats.folder import Ids
from actcd.files.filesystem import PosixFileSystem
from actcd.files.status import exists, files_in
from actcd.proto.rpc_pb2 import AlarmMember, AlarmType
from actcd.storage.leveldb import open_leveldb
from actcd.wal.codec import Metadata, decode_change
from actcd.wal.errors import SnapshotNotFound, WalCorrupt
from actcd.wal.log import WriteAheadLog

if TYPE_CHECKING:
    from actcd.core.mvcc.backend import Backend
    from actcd.daemon.seats.folder import SeatFolder
    from actcd.wal.replay import Replay

_STEM: Final = "-".join(["[0-9a-f]" * 16] * 2)
"""Matches the names of segments and snapshots, without their suffixes."""
_FIRST_SNAPSHOT: Final = re.compile(rf"{BOOTSTRAP_TERM:016x}-([0-9a-f]{{16}})\.snap")
"""Its index is the number of members, because an entry adds each."""


class Provisional(NamedTuple):
    """A restored cluster that needs `draw_ids`."""

    cluster_id: int
    member_count: int


class _HasRun(Exception):
    """The member has started with these ids."""


def random_id() -> MemberId:
    return MemberId(SystemRandom().randrange(1, 1 << 64))


def provisional_cluster(folder: SeatFolder) -> Provisional | None:
    """Return the cluster in *folder* if it was restored, and has not run since."""
    if interrupted := folder.id(Ids.RESTORED):
        return Provisional(interrupted, 1)
    names = [path.name for path in files_in(folder.snap, f"{_STEM}.snap")]
    if folder.id(Ids.CLUSTER) or len(names) != 1 or not (first := _FIRST_SNAPSHOT.fullmatch(names[0])):
        return None
    index = Index(int(first[1], 16))

    def check(replay: Replay) -> None:
        if replay.entries or replay.hard_state.term > BOOTSTRAP_TERM or (replay.cut and replay.cut.was_synced):
            raise _HasRun

    try:
        log, replay = WriteAheadLog.open(folder.wal, PosixFileSystem(), (index, BOOTSTRAP_TERM), check=check)
    except _HasRun, SnapshotNotFound, WalCorrupt:  # the start reports damage
        return None
    log.close()
    return Provisional(replay.metadata.cluster_id, index) if exists(folder.member / "db") else None


def draw_ids(folder: SeatFolder, former_id: int, name: str = "") -> int:
    """Make the restored cluster a successor of *former_id*, and return its id. After a crash, this is repeated.

    One member remains: the one with this *name*, or else the first, because a restore may have used any name.
    """
    metadata = Metadata(random_id(), successor_id(former_id, SystemRandom()))
    with closing(open_leveldb(folder.member / "db")) as backend:
        restored = _applier(backend, metadata)
        if not restored.cluster.members:
            raise InconsistentData(f"the restored store in {folder.member} has lost its contents. Restore it again")
        named = [each for each in restored.cluster.members if each.name == name]
        own = named[0] if named else restored.cluster.members[0]
        members = [own._replace(id=MemberId(metadata.node_id))]
        start = first_entries(members)
        # A CORRUPT alarm names a member that is gone, and would block all writes.
        alarms = [
            (Bucket.ALARM.prefix + key, None)
            for key, _ in restored.store.bucket_items(Bucket.ALARM)
            if AlarmMember.FromString(key).alarm == AlarmType.CORRUPT
        ]
        folder.keep(Ids.RESTORED, former_id)
        backend.write([*membership_changes(backend, members, start), *alarms], sync=True)
        snapshot = _applier(backend, metadata).raft_snapshot()
    for path in (*files_in(folder.wal, f"{_STEM}.wal"), *files_in(folder.snap, f"{_STEM}.snap")):
        path.unlink()
    write_log(folder.wal, folder.snap, PosixFileSystem(), metadata, start, snapshot.data)
    folder.keep(Ids.CLUSTER, metadata.cluster_id)
    folder.forget(Ids.RESTORED)
    return metadata.cluster_id


def _applier(backend: Backend, metadata: Metadata) -> Applier:
    headers = ResponseHeaders(metadata.cluster_id, metadata.node_id)
    return Applier(Store.open(backend), headers, 0, decode_change, NO_QUOTA)

"""The actors of the log and the store, and their workers."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from actcd.actors.apply.actor import ApplyActor
from actcd.actors.apply.background_compaction import CompactionRate
from actcd.actors.apply.snapshot_trigger import SnapshotPolicy
from actcd.actors.snapshot_progress import SnapshotProgress
from actcd.actors.wal.actor import WalActor
from actcd.core.apply.conf_state import encode_conf_state
from actcd.core.membership import v2store
from actcd.core.progress import ReportProgress, ignore_progress
from actcd.storage.received_snapshot import discard_received, replace_store, snapshot_path

if TYPE_CHECKING:
    from pathlib import Path

    from actcd.actors.messages.apply import ApplyMessage
    from actcd.actors.messages.wal import WalMessage
    from actcd.actors.messages.worker import Work
    from actcd.actors.runtime.address import Address
    from actcd.core.mvcc.backend import Backend
    from actcd.core.raft.messages import Snapshot
    from actcd.daemon.bootstrap.storage import BootstrappedServer
    from actcd.daemon.wiring.environment import Wiring
    from actcd.files.filesystem import FileSystem


class StorageActors(NamedTuple):
    """The actors that all others depend on."""

    wal: Address[WalMessage]
    apply: Address[ApplyMessage]
    worker: Address[Work]
    exporter: Address[Work]


def take_snapshot(
    backend: Backend, folder: Path, fs: FileSystem, snapshot: Snapshot, progress: ReportProgress = ignore_progress
) -> None:
    """Replace the store by *snapshot*, whose file was received into *folder* before."""
    metadata = snapshot.metadata
    received = snapshot_path(folder, metadata.index)
    conf_state = encode_conf_state(metadata.conf_state)
    members = v2store.members_in(snapshot.data)
    replace_store(received, backend, conf_state, members, fs, progress)


def spawn_storage(wiring: Wiring, booted: BootstrappedServer) -> StorageActors:
    """Spawn WalActor, ApplyActor and their workers."""
    config, env = wiring.config, wiring.env
    apply_logger = env.log_of("apply")
    clock_s = env.clock.monotonic_s
    take = partial(take_snapshot, booted.applier.store.backend, booted.snap_folder, booted.fs)

    def install(snapshot: Snapshot) -> None:
        take(snapshot, SnapshotProgress(snapshot.metadata.index, clock_s, apply_logger))

    wal = wiring.spawn(
        WalActor,
        log=booted.wal,
        snapshots=booted.snapshots,
        syncer=wiring.worker(),
        janitor=wiring.worker(),
        background=env.disk.background_sync,
        stall_s=wiring.election_timeout_s,
        clock=env.clock,
        logger=env.log_of("wal"),
    )
    worker = wiring.worker()
    exporter = wiring.worker()
    features = config.features
    apply = wiring.spawn(
        ApplyActor,
        applier=booted.applier,
        wal=wal,
        worker=worker,
        defragmenter=wiring.worker(),
        writer=wiring.worker(),
        later=env.ticker.after,
        clock=env.clock,
        replace_store=install,
        discard_received=partial(discard_received, booted.snap_folder, fs=booted.fs),
        snapshot=SnapshotPolicy(config.member.snapshot_count, booted.snapshot_index, booted.unsaved_bytes),
        slow_apply_s=features.warning_apply_duration_s,
        compaction=CompactionRate(features.compaction_batch_limit, features.compaction_sleep_interval_s),
        logger=apply_logger,
    )
    return StorageActors(wal, apply, worker, exporter)

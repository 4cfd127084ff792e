"""Modules under their former names, for programs that still import those. The list is closed."""

from __future__ import annotations

import sys
from importlib import import_module
from importlib.machinery import ModuleSpec
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from types import ModuleType

FORMER: Final = {
    **{f"actcd.daemon.{folder}": f"actcd.cli.{folder}" for folder in ("client", "commands", "data", "tools")},
    "actcd.actors.applying": "actcd.actors.apply",
    "actcd.actors.checking": "actcd.actors.corruption",
    "actcd.actors.serving": "actcd.actors.serve",
    "actcd.archive.jobs": "actcd.archive.writing.jobs",
}
"""Former packages, and the packages that now contain their modules."""

_SPLIT: Final = (
    ("actors", "actors.peer_transport", "incoming_snapshots outgoing_snapshots"),
    ("actors", "actors.raft", "history_check"),
    ("archive", "archive.format", "base catalog digests encryption joins layout segment segment_writer"),
    ("archive", "archive.buckets", "objects places"),
    ("archive", "archive.timelines", "identity lineage origin pruning retention upkeep writer_lock"),
    ("archive", "archive.reading", "copies listing points restoring state undelete verify"),
    ("archive", "archive.writing", "error_log events messages on_demand options recognition recorder recording"),
    ("archive", "archive.writing", "snapshots source takeover"),
    ("core.mvcc", "core.mvcc.index", "churn key_block key_index past_keys predecessors sorted_keys"),
    ("core.mvcc", "core.mvcc.upkeep", "auto_compaction compaction hashing integrity_check kept_revisions rebuild"),
    ("core.mvcc", "core.mvcc.upkeep", "revision_set revived_rows"),
    ("core.mvcc", "core.mvcc.watch", "event history large_delivery watcher_group"),
    ("core.mvcc", "core.wire", "varint"),
    ("wal", "files", "btrfs_quota datasync filesystem preallocation"),
)
"""Modules that are in another package now: the former package, the present one, and their names."""

MOVED: Final = {
    **{f"actcd.{old}.{name}": f"actcd.{new}.{name}" for old, new, names in _SPLIT for name in names.split()},
    **{f"actcd.core.mvcc.watch_{n}": f"actcd.core.mvcc.watch.{n}" for n in ("hub", "messages", "replay", "streams")},
    "actcd.actors.extensions.lives": "actcd.actors.extensions.instances",
    "actcd.actors.extensions.turns": "actcd.actors.extensions.fair_share",
    "actcd.actors.raft_events": "actcd.actors.raft.events",
    "actcd.archive.beside": "actcd.archive.writing.child_process",
    "actcd.archive.bucket_settings": "actcd.archive.buckets.settings",
    "actcd.cli.client.archive": "actcd.cli.archive",
    "actcd.client.aio.turn": "actcd.client.aio.tenure",
    "actcd.client.blocking.turn": "actcd.client.blocking.tenure",
    "actcd.core.apply.alarm_entry": "actcd.core.apply.applier",
    "actcd.core.lease.ticket": "actcd.core.lease.deferral",
    "actcd.core.mvcc.key_shelf": "actcd.core.mvcc.index.block_list",
    "actcd.core.raft.status": "actcd.actors.serve.queries",
    "actcd.daemon.moved": "actcd.moved",
    "actcd.extensions.console.archives": "actcd.extensions.console.history",
    "actcd.net.tls.trust": "actcd.net.tls.context",
    "actcd.storage.ballast": "actcd.storage.reserve",
    "actcd.wal.chunked_delete": "actcd.files.piecewise_delete",
}
"""Former modules, and the modules that now contain their names."""


def _present_name(name: str) -> str | None:
    package = ".".join(name.split(".", 3)[:3])
    return FORMER[package] + name.removeprefix(package) if package in FORMER else MOVED.get(name)


def names_of_module(package: str, module: str) -> Callable[[str], object]:
    """Return the ``__getattr__`` of a package that was a single module: it finds the names of its *module*."""

    def find(name: str) -> object:
        from importlib.util import find_spec

        if name.startswith("__") or find_spec(f"{package}.{name}"):
            raise AttributeError(name)
        return getattr(import_module(f"{package}.{module}"), name)

    return find


class MovedModules:
    """An import hook that returns the present module instead of a second copy."""

    @staticmethod
    def find_spec(name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:  # noqa: ARG004 - Python's interface
        return ModuleSpec(name, MovedModules) if _present_name(name) else None  # type: ignore[arg-type]  # by its methods

    @staticmethod
    def create_module(spec: ModuleSpec) -> None:
        """Let Python create an empty module, which `exec_module` replaces."""

    @staticmethod
    def exec_module(module: ModuleType) -> None:
        name = module.__name__
        sys.modules[name] = import_module(_present_name(name) or name)

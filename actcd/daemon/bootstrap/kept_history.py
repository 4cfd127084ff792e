"""The file in which a seat records whether its cluster began without automatic compaction.

`auto-compaction-spares-old-data` spares such a cluster. The store cannot show it, because clients compact, too. The
file describes the deployment: it stays when a restore replaces the data, and a joining seat copies it from a report.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from actcd.config.compaction import parse_auto_compaction
from actcd.daemon.bootstrap.restored_revision import restored_revision
from actcd.files.datasync import sync_path
from actcd.files.status import exists

if TYPE_CHECKING:
    from actcd.config.schema import Config
    from actcd.core.seats.own_step import Begin
    from actcd.daemon.bootstrap.storage import BootstrappedServer


class KeptHistory(NamedTuple):
    data_dir: str

    @property
    def _path(self) -> Path:
        return Path(self.data_dir, "member", "keeps-history")

    def is_kept(self) -> bool:
        """Return true also if the record is missing or torn, because removed history cannot be brought back."""
        try:
            return self._path.read_bytes() != b"no\n"
        except OSError:
            return True

    def record(self, *, is_kept: bool = False) -> None:
        with suppress(OSError):  # a member on a full disk must start
            self._path.write_bytes(b"yes\n" if is_kept else b"no\n")
            sync_path(self._path)
            sync_path(self._path.parent)

    def settle(self, config: Config, booted: BootstrappedServer, begin: Begin | None, noted_cluster_id: int) -> None:
        """Write the record for a new member, or for data that has no record.

        A *noted_cluster_id* shows that the seat has run 0.2.0 or later.
        """
        if begin is None and exists(self._path):
            return
        if begin is not None and not begin.is_founder:
            is_kept = begin.keeps_history
        elif booted.is_founder or restored_revision(self.data_dir):
            clustering = config.clustering
            is_kept = not any(
                parse_auto_compaction(clustering.auto_compaction_mode, clustering.auto_compaction_retention)
            )
        else:  # a store that 0.2.0 has been compacting would fill up if compaction stopped
            is_kept = not noted_cluster_id or booted.applier.store.view().compact_revision <= 0
        self.record(is_kept=is_kept)

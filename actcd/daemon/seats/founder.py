"""Prepares a member's first start: runs the extensions' founding hooks, and stores the id of the previous cluster."""

from __future__ import annotations

from random import SystemRandom
from typing import TYPE_CHECKING, NamedTuple

from actcd.core.membership.succession import successor_id
from actcd.core.seats.own_step import NEVER_FOUNDS
from actcd.daemon.bootstrap.errors import BootstrapError
from actcd.daemon.bootstrap.founding import ask_extensions, find_predecessor
from actcd.daemon.seats.elsewhere import runs_elsewhere
from actcd.daemon.seats.folder import Ids
from actcd.daemon.seats.new_ids import draw_ids, provisional_cluster, random_id

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    import structlog

    from actcd.config.schema import Config
    from actcd.core.seats.own_step import Begin
    from actcd.daemon.seats.folder import SeatFolder
    from actcd.daemon.wiring.extension_loader import Extension


class Founder(NamedTuple):
    """The caller holds the lock of the *folder*. Methods raise Cancelled, and the errors of a start."""

    config: Config
    folder: SeatFolder
    extensions: Sequence[Extension]
    given_up: Callable[[], bool]
    logger: structlog.stdlib.BoundLogger

    def prepare(self, begin: Begin) -> Begin | None:
        """Return how an empty seat begins; None if it has got restored data. Raises BootstrapError if it must not."""
        self.folder.keep(Ids.FORMER, begin.former_cluster_id)
        self.folder.keep(Ids.REPLACED, *begin.replaced)
        self.folder.keep_source(begin.source)
        self.folder.forget(Ids.RESTORED)
        first = min(begin.members, key=lambda member: member.name)
        if not begin.is_founder or first.id != begin.id:
            return begin
        with self.folder.staging() as new:
            ask_extensions(self.config, self.extensions, new.path, new.wal, self.given_up, self.logger, begin.backups)
            if new.has_data:
                draw_ids(new, self._former_id(()) or random_id())
                self.folder.offer(new)
                return None
        if self.config.seats.found_cluster == "never":
            raise BootstrapError(NEVER_FOUNDS)
        if former_id := self._former_id(()):  # alone, because several founders derive the id from their future ids
            return begin._replace(cluster_id=successor_id(former_id, SystemRandom()), members=(first,))
        return begin

    def complete_restore(self, cluster_ids: Sequence[int]) -> None:
        """Give new ids to data from `actcd snapshot restore` or `actcd archive restore`, if the seat has such."""
        if restored := provisional_cluster(self.folder):
            former_id = self._former_id(cluster_ids) or restored.cluster_id
            cluster_id = draw_ids(self.folder, former_id, self.config.member.name)
            self.logger.info("gave the restored data new ids", cluster_id=f"{cluster_id:x}")

    def _former_id(self, cluster_ids: Sequence[int]) -> int:
        def warn(error: str) -> None:
            self.logger.warning("cannot see which cluster the new one succeeds", error=error)

        found = find_predecessor(self.extensions, cluster_ids, self.given_up, warn)
        return found.cluster_ids[0] if found and not runs_elsewhere(found, self.config.seats.members) else 0

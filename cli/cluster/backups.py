"""The source of `actcd cluster restore`: a snapshot file, or one that is made from an archive."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from actcd.archive.buckets.places import read_place
from actcd.archive.writing.takeover import predecessor_in
from actcd.cli.archive.common import AT, BEFORE_DELETE, IDENTITY, REVISION, TIMELINE, checked_url, described, opened
from actcd.cli.archive.restore import OLD_USERS, chosen_state, save_state
from actcd.cli.tools.commands import BadArguments, switch
from actcd.cli.tools.offline import NotUsable
from actcd.cli.tools.output import Progress
from actcd.daemon.bootstrap.founding import find_predecessor
from actcd.daemon.seats.elsewhere import runs_elsewhere
from actcd.daemon.wiring.extension_loader import find_extensions

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.cli.tools.commands import Invocation, Option
    from actcd.config.schema import Config
    from actcd.core.seats.recovery import Predecessor

_SKIP_HASH = switch("skip-hash-check", "Accept a snapshot without a hash, such as a copied database of etcd")
_ARCHIVE_FLAGS: Final[tuple[Option[Any], ...]] = (AT, REVISION, BEFORE_DELETE, TIMELINE, IDENTITY, OLD_USERS)
BACKUP_FLAGS: Final = (*_ARCHIVE_FLAGS, _SKIP_HASH)


class Backup(NamedTuple):
    snapshot: Path
    description: str
    is_checked: bool
    """Whether the snapshot's hash needs no check."""
    cluster: Predecessor | None = None
    """The cluster of the archive that the restored one continues."""
    warnings: tuple[str, ...] = ()


def read_backup(given: Invocation, config: Config, cluster_ids: Sequence[int], folder: Path) -> Backup:
    """Return the backup for the seats of *cluster_ids*, with temporary files in *folder*. Raises ArchiveError."""
    (source,), warnings = given.words, list[str]()
    path = Path(source)

    def unless_running(found: Predecessor | None) -> Predecessor | None:
        if found is not None and runs_elsewhere(found, config.seats.members):
            warnings.append(f"An address of the archive's cluster accepts connections: {', '.join(found.peer_urls)}.")
            return None
        if found is not None and not cluster_ids:
            warnings.append("The archive's cluster counts as lost, so this one may continue its archive.")
        return found

    def configured() -> Predecessor | None:
        extensions = find_extensions(config.own.extensions)
        return find_predecessor(extensions, cluster_ids, lambda: False, lambda error: warnings.append(f"{error}."))

    if path.is_file():
        if flags := [f"--{option.name}" for option in _ARCHIVE_FLAGS if given[option]]:
            raise BadArguments(f"{flags[0]} needs an archive, and {source} is a snapshot, which has one state")
        return Backup(path, f"the snapshot {source}", given[_SKIP_HASH], unless_running(configured()), tuple(warnings))
    url = checked_url(source)
    if (local := read_place(url).folder) and not Path(local).is_dir():
        raise NotUsable(f'"{url}" is neither a snapshot file nor the folder of an archive')
    archive, snapshot = opened(url, given), folder / "snapshot"
    with Progress() as progress:
        plan = chosen_state(archive, given, folder, progress)
        save_state(plan, snapshot, progress)
    cluster = unless_running(configured() or predecessor_in(archive.objects, cluster_ids))
    if cluster is None:
        warnings.append("The archive's cluster runs elsewhere. This one becomes a copy, which the archive refuses.")
    return Backup(snapshot, described(plan.point), is_checked=True, cluster=cluster, warnings=tuple(warnings))

"""The source of `actcd cluster restore`: a snapshot file, or one that is made from an archive or a data directory."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.archive.buckets.places import read_place
from actcd.archive.format import catalog
from actcd.archive.moments import show_moment
from actcd.archive.writing.takeover import predecessor_in
from actcd.cli.archive.common import checked_url, described, filled_option, opened
from actcd.cli.archive.points import is_foreign, owner_of
from actcd.cli.archive.restore import STATE_FLAGS, chosen_state, save_state
from actcd.cli.command import BadArguments
from actcd.cli.data.errors import NotUsable
from actcd.cli.data.recover import save_stopped, shortcomings
from actcd.cli.option import switch
from actcd.cli.tools.output import ProgressLine
from actcd.daemon.bootstrap.founding import find_predecessor
from actcd.daemon.seats.elsewhere import runs_elsewhere
from actcd.daemon.seats.folder import SeatFolder
from actcd.daemon.wiring.extension_loader import ExtensionLoadError, find_extensions
from actcd.files.status import exists, files_in, is_file, is_folder
from actcd.inputs.paths import read_path, tilde_fault

if TYPE_CHECKING:
    from actcd.cli.command import Invocation
    from actcd.config.schema import Config
    from actcd.core.seats.recovery import Predecessor

_SKIP_HASH = switch("skip-hash-check", "Accept a snapshot without a hash, such as a copied database of etcd")
_FROM_CLUSTER = filled_option(
    "from-cluster", "The id of the backup's cluster. With --yes, it is needed if that is another cluster", "ID"
)
BACKUP_FLAGS: Final = (*STATE_FLAGS, _SKIP_HASH, _FROM_CLUSTER)


class Backup(NamedTuple):
    snapshot: Path
    description: str
    """The source, its cluster and the moment, as far as the backup records them."""
    skips_hash_check: bool = False
    cluster: Predecessor | None = None
    """The cluster of the archive that the restored one continues."""
    warnings: tuple[str, ...] = ()


def read_backup(given: Invocation, config: Config, seated: Predecessor, folder: Path, *, will_ask: bool) -> Backup:
    """Return the backup that replaces the *seated* data, with temporary files in *folder*. Raises ArchiveError.

    *will_ask* is whether a person will read the warnings, and confirm the restore.
    """
    (source,), warnings = given.words, list[str]()
    if fault := tilde_fault(source):
        raise NotUsable(f"{source}: {fault}")
    path, snapshot, cluster_ids = Path(read_path(source, is_written=False)), folder / "snapshot", seated.cluster_ids

    def unless_running(found: Predecessor | None) -> Predecessor | None:
        if found is not None and runs_elsewhere(found, config.seats.members):
            warnings.append(f"An address of the archive's cluster accepts connections: {', '.join(found.peer_urls)}.")
            return None
        if found is not None and not cluster_ids:
            warnings.append("The archive's cluster counts as lost, so this one may continue its archive.")
        return found

    def check_source(what: str, owner_id: int, own: Predecessor | None) -> None:
        own_ids = cluster_ids or (own.cluster_ids if own else ())
        _check_named_cluster(given, owner_id)
        if not is_foreign(owner_id, own_ids):
            return
        fact = f"this is {what} of another cluster, {owner_id:x}. These members belong to the cluster {own_ids[0]:x}"
        if not will_ask and not given[_FROM_CLUSTER]:
            raise NotUsable(
                f"{fact}. Nothing was changed. If they are to get that cluster's data, add --from-cluster={owner_id:x}"
            )
        warnings.append(f"WARNING: {fact}. Continue only if they are to get that cluster's data.")

    def configured() -> Predecessor | None:
        extensions = []
        for entry in config.own.extensions:
            try:
                extensions += find_extensions([entry])
            except ExtensionLoadError as error:  # the seats may have other paths and variables than this shell
                warnings.append(f"This command ignores the extension {entry.actor}: {str(error).partition('): ')[2]}.")
        return find_predecessor(extensions, cluster_ids, lambda: False, lambda error: warnings.append(f"{error}."))

    is_local = "://" not in source  # a bucket needs no permission for the working directory
    is_data_dir = is_local and bool(source) and is_folder(path / "member")
    is_snapshot = is_local and is_file(path)
    if (is_data_dir or is_snapshot) and (flags := [option.name for option in STATE_FLAGS if given[option]]):
        raise BadArguments(f"--{flags[0]} needs an archive, and {source} has only one state")
    if is_data_dir:
        data = SeatFolder(path, config.member.wal_dir if path.samefile(config.member.data_dir) else "")
        warnings += shortcomings(saved := save_stopped(data, snapshot, config), data)
        cluster = unless_running(own := configured())
        check_source("the data", saved.cluster_id, own)
        written = _last_written(*files_in(data.wal, "*.wal"))
        text = f"the data in {path.absolute()} (cluster {saved.cluster_id:x}, {written})"
        return Backup(snapshot, text, cluster=cluster, warnings=tuple(warnings))
    if is_snapshot:
        _check_named_cluster(given, 0)
        text = f"the snapshot {path.absolute()} (cluster not recorded, {_last_written(path)})"
        return Backup(path, text, given[_SKIP_HASH], unless_running(configured()), tuple(warnings))
    url = checked_url(source)
    if local := read_place(url).folder:
        check_archive_folder(Path(local))
    archive = opened(url, given)
    owner_id = owner_of(archive)
    with ProgressLine() as progress:
        plan = chosen_state(
            archive, given, folder, progress, 0 if is_foreign(owner_id, cluster_ids) else seated.revision
        )
        save_state(plan, snapshot, progress)
    cluster = unless_running((own := configured()) or predecessor_in(archive.objects, cluster_ids))
    if cluster is None:
        warnings.append("The archive's cluster runs elsewhere. This one becomes a copy, which the archive refuses.")
    origin = archive.listing.line(plan.point.timeline).origin
    source_id = (origin and origin.cluster_id) or owner_id  # a restore or an adoption changes the id
    check_source("the archive", source_id, own)
    known = f"{source_id:x}" if source_id else "not recorded"
    place = Path(local).absolute() if local else archive.objects.url
    text = f"the archive {place} (cluster {known}, {described(plan.point)})"
    return Backup(snapshot, text, cluster=cluster, warnings=tuple(warnings))


def _check_named_cluster(given: Invocation, cluster_id: int) -> None:
    """Raise NotUsable if --from-cluster names another cluster than the backup's; 0 if that is not recorded."""
    named = given[_FROM_CLUSTER]
    if named and not cluster_id:
        raise NotUsable("this backup does not record its cluster: leave out --from-cluster")
    if named and named.lower().lstrip("0") != f"{cluster_id:x}":
        raise NotUsable(f"this is a backup of the cluster {cluster_id:x}, but --from-cluster names {named}")


def _last_written(*files: Path) -> str:
    return f"last written {show_moment(int(max(each.stat().st_mtime for each in files) * 1000))}"


def check_archive_folder(path: Path) -> None:
    """Raise NotUsable if *path* is no folder, or is one level above or below a backup."""
    if not is_folder(path):
        raise NotUsable(f'"{path}" is neither a snapshot file, nor a data directory, nor the folder of an archive')
    if _is_backup(path) or files_in(path, "[0-9]" * 4):  # timelines can be read without the identity
        return
    if near := [f"\n  {each}" for each in sorted(path.iterdir()) if _is_backup(each)]:
        raise NotUsable(f"{path} contains no archive. Choose one of the backups in it:{''.join(near)}")
    if _is_backup(parent := path.absolute().parent):
        raise NotUsable(f"{path} contains no archive. It is only a part of {parent}")


def _is_backup(path: Path) -> bool:
    """Return whether *path* is a data directory or an archive; False if it cannot be read, like lost+found."""
    try:
        return any(exists(path / name) for name in ("member", catalog.IDENTITY))
    except PermissionError:
        return False

"""Keeps a member from starting empty while its data may be in another folder."""

from __future__ import annotations

import errno
import fcntl
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from actcd.config.urls import parse_url
from actcd.core.membership.member import MalformedMember, member_from_json
from actcd.core.mvcc.key_encoding import Bucket
from actcd.daemon.bootstrap.datadir import DataDirectoryError
from actcd.files.errors import error_text
from actcd.files.status import files_in, is_file, is_folder
from actcd.storage.bbolt.pages import BoltError
from actcd.storage.live_rows import read_live_rows

if TYPE_CHECKING:
    from actcd.config.load import Loaded
    from actcd.config.schema import Config
    from actcd.config.urls import Url

_ETCDS_STORE: Final = "member/snap/db"


def expect_own_data(loaded: Loaded) -> None:
    """Raise DataDirectoryError if the data directory has no member, and another one may have been meant."""
    try:
        _expect_own_data(loaded)
    except OSError as error:
        raise DataDirectoryError(f"cannot read the data directory: {error_text(error)}") from error


def _expect_own_data(loaded: Loaded) -> None:
    config, choice = loaded.config, loaded.data_dir_choice
    data_dir = Path(config.member.data_dir)
    if is_folder(data_dir / "member"):
        return
    if choice.objection:
        raise DataDirectoryError(f"there is no data in {data_dir}, and {choice.objection}")
    for key, folder in choice.ignored:
        if _has_member(Path(folder)) and not _is_in_use_by_another(Path(folder), config):
            raise DataDirectoryError(
                f"there is no data in {data_dir}, but {folder} has a member's, and {key}, which names it, is ignored: "
                f"set data-dir to that folder, or remove {key}"
            )
    for other in _former_folders(data_dir.parent) if choice.is_default else ():
        if _has_member(other) and _may_be_own(other, config) and not _is_in_use_by_another(other, config):
            raise DataDirectoryError(
                f"there is no data in {data_dir}, but {other} may have this member's, from before a change of its "
                "name or data-dir: set data-dir to the folder that you mean"
            )


def _former_folders(working_dir: Path) -> list[Path]:
    """Return the default folders of other names, and *working_dir* if it has a store, as under the systemd unit."""
    found = []
    with suppress(PermissionError):
        found += files_in(working_dir, "*.etcd")
        if is_file(working_dir / "member/db/CURRENT") or is_file(working_dir / _ETCDS_STORE):
            found.append(working_dir)
    return found


def _has_member(data_dir: Path) -> bool:
    """Whether *data_dir* has a member.  One that only another user can read is not ours, nor is a loop of links."""
    try:
        return is_folder(data_dir / "member")
    except OSError as error:
        if isinstance(error, PermissionError) or error.errno == errno.ELOOP:
            return False
        raise


def _may_be_own(data_dir: Path, config: Config) -> bool:
    """Whether the member of a default data directory had this one's peer port. Its host may have been renamed, too."""
    name = data_dir.name.removesuffix(".etcd")
    if name in {each.name for each in config.seats.members} | {each.name for each in config.clustering.initial_cluster}:
        return False  # another member of this cluster
    if _is_local_cluster(config) and _has_single_member(data_dir):
        return False  # both are ways to try actcd, and have its default port
    ports, urls = {url.port for url in config.clustering.initial_advertise_peer_urls}, _peer_urls(data_dir)
    return urls is None or any(url.port in ports for url in urls)


def _is_local_cluster(config: Config) -> bool:
    """Whether *config* has several members, all on the loopback interface."""
    initial = [each.peer_urls[0] for each in config.clustering.initial_cluster]
    urls = [parse_url(seat.url) for seat in config.seats.members] or initial
    return len(urls) > 1 and all(url.is_loopback for url in urls)


def _has_single_member(data_dir: Path) -> bool:
    try:
        return len(_member_rows(data_dir)) == 1
    except OSError, ValueError, BoltError:
        return False


def _is_in_use_by_another(data_dir: Path, config: Config) -> bool:
    """Whether a member with another peer URL runs in *data_dir*. check-config may run beside this member itself."""
    is_locked = _is_locked(data_dir / "member" / "lock") or _is_locked(data_dir / _ETCDS_STORE)
    return is_locked and not any(
        it in config.clustering.initial_advertise_peer_urls for it in _peer_urls(data_dir) or ()
    )


def _is_locked(path: Path) -> bool:
    try:
        with path.open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except OSError as error:
        return isinstance(error, BlockingIOError)
    return False


def _peer_urls(data_dir: Path) -> list[Url] | None:
    """Return the peer URLs of the member that the folder is named after, or else of all; None if it is unreadable."""
    try:
        members = [*map(member_from_json, _member_rows(data_dir))]
        owners = [each for each in members if each.name == data_dir.name.removesuffix(".etcd")] or members
        return [parse_url(url) for each in owners for url in each.peer_urls]
    except OSError, ValueError, BoltError, MalformedMember:
        return None


def _member_rows(data_dir: Path) -> list[bytes]:
    if not is_file(data_dir / _ETCDS_STORE):
        return [*read_live_rows(data_dir / "member" / "db", Bucket.MEMBERS.prefix).values()]
    from actcd.storage.bbolt.reader import BoltFile, HashCheck  # only needed beside etcd

    with BoltFile(data_dir / _ETCDS_STORE, hash_check=HashCheck.SKIPPED) as store:
        return [row for _, row in store.items(Bucket.MEMBERS.bucket_name.encode())]

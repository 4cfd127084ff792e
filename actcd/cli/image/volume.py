"""Prepares the volume before a member starts in the image: checks its place and owners, and converts etcd's data.

Its advice names lines of a Compose file, because no command can be run in a container that does not start.
"""

from __future__ import annotations

import os
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Final

from actcd.config.bitnami import is_yes
from actcd.daemon.bootstrap.datadir import ETCD_ORIGINAL, DataDirectoryError
from actcd.files.owners import nearest_existing
from actcd.files.status import is_folder

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from actcd.config.image import Container
    from actcd.config.schema import Config

CONVERT: Final = "ACTCD_CONVERT_ETCD_DATA"


def prepare(config: Config, container: Container) -> None:
    """Raise DataDirectoryError with one line if the member must not start."""
    data_dir, wal_dir = Path(config.member.data_dir), Path(config.member.wal_dir)
    unused = container.foreign_data_dirs(config.member.name)
    if unused and not container.is_on_volume(os.path.realpath(data_dir)):
        raise DataDirectoryError(
            f"the data directory {data_dir} is on no volume, and would be lost with the container: remove the setting "
            f"data-dir (ETCD_DATA_DIR), so that {unused[0]} is used"
        )
    for path in (*(data_dir / "member" / name for name in ("snap", "db", "lock")), wal_dir):
        _check_writable(path)
    if not os.access(data_dir / "member/snap/db", os.F_OK):  # hides errors: the start reports them
        return
    if not is_yes(container.environ.get(CONVERT, "")):
        raise DataDirectoryError(
            f"the data directory {data_dir} was written by etcd: set {CONVERT}=yes to convert it at the start, which "
            f"keeps the original in {data_dir / ETCD_ORIGINAL}"
        )
    _check_writable(data_dir / ETCD_ORIGINAL)
    _convert(data_dir, wal_dir)


def tls_files(config: Config) -> Iterator[str]:
    """Yield the settings for TLS files of those sides that use TLS."""
    member, tls = config.member, config.security
    if any(url.secure for url in (*member.listen_client_urls, *config.metrics.listen_metrics_urls)):
        yield from (tls.key_file, tls.cert_file, tls.trusted_ca_file)
    if any(url.secure for url in member.listen_peer_urls):
        yield from (tls.peer_key_file, tls.peer_cert_file, tls.peer_trusted_ca_file)
        yield from (tls.peer_client_key_file, tls.peer_client_cert_file)


def check_readable(files: Iterable[str]) -> None:
    """Raise DataDirectoryError if only another user can read one of *files*.  Empty names are skipped."""
    for wanted in map(Path, filter(None, files)):
        path = nearest_existing(wanted)
        if not os.access(path, os.X_OK if is_folder(path) else os.R_OK):
            _advise_owner(path, f"cannot read {'it' if path == wanted else wanted}")


def _check_writable(wanted: Path) -> None:
    """Refuse if only another user can write or create *wanted*."""
    path = nearest_existing(wanted)
    if not (os.access(path, os.W_OK) or os.statvfs(path).f_flag & os.ST_RDONLY):
        _advise_owner(path, "cannot keep data there")


def _advise_owner(path: Path, problem: str) -> None:
    """Refuse if *path* belongs to another user.  The member reports all other obstacles itself."""
    owner = path.stat()
    if owner.st_uid != os.geteuid():
        user = f"{owner.st_uid}:{owner.st_gid}"
        raise DataDirectoryError(
            f"{path} belongs to the user {owner.st_uid}, so the user {os.geteuid()} {problem}: add "
            f'`user: "{user}"` to the service (docker run: --user {user}; Kubernetes: runAsUser)'
        )


def _convert(data_dir: Path, wal_dir: Path) -> None:
    from actcd.cli.data.convert import KEPT_BBOLT, copy_original, to_actcd  # only needed at one start
    from actcd.cli.tools.offline import locate_store, lock_store
    from actcd.cli.tools.offline_flags import LOCK_TIMEOUT
    from actcd.cli.tools.output import ProgressLine
    from actcd.cli.tools.programs import REFUSALS

    sys.stderr.write(f"converting etcd's data in {data_dir}\n")
    try:
        with lock_store(locate_store(data_dir), LOCK_TIMEOUT.default, change=True), ProgressLine() as progress:
            original = copy_original(data_dir, wal_dir)
            made = to_actcd(data_dir, wal_dir, None, progress)
            (data_dir / "member" / KEPT_BBOLT).unlink()
    except (*REFUSALS, OSError) as error:
        raise DataDirectoryError(f"cannot convert {data_dir}: {error}") from error
    sys.stderr.write(f"converted {data_dir} at revision {made.revision}; the original is in {original}\n")

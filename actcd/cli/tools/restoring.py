"""The flags of `etcdutl snapshot restore`, which describe the new member, and the report of a restore."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from actcd.cli.command import BadArguments
from actcd.cli.data.store_size import put_size
from actcd.cli.names import has_etcds_name
from actcd.cli.option import number_option, switch, text_option
from actcd.cli.tools.output import put_line, put_message
from actcd.config.errors import BadValue
from actcd.config.urls import parse_initial_cluster, parse_urls
from actcd.inputs.kinds import Input

if TYPE_CHECKING:
    from actcd.cli.command import Invocation
    from actcd.cli.data.restore import Restored, RestoreOptions
    from actcd.cli.option import Option

DEFAULT_NAME: Final = "default"
DEFAULT_PEER_URLS: Final = "http://localhost:2380"

DATA_DIR = text_option("data-dir", "Directory to create; NAME.etcd if not given", "", "DIR", kind=Input.DATA_PATH)
WAL_DIR = text_option(
    "wal-dir", "Directory of the log to create; DATA-DIR/member/wal if not given", "", "DIR", kind=Input.DATA_PATH
)
NAME = text_option("name", "Name of this member", DEFAULT_NAME)
INITIAL_CLUSTER = text_option(
    "initial-cluster", "All members of the new cluster", f"{DEFAULT_NAME}={DEFAULT_PEER_URLS}", "NAME=URL,..."
)
TOKEN = text_option(
    "initial-cluster-token", "Distinguishes this cluster from others with the same URLs", "etcd-cluster"
)
PEER_URLS = text_option("initial-advertise-peer-urls", "URLs of this member for the others", DEFAULT_PEER_URLS, "URL")
BUMP = number_option(
    "bump-revision",
    "Raise the revision by exactly this number; 0 keeps the revisions and their history. By default, it is raised "
    "above any that clients can have seen, so that they notice the restore",
)
MARK = switch("mark-compacted", "Compact all revisions below the raised one. Only the name etcdutl needs this flag")

MEMBER_FLAGS: Final[tuple[Option[Any], ...]] = (DATA_DIR, WAL_DIR, NAME, INITIAL_CLUSTER, TOKEN, PEER_URLS)
BUMP_FLAGS: Final[tuple[Option[Any], ...]] = (BUMP, MARK)


def bump_of(given: Invocation) -> int | None:
    """Return the value of --bump-revision; None without that flag."""
    if BUMP not in given:
        return None
    return given[BUMP]


def _marked_bump(given: Invocation) -> int | None:
    """Return `bump_of`, or etcdutl's default under its name. Raises BadArguments if --mark-compacted contradicts it."""
    if has_etcds_name():
        if bool(given[BUMP]) != given[MARK]:
            raise BadArguments("--mark-compacted required if --bump-revision > 0")
        return given[BUMP]
    bump = bump_of(given)
    if MARK in given and given[MARK] != (bump != 0):
        raise BadArguments(
            "leave out --mark-compacted: a restore compacts the earlier revisions, except with --bump-revision=0"
        )
    return bump


def restore_options(given: Invocation, snapshot: Path, *, skip_hash_check: bool) -> RestoreOptions:
    """Return the options in the flags.  Raises BadArguments."""
    from actcd.cli.data.restore import RestoreOptions  # imports the store

    data_dir = Path(given[DATA_DIR] or f"{given[NAME]}.etcd")
    try:
        return RestoreOptions(
            snapshot=snapshot,
            name=given[NAME],
            data_dir=data_dir,
            wal_dir=Path(given[WAL_DIR]) if given[WAL_DIR] else data_dir / "member" / "wal",
            initial_cluster=parse_initial_cluster(given[INITIAL_CLUSTER]),
            initial_cluster_token=given[TOKEN],
            initial_advertise_peer_urls=parse_urls(given[PEER_URLS]),
            skip_hash_check=skip_hash_check,
            revision_bump=_marked_bump(given),
        )
    except BadValue as error:
        raise BadArguments(str(error)) from error


def put_restored(source: str, options: RestoreOptions, restored: Restored) -> None:
    """Print a summary of the restore from *source*. Its notes go to standard error."""
    put_line(
        f"restored {source} to {options.data_dir}: member {restored.member_id:x} of cluster {restored.cluster_id:x}, "
        f"{restored.key_count} keys, {restored.lease_count} leases, revision {restored.revision}"
    )
    put_size(restored.size)
    for note in restored.notes:
        put_message(f"note: {note}")

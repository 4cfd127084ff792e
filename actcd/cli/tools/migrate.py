"""The command `actcd migrate`: changes the storage version, or converts the data for the other server.

With --target-version it is `etcdutl migrate` for our store.  With --to it converts a data directory of etcd into one of
actcd, or back; see cli/data/convert.py.
"""

from __future__ import annotations

import re
import sys
from pathlib import Path
from typing import TYPE_CHECKING

from google.protobuf.message import DecodeError
from google.protobuf.unknown_fields import UnknownFieldSet

from actcd.cli.command import BadArguments, Command
from actcd.cli.data.convert import KEPT_BBOLT, to_actcd, to_etcd
from actcd.cli.data.errors import NotUsable
from actcd.cli.data.member_log import member_log
from actcd.cli.data.store_size import put_size
from actcd.cli.option import Option, choice_option, switch, text_option
from actcd.cli.tools.offline import Kind, find_member, lock_store, open_store, open_to_change
from actcd.cli.tools.offline_flags import LOCK_TIMEOUT, UNUSED_FORMAT, WAL_DIR
from actcd.cli.tools.output import ProgressLine, put_line
from actcd.core.apply.foreign_entry import decode_request
from actcd.core.apply.v2_request import v2_request
from actcd.core.membership.version import MalformedVersion, Version
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.mvcc.store import Store
from actcd.core.raft.messages import EntryType
from actcd.core.version import CLUSTER_VERSION, STORAGE_VERSION
from actcd.inputs.kinds import Input
from actcd.wal.errors import WalCorrupt

if TYPE_CHECKING:
    from actcd.cli.command import Invocation
    from actcd.cli.tools.offline import Place
    from actcd.core.raft.messages import Entry

OLDEST = Version(3, 5)
NEWEST = Version(3, 7)
_NOTES_VERSION_SINCE = Version(3, 6)
_FORM = re.compile(r"[0-9]+\.[0-9]+", re.ASCII)
_DATA_DIR = text_option("data-dir", "The data directory", placeholder="DIR", is_needed=True, kind=Input.DATA_PATH)
_TARGET: Option[str] = text_option("target-version", "Target storage version, such as 3.6", "", "X.Y")
_FORCE = switch("force", "Continue if a check of the version fails, or if keys of the v2 API would be lost")
_TO = choice_option("to", "Convert the data directory for this server", ("etcd", "actcd"), "")
_OUTPUT = text_option(
    "output-dir", "Output directory of --to; in place if not given", "", "DIR", kind=Input.WRITTEN_PATH
)


def _migrate(given: Invocation) -> None:
    if bool(given[_TO]) == bool(given[_TARGET]):
        raise BadArguments("one of --target-version and --to is needed; see 'actcd migrate --help'")
    if given[_OUTPUT] and not given[_TO]:
        raise BadArguments("--output-dir needs --to")
    if given[_TO]:
        _convert(given)
    else:
        _change_version(given, target_version(given[_TARGET]))


def target_version(text: str) -> Version:
    """Return the version in *text*.  Raises BadArguments with etcdutl's text."""
    if not _FORM.fullmatch(text):
        raise BadArguments(f'wrong target version format, expected "X.Y", got "{text}"')
    version = Version.parse(text)
    if version < OLDEST:
        raise BadArguments(f'target version "{text}" not supported. Minimal "{OLDEST.major}.{OLDEST.minor}"')
    return version


def _convert(given: Invocation) -> None:
    data_dir = Path(given[_DATA_DIR])
    wal_dir = Path(given[WAL_DIR]) if given[WAL_DIR] else data_dir / "member" / "wal"
    output = Path(given[_OUTPUT]) if given[_OUTPUT] else None
    place = find_member(given[_DATA_DIR], Kind.BBOLT if given[_TO] == "actcd" else Kind.LEVELDB)
    with lock_store(place, given[LOCK_TIMEOUT], change=output is None), ProgressLine() as progress:
        if place.kind is Kind.BBOLT:
            made = to_actcd(data_dir, wal_dir, output, progress, force=given[_FORCE])
        else:
            with open_store(place, progress) as store:
                made = to_etcd(store, data_dir, wal_dir, output, progress)
    server = given[_TO]
    if server == "etcd" and made.cluster_version:
        server = f"etcd {made.cluster_version.rpartition('.')[0]} or later"
    put_line(
        f"made {output or data_dir} for {server}{f' from {data_dir}' if output else ''}: member "
        f"{made.metadata.node_id:x} of cluster {made.metadata.cluster_id:x}, revision {made.revision}, log up to "
        f"{made.last_index}"
    )
    put_size(made.size)
    if made.newer_version:
        sys.stderr.write(f"note: the data had version {made.newer_version}, and now has {CLUSTER_VERSION}\n")
    if made.kept_version:
        release = made.kept_version.rpartition(".")[0]
        sys.stderr.write(
            f"note: the cluster stays at version {release}, so that an etcd {release} can use the data again; 'actcd "
            "downgrade cancel' raises the version\n"
        )
    if output is not None:
        sys.stderr.write(f"note: never start both: keep {data_dir} only as a backup\n")
    elif given[_TO] == "actcd":
        kept = data_dir / "member" / KEPT_BBOLT
        sys.stderr.write(f"note: etcd's store was kept as {kept}, and is no longer needed\n")


def _change_version(given: Invocation, target: Version) -> None:
    place = find_member(given[_DATA_DIR], Kind.LEVELDB)
    wal_dir = Path(given[WAL_DIR]) if given[WAL_DIR] else Path(given[_DATA_DIR]) / "member" / "wal"
    with (
        lock_store(place, given[LOCK_TIMEOUT], change=True),
        open_to_change(place, given[WAL_DIR], ignores_log=given[_FORCE]) as backend,
    ):
        store = Store.open(backend)
        current = _current(store)
        if current == target:
            put_line(f"storage version up-to-date: {_short(current)}")
            return
        refusal = _refusal(current, target, place, wal_dir)
        if refusal and not given[_FORCE]:
            raise NotUsable(refusal)
        if target < _NOTES_VERSION_SINCE:
            store.bucket_delete(Bucket.META, STORAGE_VERSION)
        else:
            store.bucket_put(Bucket.META, STORAGE_VERSION, str(target).encode())
        store.flush(sync=True)
    put_line(f"updated storage version: {_short(current)} to {_short(target)}{' by force' if refusal else ''}")


def _current(store: Store) -> Version:
    noted = store.bucket_get(Bucket.META, STORAGE_VERSION)
    if noted is None:
        if not store.applied_term:
            raise NotUsable("cannot detect storage schema version: missing term information")
        return OLDEST
    try:
        return Version.parse(noted.decode(errors="replace")).release
    except MalformedVersion as error:
        raise NotUsable(f"cannot detect storage schema version: invalid value {noted!r}") from error


def _refusal(current: Version, target: Version, place: Place, wal_dir: Path) -> str:
    """Return the reason why the version cannot be changed, with etcdutl's text; empty if it can."""
    if target.major != current.major:
        return "cannot create migration plan: changing major storage version is not supported"
    if max(target, current) > NEWEST:
        return f'cannot create migration plan: version "{max(target, current)}" is not supported'
    if target < current and _holds_newer(place, wal_dir, target):
        return (
            "cannot downgrade storage, WAL contains newer entries: run a member of the current version until it has "
            "saved a snapshot after them"
        )
    return ""


def _holds_newer(place: Place, wal_dir: Path, target: Version) -> bool:
    """Return whether the log contains requests that a member of the release *target* would not support."""
    try:
        return any(_is_newer(entry, target) for entry in member_log(wal_dir, place.store.parent / "snap").entries)
    except DecodeError, MalformedVersion, WalCorrupt:
        return True


def _is_newer(entry: Entry, target: Version) -> bool:
    if entry.type is not EntryType.NORMAL or not entry.data or v2_request(entry.data) is not None:
        return False
    request = decode_request(entry.data)
    if request.HasField("downgrade_version_test"):  # the only kind of request that was added since 3.5
        return target < max(_NOTES_VERSION_SINCE, Version.parse(request.downgrade_version_test.ver))
    return len(UnknownFieldSet(request)) > 0


def _short(version: Version) -> str:
    return f"{version.major}.{version.minor}"


MIGRATE = Command(
    "migrate",
    "Change the storage version of a data directory, or convert it between etcd and actcd.\n\nThe member must not "
    "run. With --to, the member keeps its identity in the cluster and its log: stop one server, convert the data, "
    "and start the other server. With --output-dir, the original directory is unchanged; otherwise, make a backup "
    "first.",
    _migrate,
    (),
    (_DATA_DIR, WAL_DIR, _TO, _OUTPUT, _TARGET, _FORCE, LOCK_TIMEOUT, UNUSED_FORMAT),
    examples=(
        "actcd migrate --data-dir infra1.etcd --to actcd",
        "actcd migrate --data-dir infra1.etcd --to etcd --output-dir back.etcd",
        "actcd migrate --data-dir default.etcd --target-version 3.6",
    ),
)

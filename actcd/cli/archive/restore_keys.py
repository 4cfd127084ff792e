"""`actcd archive restore-keys`: writes archived keys back into a running cluster."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from actcd.archive.timelines.identity import read_identity
from actcd.cli.archive.common import (
    AT,
    BEFORE_DELETE,
    IDENTITY,
    REVISION,
    TIMELINE,
    URL,
    YES,
    described,
    opened,
    place,
    reported,
)
from actcd.cli.archive.points import chosen_point, is_foreign, owner_of
from actcd.cli.client.errors import EXIT_BAD_ARGUMENTS, CommandError
from actcd.cli.client.options import GLOBAL, client_of
from actcd.cli.command import Command
from actcd.cli.keys.applying import Result, failure_line, remedies, write_all
from actcd.cli.keys.plan import plan_restore
from actcd.cli.keys.present import read_prefix
from actcd.cli.keys.showing import SHOW_VALUES, key_text, keys_text, planned_text, shows_values, value_text
from actcd.cli.option import switch, text_option
from actcd.cli.tools.output import put_line
from actcd.client.items import encode
from actcd.client.methods import METHODS
from actcd.core.prefixes import is_stray_cursor
from actcd.core.progress import ignore_progress
from actcd.proto.rpc_pb2 import LeaseLeasesRequest

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.archive.reading.archive import Archive
    from actcd.cli.client.connection import CommandClient
    from actcd.cli.command import Invocation
    from actcd.cli.keys.plan import Change, Plan

_PREFIX = text_option("prefix", "Write back the keys that begin with this text", "", "KEY")
_ALL_KEYS = switch("all-keys", "Write back all keys, instead of a prefix")
_OVERWRITE = switch("overwrite", "Also replace keys that have another value now")
_OTHER_CLUSTER = switch("other-cluster", "Accept an archive of another cluster")
_DETACH = switch("without-lease", "Also write keys whose lease has ended, as permanent keys")


def _restore_keys(given: Invocation) -> None:
    url, _ = place(given)
    if not (given[AT] or given[REVISION] or given[BEFORE_DELETE]):
        raise CommandError(
            "--before-delete, --at or --revision is needed: the last archived state has the mistake, too",
            EXIT_BAD_ARGUMENTS,
        )
    if not (given[_PREFIX] or given[_ALL_KEYS]):  # an empty prefix may be a variable that is not set
        raise CommandError("--prefix is missing or empty: if all keys are meant, write --all-keys", EXIT_BAD_ARGUMENTS)
    if _PREFIX in given and given[_ALL_KEYS]:
        raise CommandError("--all-keys excludes --prefix", EXIT_BAD_ARGUMENTS)
    with reported(), client_of(given) as client:
        archive = opened(url, given)
        header = client.call(METHODS["LeaseLeases"], LeaseLeasesRequest()).header
        if not given[_OTHER_CLUSTER]:
            _check_owner(archive, header.cluster_id)
        point = chosen_point(
            archive, given, 0 if is_foreign(owner_of(archive), [header.cluster_id]) else header.revision
        )
        leases = {0, *(lease.ID for lease in client.call(METHODS["LeaseLeases"], LeaseLeasesRequest()).leases)}
        prefix = encode(given[_PREFIX])
        archived = [item for item in archive.range(prefix, point) if not is_stray_cursor(encode(item.key), prefix)]
        if given[_DETACH]:
            archived = [item if item.lease in leases else item._replace(lease=0) for item in archived]
        present = read_prefix(client, prefix, ignore_progress).keys
        found = plan_restore(archived, present, leases, overwrite=given[_OVERWRITE])
        put_line(f"{len(archived)} keys at {described(point)}, of which {found.same_count} are the same now")
        _show(found, with_values=shows_values(given))
        if not found.changes:
            put_line("there is nothing to write")
        elif given[YES]:
            _write(client, found.changes, with_values=shows_values(given))
        else:
            put_line(f"nothing was written: add --yes to write {len(found.changes)} keys")


def _check_owner(archive: Archive, cluster_id: int) -> None:
    """Raise CommandError if the archive is that of another cluster."""
    if (owner_id := read_identity(archive.objects).owner_id) != cluster_id:
        raise CommandError(
            f"{archive.objects.url} is the archive of cluster {owner_id:x}, and this is cluster {cluster_id:x}. If "
            "that is intended, as after a restore, add --other-cluster"
        )


def _show(found: Plan, *, with_values: bool) -> None:
    for change in found.changes:
        put_line(planned_text(change, with_values=with_values))
    for change in found.withheld:
        assert change.present is not None
        value = f": {value_text(change.present.value)}" if with_values else ""
        put_line(f"  {key_text(change.key)} has another value now{value}")
    for key in found.expired:
        put_line(f"  {key_text(key)} belonged to a lease that has ended")
    if found.withheld:
        put_line(f"{len(found.withheld)} keys with another value are left alone: --overwrite replaces them")
    if found.expired:
        put_line(f"{len(found.expired)} keys of ended leases are left out: --without-lease writes them")


def _write(client: CommandClient, changes: Sequence[Change], *, with_values: bool) -> None:
    """Write all keys that can be written, and list the others. Raises CommandError if the server has refused any."""
    failed = [each for each in write_all(client, changes) if each.result is not Result.WRITTEN]
    put_line(f"wrote {len(changes) - len(failed)} keys")
    for each in failed:
        put_line(failure_line(each, with_values=with_values))
    if count := sum(each.result is not Result.CHANGED_MEANWHILE for each in failed):
        sys.stdout.flush()
        raise CommandError(
            f"{keys_text(count)} could not be written: {remedies(failed)}then put them yourself or repeat this"
        )


RESTORE_KEYS = Command(
    "restore-keys",
    "Write keys back into a running cluster, as they were at an archived moment.\n\nWithout --yes, it only shows what "
    "it would write. It deletes nothing, and leaves keys alone that have another value now, or are changed while it "
    "runs. If a schema or another guard refuses keys, it writes the others, lists those, and fails.",
    _restore_keys,
    (URL,),
    (
        _PREFIX,
        _ALL_KEYS,
        AT,
        REVISION,
        BEFORE_DELETE,
        _OVERWRITE,
        _DETACH,
        _OTHER_CLUSTER,
        YES,
        SHOW_VALUES,
        TIMELINE,
        IDENTITY,
    ),
    examples=(
        'actcd archive restore-keys s3://backup/etcd --prefix /registry/configmaps/ --at "10 minutes ago"',
        "actcd archive restore-keys s3://backup/etcd --prefix /config/ --revision 1234 --overwrite --yes",
        "actcd archive restore-keys s3://backup/etcd --prefix /config/ --before-delete /config/color",
    ),
    shared=GLOBAL,
)

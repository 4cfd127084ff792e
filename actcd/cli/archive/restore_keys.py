"""`actcd archive restore-keys`: writes archived keys back into a running cluster."""

from __future__ import annotations

import re
import sys
from functools import partial
from typing import TYPE_CHECKING

from actcd.archive.reading.undelete import batches, plan, transaction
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
    opened_for_state,
    place,
    reported,
)
from actcd.cli.archive.points import chosen_point, is_foreign, owner_of
from actcd.cli.archive.showing import key_text, value_text
from actcd.cli.client.errors import EXIT_BAD_ARGUMENTS, CallError, CommandError
from actcd.cli.client.options import GLOBAL, client_of
from actcd.cli.command import Command
from actcd.cli.option import switch, text_option
from actcd.cli.tools.output import put_line
from actcd.client.errors import EtcdError
from actcd.client.items import encode, item_of
from actcd.client.methods import METHODS
from actcd.client.paging import pages_of
from actcd.core.prefixes import prefix_end
from actcd.core.printable import printable
from actcd.proto.rpc_pb2 import LeaseLeasesRequest, RangeRequest

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from actcd.archive.reading.archive import Archive
    from actcd.archive.reading.undelete import Plan, Write
    from actcd.cli.client.connection import CommandClient
    from actcd.cli.command import Invocation
    from actcd.client.items import Item

_KEYS_PER_READ = 1000
_GUARD_REFUSAL = re.compile(r"\S+ refuses ")
"""The start of the error for a write that a guard refuses. Its code is the guard's choice."""
_PREFIX = text_option("prefix", "Write back the keys that begin with this text", "", "KEY", is_needed=True)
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
    with reported(), client_of(given) as client:
        archive = opened_for_state(url, given)
        header = client.call(METHODS["LeaseLeases"], LeaseLeasesRequest()).header
        if not given[_OTHER_CLUSTER]:
            _check_owner(archive, header.cluster_id)
        point = chosen_point(
            archive, given, 0 if is_foreign(owner_of(archive), [header.cluster_id]) else header.revision
        )
        leases = {0, *(lease.ID for lease in client.call(METHODS["LeaseLeases"], LeaseLeasesRequest()).leases)}
        archived = archive.range(given[_PREFIX], point)
        if given[_DETACH]:
            archived = [item if item.lease in leases else item._replace(lease=0) for item in archived]
        found = plan(archived, _present(client, encode(given[_PREFIX])), leases, overwrite=given[_OVERWRITE])
        put_line(f"{len(archived)} keys at {described(point)}, of which {found.same_count} are the same now")
        _show(found)
        if not found.writes:
            put_line("there is nothing to write")
        elif given[YES]:
            _write_all(client, found.writes)
        else:
            put_line(f"nothing was written: add --yes to write {len(found.writes)} keys")


def _check_owner(archive: Archive, cluster_id: int) -> None:
    """Raise CommandError if the archive is that of another cluster."""
    if (owner_id := read_identity(archive.objects).owner_id) != cluster_id:
        raise CommandError(
            f"{archive.objects.url} is the archive of cluster {owner_id:x}, and this is cluster {cluster_id:x}. If "
            "that is intended, as after a restore, add --other-cluster"
        )


def _present(client: CommandClient, prefix: bytes) -> Iterator[Item]:
    """Yield the present keys with *prefix*, all as of one revision."""
    request = RangeRequest(key=prefix or b"\0", range_end=prefix_end(prefix), limit=_KEYS_PER_READ)
    for page in pages_of(request, partial(client.call, METHODS["Range"])):
        yield from map(item_of, page.kvs)


def _show(found: Plan) -> None:
    for archived, present in found.writes:
        if present is None:
            put_line(f"+ {key_text(archived.key)} {value_text(archived.value)}")
        else:
            put_line(f"~ {key_text(archived.key)} {value_text(present.value)} -> {value_text(archived.value)}")
    for archived, present in found.newer:
        assert present is not None
        put_line(f"  {key_text(archived.key)} has another value now: {value_text(present.value)}")
    for item in found.expired:
        put_line(f"  {key_text(item.key)} belonged to a lease that has ended")
    if found.newer:
        put_line(f"{len(found.newer)} keys with another value are left alone: --overwrite replaces them")
    if found.expired:
        put_line(f"{len(found.expired)} keys of ended leases are left out: --without-lease writes them")


def _write_all(client: CommandClient, writes: Sequence[Write]) -> None:
    """Write all keys that can be written, and list the others. Raises CommandError if a guard has refused any."""
    left = [each for batch in batches(writes) for each in _write(client, batch)]
    put_line(f"wrote {len(writes) - len(left)} keys")
    for key, refusal in left:
        if refusal:
            put_line(f"left out {key_text(key)}: {printable(refusal)}")
        else:
            put_line(f"left alone, because it was changed meanwhile: {key_text(key)}")
    if count := sum(bool(refusal) for _, refusal in left):
        sys.stdout.flush()
        raise CommandError(
            f"{count} keys were refused. Put valid values yourself, or set report-only for the guard and repeat this"
        )


def _write(client: CommandClient, batch: Sequence[Write]) -> list[tuple[str, str]]:
    """Write *batch*. Return each key that is left, with a guard's refusal, or with "" if it was changed meanwhile."""
    refusal = ""
    try:
        if client.call(METHODS["Txn"], transaction(batch)).succeeded:
            return []
    except CallError as error:
        refusal = error.__cause__.server_text if isinstance(error.__cause__, EtcdError) else ""
        if not _GUARD_REFUSAL.match(refusal):
            raise
    if len(batch) == 1:
        return [(batch[0].archived.key, refusal)]
    return [left for each in batch for left in _write(client, [each])]


RESTORE_KEYS = Command(
    "restore-keys",
    "Write keys back into a running cluster, as they were at an archived moment.\n\nWithout --yes, it only shows what "
    "it would write. It deletes nothing, and leaves keys alone that have another value now, or are changed while it "
    "runs. If a schema or another guard refuses keys, it writes the others, lists those, and fails.",
    _restore_keys,
    (URL,),
    (_PREFIX, AT, REVISION, BEFORE_DELETE, _OVERWRITE, _DETACH, _OTHER_CLUSTER, YES, TIMELINE, IDENTITY),
    examples=(
        'actcd archive restore-keys s3://backup/etcd --prefix /registry/configmaps/ --at "10 minutes ago"',
        "actcd archive restore-keys s3://backup/etcd --prefix /config/ --revision 1234 --overwrite --yes",
        "actcd archive restore-keys s3://backup/etcd --prefix /config/ --before-delete /config/color",
    ),
    shared=GLOBAL,
)

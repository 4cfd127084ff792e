"""`actcd archive prune` and `verify`."""

from __future__ import annotations

import tempfile
import time
from pathlib import Path
from typing import TYPE_CHECKING

from actcd.archive.errors import ArchiveError, MissingKey, ObjectsError
from actcd.archive.format.catalog import BASE
from actcd.archive.moments import show_moment
from actcd.archive.reading.copies import Copies
from actcd.archive.reading.restoring import prepare
from actcd.archive.reading.verify import verify
from actcd.archive.timelines.lineage import lines_of
from actcd.archive.timelines.pruning import plan_pruning, prune
from actcd.archive.timelines.retention import DAY_MS, Policy
from actcd.cli.archive.common import (
    IDENTITY,
    KEEP_FLAGS,
    TIMELINE,
    URL,
    YES,
    described,
    opened,
    place,
    print_note,
    reported,
)
from actcd.cli.client.errors import CallError, CommandError
from actcd.cli.client.options import DISCOVERY_SRV, ENDPOINTS, GLOBAL, client_of
from actcd.cli.command import Command
from actcd.cli.tools.output import ProgressLine, put_line, put_message
from actcd.client.methods import METHODS
from actcd.core.mvcc.upkeep.compaction import NEVER
from actcd.core.sizes import human_size
from actcd.files.unfinished import unfinished_folder
from actcd.proto.rpc_pb2 import HashKVRequest

if TYPE_CHECKING:
    from actcd.archive.format.catalog import Entry
    from actcd.archive.reading.restoring import Plan
    from actcd.cli.command import Invocation

_LIVE = ENDPOINTS._replace(default="", meaning="Also compare the last archived state with this running cluster")


def _prune(given: Invocation) -> None:
    url, _ = place(given)
    policy = Policy(*(given[each] for each in KEEP_FLAGS))
    now_ms = int(time.time() * 1000)
    with reported():
        archive = opened(url, given)
        lines = lines_of(archive.objects, archive.catalog)
        plan = plan_pruning(archive.objects, lines, now_ms, policy, given[TIMELINE])
        for reason in (*plan.faults, *plan.cold):
            put_message(f"warning: {reason}; nothing is removed in favour of that base")
        if plan.now_ms < now_ms:
            print_note(
                f"ages count from {show_moment(plan.now_ms)}, because nothing was archived for days, or the date is "
                "wrong"
            )
        old = plan.entries
        if not old:
            put_line("there is nothing to remove")
            return
        bases = [entry for entry in old if entry.kind == BASE]
        changes = [entry for entry in old if entry.kind != BASE]
        if changes:
            since = show_moment(plan.now_ms - int(policy.detail * DAY_MS))
            put_line(
                f"{len(changes)} segments of changes, {human_size(sum(each.size_bytes for each in changes))}: moments "
                f"before {since} can then be restored only where a base remains"
            )
        for base in sorted(bases):
            put_line(
                f"the state at revision {base.last_revision} of {show_moment(base.time_ms)}, "
                f"{human_size(base.size_bytes)}"
            )
        if given[YES]:
            prune(archive.objects, plan)
        what = f"{len(old)} segments, {human_size(sum(each.size_bytes for each in old))}"
        put_line(f"removed {what}" if given[YES] else f"nothing was removed: add --yes to remove {what}")


def _verify(given: Invocation) -> None:
    url, _ = place(given)
    faults = []
    cold: set[Entry] = set()
    with reported(), ProgressLine() as progress, unfinished_folder(Path(tempfile.gettempdir())) as folder:
        archive = opened(url, given)
        copies = Copies(archive.objects, folder)
        for timeline in archive.timelines:
            for fault in verify(archive.listing, timeline.number, copies, progress, cold):
                faults.append(fault)
                progress.clear()
                put_line(fault)
        try:
            plan = prepare(archive, archive.point(), folder, progress)
        except MissingKey, ObjectsError:
            raise
        except ArchiveError as error:
            faults.append(str(error))
            progress.clear()
            put_line(f"the last state cannot be restored: {error}")
        if (given[_LIVE] or given[DISCOVERY_SRV]) and not faults:
            progress.clear()
            put_line(_compared(plan, given))
    if cold:
        newest = max(cold, key=lambda each: each.time_ms)
        raise CommandError(
            f"{url}: {len(cold)} segments, up to {newest.path}, are in cold storage and were not verified. The others "
            f"have {len(faults) or 'no'} faults"
        )
    if faults:
        raise CommandError(f"{url} has {len(faults)} faults")
    put_line(f"{url}: all segments are complete, and have the hashes of the source")


def _compared(plan: Plan, given: Invocation) -> str:
    """Compare the last state with the running cluster. Raises CommandError if they differ."""
    point = plan.point
    try:
        with client_of(given) as client:
            live = client.call(METHODS["HashKV"], HashKVRequest(revision=point.revision))
            if max(live.compact_revision, 0) < plan.state.compact_revision:  # the stored hash of that compaction
                live = client.call(METHODS["HashKV"], HashKVRequest())
                if live.header.revision != point.revision:
                    raise CommandError(f"the cluster has compacted {described(point)}: try again")
    except CallError as error:
        raise CommandError(f"the cluster cannot be compared at {described(point)}: {error}") from error
    computed = plan.state.hash(live.compact_revision or NEVER)
    if computed.hash != live.hash:
        raise CommandError(
            f"the cluster differs from the archive at {described(point)}: its hash is {live.hash}, and that of the "
            f"archive {computed.hash}"
        )
    return f"the cluster and the archive are equal at {described(point)}"


PRUNE = Command(
    "prune",
    "Remove old segments from an archive.\n\nEvery change is kept for some days, and after that one state of each "
    "hour, day and week. Without --yes, it only explains what it would remove.",
    _prune,
    (URL,),
    (*KEEP_FLAGS, YES, TIMELINE),
    examples=("actcd archive prune s3://backup/etcd --keep-days 14", "actcd archive prune s3://backup/etcd --yes"),
)
VERIFY = Command(
    "verify",
    "Read a whole archive, and name damaged and missing segments.\n\nIt fails unless 'actcd archive restore' "
    "with the same --timeline would succeed. The states are compared with the hashes that the source had, and on "
    "request the last one with the running cluster.",
    _verify,
    (URL,),
    (TIMELINE, IDENTITY, _LIVE),
    examples=(
        "actcd archive verify s3://backup/etcd",
        "actcd archive verify s3://backup/etcd --endpoints https://10.0.0.1:2379 --cacert ca.pem",
    ),
    shared=tuple(option for option in GLOBAL if option is not ENDPOINTS),
)

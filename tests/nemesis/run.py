"""A single run: a cluster of processes, its clients, its faults and the verdict."""

from __future__ import annotations

import asyncio
import time
from contextlib import ExitStack
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from actcd import Client
from actcd.testing.history.real_time import Asked
from actcd.testing.history.revisions import Failure
from tests.e2e import full_stores
from tests.e2e.cluster import Cluster
from tests.e2e.grpc_proxies import proxying
from tests.nemesis.clients import Workload, WorkloadClient
from tests.nemesis.disks import SmallDisk
from tests.nemesis.faults import Nemesis
from tests.nemesis.proxies import ProxyNemesis
from tests.nemesis.tokens import as_root, enable_auth, jwt_settings
from tests.nemesis.watchers import Watcher
from tests.sim import operations
from tests.sim.history import check_history

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from pathlib import Path

    from tests.e2e.harness import Program

SETTINGS: Final = {"snapshot-count": 100, "experimental-snapshot-catchup-entries": 50}
"""With these settings, a member that was away for a while needs a snapshot."""

CLIENTS: Final = 6
WATCHERS: Final = 3
SETTLE_S: Final = 60.0
THINK_S: Final = 0.03


@dataclass(frozen=True, slots=True)
class Verdict:
    """The statistics of a run that broke no guarantee. A broken one raises Failure."""

    asked: int
    answered: int
    revision: int
    events: int
    faults: int


def run(
    directory: Path,
    *,
    programs: Sequence[Program],
    seed: int,
    seconds: float,
    say: Callable[[str], None],
    proxy: Program | None = None,
    has_auth: bool = False,
    is_full: bool = False,
) -> Verdict:
    """Run a cluster of *programs* under faults for *seconds*, then check everything; raises Failure.

    With *is_full*, the store is near its quota, and the members start with a shell's limit of open files.
    """
    settings = SETTINGS | (jwt_settings(directory) if has_auth else {})
    if is_full:
        settings |= full_stores.QUOTA
        programs = [full_stores.in_shell(program) for program in programs]
    with ExitStack() as stack:
        disk: SmallDisk | None = None
        try:
            disk = SmallDisk(directory / "member0" / "data")
            stack.callback(disk.close)
        except OSError as error:
            say(f"no disk will be filled, because this machine permits no mount: {error}")
        cluster = Cluster(directory, programs=programs, settings=settings)
        stack.callback(cluster.close)
        cluster.found(len(programs))
        for member in cluster.members:
            assert cluster.member_id(member), f"{member.name} does not tell its id"
        stack.callback(full_stores.expect_no_alarm, cluster.members)  # also if the alarm has caused another failure
        workload = Workload(seed, cluster.members, THINK_S)
        if is_full:
            _fill(workload)
        if has_auth:
            enable_auth(cluster)
            workload.metadata = as_root
        if proxy is not None:
            workload.proxy = stack.enter_context(proxying(proxy, directory / "proxy", cluster.members))
        verdict = asyncio.run(_run(cluster, disk, workload, seconds, say))
        if is_full:
            ours = [member for member in cluster.members if member.program.name == "actcd"]
            full_stores.expect_nearly_full([member.metric("etcd_mvcc_db_total_size_in_bytes") for member in ours])
        return verdict


def _fill(workload: Workload) -> None:
    """Put the ballast, and add its puts to the history."""
    began_s = time.monotonic()
    with Client(workload.members[0].endpoint, timeout=SETTLE_S) as client:
        ballast = full_stores.fill(client)
    for key, value in ballast.items():
        put = operations.put(workload.truth, key.encode(), value)
        workload.history.append(Asked("ballast", "any member", put, began_s, time.monotonic()))


async def _run(
    cluster: Cluster, disk: SmallDisk | None, workload: Workload, seconds: float, say: Callable[[str], None]
) -> Verdict:
    recorders = [Watcher(number, workload, recorded=member) for number, member in enumerate(cluster.members)]
    watchers = [Watcher(number, workload) for number in range(WATCHERS)]
    clients = [WorkloadClient(number, workload) for number in range(CLIENTS)]
    holders = []
    if workload.proxy is None:
        nemesis = Nemesis(cluster, disk, workload, say)
    else:
        nemesis = ProxyNemesis(cluster, disk, workload, say)
        watchers.append(nemesis.watcher)
        holders.append(nemesis.holder)
    async with asyncio.TaskGroup() as group:
        following = [group.create_task(each.run()) for each in (*recorders, *watchers, *holders)]
        asking = [group.create_task(client.run()) for client in clients]
        try:
            await asyncio.to_thread(nemesis.run, seconds)
            workload.ended = True
            await asyncio.wait(asking)
            await asyncio.to_thread(cluster.wait_until_equal, SETTLE_S)
            revision = await asyncio.to_thread(cluster.revision)
            await _recorded(recorders, revision)
        finally:
            nemesis.stop()
            workload.ended = True
            for task in following:
                task.cancel()
    check_history(workload.truth, workload.history)
    events = sum(watcher.check() for watcher in (*recorders, *watchers))
    answered = sum(asked.answer is not None for asked in workload.history)
    return Verdict(len(workload.history), answered, revision, events, nemesis.faults_count)


async def _recorded(recorders: Sequence[Watcher], revision: int) -> None:
    """Wait until the recorder of each member has all events up to *revision*."""
    try:
        async with asyncio.timeout(SETTLE_S):
            while any(recorder.last < revision for recorder in recorders):  # noqa: ASYNC110 - another process sends the events
                await asyncio.sleep(0.05)
    except TimeoutError:
        behind = {recorder.name: recorder.last for recorder in recorders if recorder.last < revision}
        raise Failure(f"watches lack events up to revision {revision}: {behind}") from None

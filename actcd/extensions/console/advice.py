"""Detects problems of a cluster, and explains their remedies to operators."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.extensions.console.history import Snapshot, archives_in

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from actcd.actors.messages.extension import FailedWork
    from actcd.core.seats.failing_extensions import FailingExtension
    from actcd.extensions.console.history import ArchiveState

SYNC_SLOW_S: Final = 0.1
"""With slower syncs, heartbeats are late, and the leader may lose its leadership."""

ARCHIVE_LAG_S: Final = 60.0
"""Shorter interruptions of an archive are usual, for example while a member is restarted."""


class Notice(NamedTuple):
    """A problem and its remedy."""

    title: str
    text: str
    alarm: Mapping[str, object] | None = None
    """The alarm to disarm after the repair: an AlarmMember as JSON."""
    is_severe: bool = False
    """Whether requests fail because of it."""


_ALARMS: Final = {
    "NOSPACE": (
        "has no space left",
        (
            "Data and history have reached the quota, so the cluster rejects all writes except for deletes. Delete "
            "unneeded keys and compact history, or raise quota-backend-bytes; then disarm this alarm."
        ),
    ),
    "CORRUPT": (
        "has other data than the other members",
        (
            "The cluster rejects reads and writes. Stop that member, remove it from the cluster, move its data "
            "directory aside, and add it as a new member; then disarm this alarm. If several are named, or none, "
            "restore one backup for all members."
        ),
    ),
}


_REBUILT: Final = (
    "The cluster rejects reads and writes. A member that differs from a majority is rebuilt, which ends its alarm. "
    "Seats, below, shows what the cluster waits for."
)


def notices(
    alarms: Iterable[tuple[str, ...]],
    members: Sequence[Mapping[str, object]],
    *,
    disk_full: bool,
    archives: Iterable[ArchiveState] = (),
    failing: Iterable[FailingExtension] = (),
    failed: Sequence[FailedWork] = (),
    follows_list: bool = False,
) -> Iterator[Notice]:
    """Yield the current problems, the most severe first.

    An alarm consists of a member id in hexadecimal and the alarm's name.  *members* are those of the overview.
    """
    has_leader = any(each["role"] == "leader" for each in members)
    if not has_leader:
        yield _without_leader(members)
    names = {each["id"]: each["name"] for each in members}
    for member, alarm in sorted(alarms, key=lambda each: each[1] != "CORRUPT"):
        what, text = _ALARMS[alarm]
        text = _REBUILT if follows_list and alarm == "CORRUPT" else text
        number = str(int(member, 16))
        yield Notice(
            f"{names.get(number, 'A member')} {what}", text, {"memberID": number, "alarm": alarm}, is_severe=True
        )
    if disk_full:
        yield Notice("This member's disk is full", "It accepts only requests that free space.", is_severe=True)
    for each in members:
        if each["error"] and has_leader:
            yield Notice(
                f"{each['name']} does not respond", f"Check whether it runs, and read its log. {each['error']}"
            )
    yield from _of_extensions(archives, failing, failed)
    for each in members:
        sync_s = each["sync_s"]
        if isinstance(sync_s, float) and sync_s > SYNC_SLOW_S:
            yield Notice(
                f"{each['name']} has a slow disk",
                f"One in a hundred syncs takes longer than {sync_s * 1000:.0f} ms; etcd recommends less than 10 ms. "
                "Give it a disk of its own, or raise heartbeat-interval and election-timeout.",
            )


def _of_extensions(
    archives: Iterable[ArchiveState], failing: Iterable[FailingExtension], failed: Sequence[FailedWork]
) -> Iterator[Notice]:
    """Yield the problems of archives and other extensions, each with its error, which often names the remedy."""
    of_archives = {archive.url: work for work in failed for archive in archives_in(Snapshot(work.samples))}
    explained = set()
    for archive in archives:
        if notice := _of_archive(archive):
            work = of_archives.get(archive.url)
            explained.add(work and work.extension)
            yield notice._replace(text=f"{notice.text}\n{f'The error: {work.error}' if work else 'The log tells why.'}")
    for extension in failing:
        if extension.name not in explained:
            errors = "".join(f"\nThe error: {work.error}" for work in failed if work.extension == extension.name)
            text = f"The event extension-failing in this member's log tells why.{errors}"
            yield Notice(f"The extension {extension.name} {extension.fault}", text)


def _of_archive(archive: ArchiveState) -> Notice | None:
    is_late = (archive.lag_s or 0) > ARCHIVE_LAG_S
    if not archive.is_lag_known and (is_late or archive.failing_count):
        return Notice(
            "The archive cannot be written",
            f"This member writes nothing to {archive.url}, so changes may be lost with the disks. "
            "It tries again by itself: fix the cause, or correct the extension's options.",
        )
    if is_late:
        return Notice(
            f"The archive is {archive.lag_s:.0f} s behind",
            f"Later changes are not in {archive.url}, and would be lost with the disks.",
        )
    if archive.failing_count:
        return Notice("A job of the archive fails", f"A restore from {archive.url} may fail.")
    return None


def _without_leader(members: Sequence[Mapping[str, object]]) -> Notice:
    """Return one notice for the missing leader and all members that do not respond."""
    title = "There is no leader"
    text = "Without a leader there are no writes. More than half of the members must run and reach each other."
    voters = [each for each in members if each["role"] != "learner"]
    responding_count, quorum = sum(not each["error"] for each in voters), len(voters) // 2 + 1
    if responding_count < quorum:
        title = "There is no quorum"
        text = (
            f"This member reaches {responding_count} of {len(voters)} voting members, and needs {quorum} for a leader "
            "and for writes. Start the missing members, or repair the network to them."
        )
    if silent := [each for each in members if each["error"]]:
        names = ", ".join(str(each["name"]) for each in silent)
        title += f": {names} {'does' if len(silent) == 1 else 'do'} not respond"
        text += "".join(f"\n{each['name']}: {each['error']}" for each in silent)
    return Notice(title, text, is_severe=True)

"""The status of a cluster as a table and as JSON."""

from __future__ import annotations

import json
import time
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from actcd.cli.tools.output import table
from actcd.core.printable import printable
from actcd.core.seats.report import Report, State
from actcd.core.seats.space import missing_bytes
from actcd.core.sizes import human_size

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from actcd.core.expiry import Expiry
    from actcd.core.seats.status import SeatStatus, Status

_COLUMNS = ("MEMBER", "PEER URL", "ROLE", "HEALTHY", "ID", "REVISION", "RELEASE", "FILES")
_EXTENSIONS_ADVICE = (
    "A changed module takes effect when its member restarts. An entry that may differ needs `per-member: true`."
)


def status_text(found: Status, own_certificates: Sequence[Expiry] = ()) -> str:
    rows = [[printable(cell) for cell in _row(each)] for each in found.seats]
    lines = list(_summary(found))
    if found.leader and found.leader.is_full:
        lines.append("A NOSPACE alarm blocks writes. `actcd du` shows what fills the store.")
    needed_bytes = found.leader.needed_bytes if found.leader else 0
    for each in found.seats:
        report = each.answer
        if isinstance(report, Report) and report.state is not State.EMPTY and report.note not in report.waiting:
            lines.append(f"{report.name} is {report.state.value}: {report.note}.")
        if isinstance(report, Report) and report.is_disk_full:
            lines.append(f"{report.name} rejects writes, because its disk is full.")
        if isinstance(report, Report) and not each.is_healthy and (size_bytes := missing_bytes(report, needed_bytes)):
            lines.append(f"{report.name} needs {human_size(size_bytes)} more disk space for the leader's snapshot.")
        if isinstance(report, Report) and report.file_refusal:
            lines.append(f"{report.name} could not start again with its files: {report.file_refusal}.")
        # An empty seat only repeats what the others wait for.
        is_out = isinstance(report, Report) and report.state not in {State.MEMBER, State.EMPTY}
        if isinstance(report, Report) and is_out and report.waiting not in {"", found.waiting}:
            lines.append(f"{report.name} waits for {report.waiting}.")
        if not isinstance(report, Report) and (found.is_unknown or f"{each.seat.name} does not" not in found.waiting):
            lines.append(f"{each.seat.name} does not report: {report.reason}.")
    if found.extension_difference and found.waiting:  # otherwise the summary has it
        lines.append(f"The extensions differ: {found.extension_difference}.")
    if found.extension_difference:
        lines.append(_EXTENSIONS_ADVICE)
    lines += failing_extensions(found)
    lines += _expiring(found, own_certificates)
    return "\n".join([table(_COLUMNS, rows, left=(0, 1, 2, 3)), *map(printable, lines)])


def _summary(found: Status) -> Iterator[str]:
    if found.is_unknown:
        yield "Failure tolerance: unknown; too few members have answered this command. They may still serve."
        return
    tolerance = f"{found.tolerance} of {len(found.leader.voters)} voters may fail" if found.leader else ""
    yield f"Failure tolerance: {tolerance if found.tolerance >= 0 else 'none; there is no healthy majority'}."
    if found.incomplete:
        yield f"The cluster waits for {found.incomplete}."
    elif not any(each.fault for each in found.backups) and not any(failing_extensions(found)):
        yield "The cluster is complete, and waits for nothing."
    for each in found.backups:
        if each.fault:
            yield f"The backup fails: the archive {each.url} {each.fault}."
        else:
            yield f"The archive {each.url} is {each.lag_s} s behind{each.writer and f', and {each.writer} writes it'}."


def failing_extensions(found: Status) -> Iterator[str]:
    """Yield a sentence for each failing extension."""
    for seat in found.seats:
        for each in seat.answer.failing_extensions if isinstance(seat.answer, Report) else ():
            details = f"state: {each.state}, restarts: {each.restarts}"
            yield f"The extension {each.name} of {seat.seat.name} {each.fault} ({details})."


def _expiring(found: Status, own_certificates: Sequence[Expiry]) -> Iterator[str]:
    holders: dict[Expiry, list[str]] = {each: [] for each in own_certificates}
    for seat in found.seats:
        for each in seat.answer.certificates if isinstance(seat.answer, Report) else ():
            holders.setdefault(each, []).append(seat.seat.name)
    now_s = time.time()
    for each, seats in holders.items():
        if each.is_near(now_s):
            yield (
                f"The certificate in {each.setting} of {', '.join(seats) or 'this machine'} "
                f"{'has expired' if each.until_s < now_s else 'expires'} at "
                f"{datetime.fromtimestamp(each.until_s, UTC):%Y-%m-%d %H:%M} UTC."
            )


def _row(each: SeatStatus) -> list[str]:
    role = each.role if each.is_listed else f"{each.role}, not listed"
    known = [each.seat.name, each.seat.url, role, "yes" if each.is_healthy else "no"]
    report = each.answer
    if not isinstance(report, Report):
        return [*known, "", "", "", ""]
    is_member = report.state is State.MEMBER
    shown_id = f"{report.id:x}" if report.cluster_id and report.id else ""
    revision = str(report.revision) if is_member else ""
    files = human_size(report.files_bytes) if report.files_bytes else ""
    return [*known, shown_id, revision, f"{report.version} {report.commit}".strip(), files]


def status_json(found: Status) -> str:
    return json.dumps(
        {
            "clusterID": found.leader and f"{found.leader.cluster_id:x}",
            "leader": found.leader and found.leader.name,
            "failureTolerance": found.tolerance,
            "waitingFor": found.incomplete,
            "noSpace": found.leader and found.leader.is_full,
            "archives": [
                {"url": it.url, "writer": it.writer, "lagSeconds": it.lag_s, "fault": it.fault} for it in found.backups
            ],
            "seats": [_fields(each) for each in found.seats],
        }
    )


def _fields(each: SeatStatus) -> dict[str, object]:
    report = each.answer
    fields: dict[str, object] = {
        "name": each.seat.name,
        "peerURL": each.seat.url,
        "role": each.role,
        "healthy": each.is_healthy,
        "listed": each.is_listed,
    }
    if not isinstance(report, Report):
        return fields | {"note": report.reason}
    return fields | {
        "id": f"{report.id:x}",
        "clusterID": f"{report.cluster_id:x}",
        "revision": report.revision,
        "release": report.release,
        "version": report.version,
        "commit": report.commit,
        "fileRefusal": report.file_refusal,
        "diskFull": report.is_disk_full,
        "filesBytes": report.files_bytes or None,
        "freeBytes": report.free_bytes or None,
        "certificatesExpire": {each.setting: each.until_s for each in report.certificates},
        "failingExtensions": [each._asdict() for each in report.failing_extensions],
        "extensions": None if report.extensions is None else [each._asdict() for each in report.extensions],
        "note": report.note,
        "waitingFor": report.waiting,
    }

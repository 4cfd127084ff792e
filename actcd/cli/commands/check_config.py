"""The findings of `actcd check-config`. It neither changes a file nor opens a port."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.config.file import NOT_FOR_FILES, UNKNOWN_KEY
from actcd.config.slips import DOUBTFUL
from actcd.daemon.preflight import check_file, seat_fault
from actcd.daemon.tls.load import certificate_flaws, unused_missing_files
from actcd.daemon.wiring.extension_loader import notes_of

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.config.load import SystemInfo


def findings(path: str, name: str, machine: SystemInfo, *, strict: bool) -> Iterator[tuple[str, str]]:
    """Yield the level and the text of each finding. *name* replaces the host's name."""
    checked = check_file(path, machine._replace(host_name=lambda: name) if name else machine)
    if checked.loaded is None:
        yield from (("error", fault) for fault in checked.refusals)
        return
    config, notes = checked.loaded
    minor_level = "error" if strict else "warning"
    # The members' common file is often checked on another machine.
    elsewhere = seat_fault(config) if not name and config.member.name == machine.host_name() else ""
    for fault in (*checked.start_faults, *checked.refusals):
        yield minor_level if fault == elsewhere else "error", fault
    for note in (*notes, *notes_of(checked.extensions)):
        yield minor_level if note.text in {UNKNOWN_KEY, NOT_FOR_FILES, DOUBTFUL} else note.level, str(note)
    for missing in unused_missing_files(config).values():
        yield "warning", f"the TLS file {missing} is missing, but no URL needs it"
    has_peers = len(config.seats.members or config.clustering.initial_cluster) > 1
    for flaw in certificate_flaws(config):
        yield "error" if flaw.cuts_off and (has_peers or strict) else "warning", f"{flaw.path}: {flaw.reason}"

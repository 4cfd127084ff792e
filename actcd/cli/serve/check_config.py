"""The findings of `actcd check-config`. It neither changes a file nor opens a port."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.config.errors import ConfigError
from actcd.config.flags import variable_of
from actcd.config.load import load
from actcd.daemon.log_faults import required_log_faults
from actcd.daemon.preflight import seat_fault, start_faults
from actcd.daemon.tls.load import certificate_flaws, unused_missing_files
from actcd.daemon.wiring.extension_loader import ExtensionLoadError, find_extensions, notes_of

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from actcd.config.flags import FlagValues
    from actcd.config.load import SystemInfo


def findings(flags: FlagValues, environ: Mapping[str, str], machine: SystemInfo) -> Iterator[tuple[str, str]]:
    """Yield the level and the text of each finding: an error prevents the start, and a warning is a mistake."""
    try:
        loaded = load(flags, environ, machine)
    except ConfigError as refused:
        yield from (("error", str(fault)) for fault in refused.faults)
        return
    config, notes = loaded.config, loaded.notes
    # The members' common file is often checked on another machine.
    has_name = flags.by_name.get("name") or environ.get(variable_of("name"))
    elsewhere = seat_fault(config) if not has_name and config.member.name == machine.host_name() else ""
    for fault in start_faults(loaded):
        yield "warning" if fault == elsewhere else "error", fault
    port_holders: set[str] = set()
    try:
        extensions = find_extensions(config.own.extensions, port_holders=port_holders)
    except ExtensionLoadError as refused:
        yield "error", str(refused)
    else:
        notes += tuple(notes_of(extensions))
        yield from (("error", fault) for fault in required_log_faults(config, extensions))
    for name in sorted(port_holders):
        yield "note", f"the module {name} could not be checked: it opens a port that is in use, perhaps by the member"
    for note in notes:
        if note.level != "info":
            yield "warning" if note.fails_strict else "note", str(note)
    for missing in unused_missing_files(config).values():
        yield "warning", f"the TLS file {missing} is missing, but no URL needs it"
    has_peers = len(config.seats.members or config.clustering.initial_cluster) > 1
    for flaw in certificate_flaws(config):
        yield "error" if flaw.cuts_off and has_peers else "warning", f"{flaw.path}: {flaw.reason}"

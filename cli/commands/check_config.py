"""The findings of `actcd check-config`. It neither changes a file nor opens a port."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

import structlog

from actcd.config.errors import ConfigError
from actcd.config.file import NOT_FOR_FILES, UNKNOWN_KEY
from actcd.config.load import load_file
from actcd.config.slips import DOUBTFUL
from actcd.config.validation import NOT_FILES, validate_bootstrap
from actcd.daemon.bootstrap.datadir import Content, DataDirectoryError, identify
from actcd.daemon.preflight import resource_faults, seat_fault
from actcd.daemon.process.system import resolve
from actcd.daemon.tls.load import check_files, unused_missing_files
from actcd.daemon.wiring.extension_loader import ExtensionLoadError, find_extensions, notes_of
from actcd.net.tls.context import TlsConfigurationError

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.config.load import SystemInfo
    from actcd.config.schema import Config, Logging


def findings(path: str, name: str, machine: SystemInfo, *, strict: bool) -> Iterator[tuple[str, str]]:
    """Yield the level and the text of each finding. *name* replaces the host's name."""
    try:
        config, notes = load_file(path, machine._replace(host_name=lambda: name) if name else machine)
    except ConfigError as refused:
        yield from (("error", str(fault)) for fault in refused.faults)
        return
    minor_level = "error" if strict else "warning"
    if fault := seat_fault(config):
        # The members' common file is often checked on another machine.
        yield minor_level if not name and config.member.name == machine.host_name() else "error", fault
    yield from (("error", fault) for fault in _faults(config))
    try:
        notes += tuple(notes_of(find_extensions(config.own.extensions)))
    except ExtensionLoadError as refused:
        yield "error", str(refused)
    for note in notes:
        yield minor_level if note.text in {UNKNOWN_KEY, NOT_FOR_FILES, DOUBTFUL} else note.level, str(note)
    for missing in unused_missing_files(config).values():
        yield "warning", f"the TLS file {missing} is missing, but no URL needs it"


def _faults(config: Config) -> Iterator[str]:
    try:
        founds = identify(config.member.data_dir, config.member.wal_dir).content in {Content.EMPTY, Content.OTHER}
        if founds and config.own.proxy == "off":  # a proxy does not belong to a cluster
            yield from map(str, validate_bootstrap(config, resolve))
    except DataDirectoryError as refused:
        yield str(refused)
    try:
        check_files(config)
    except TlsConfigurationError as refused:
        yield str(refused)
    yield from resource_faults(config, structlog.get_logger())
    yield from _log_faults(config.logging)


def _log_faults(settings: Logging) -> Iterator[str]:
    is_folder = os.path.isdir  # unlike Path.is_dir, it raises no errors
    for output in () if "/dev/null" in settings.log_outputs else sorted(set(settings.log_outputs) - NOT_FILES):
        if is_folder(output):
            yield f"log-outputs: {output} is a folder"
        elif not settings.enable_log_rotation and not is_folder(os.path.split(output)[0] or "."):
            yield f"log-outputs: the folder of {output} does not exist"

"""The checks of a start that change nothing.

`actcd check-config` and a running member both call `check_file`, so they agree on whether a start would succeed. The
checks open no port and take no lock, because the running member holds them.
"""

from __future__ import annotations

import os
from random import SystemRandom
from typing import TYPE_CHECKING, Final, NamedTuple

import structlog

from actcd.config.auth import parse_token_options
from actcd.config.errors import ConfigError
from actcd.config.load import load_file
from actcd.config.tls import clients_side, peers_side
from actcd.config.validation import NOT_FILES, validate_bootstrap
from actcd.core.seats.survey import names
from actcd.core.secret import without_secrets
from actcd.daemon.bootstrap.datadir import Content, DataDirectoryError, identify
from actcd.daemon.bootstrap.errors import BootstrapError
from actcd.daemon.bootstrap.root_password import read_root_password
from actcd.daemon.listeners.peer_dialer import proxies_of
from actcd.daemon.process.system import SYSTEM_CLOCK, THIS_MACHINE, resolve
from actcd.daemon.process.tracing import NoTracing, start_tracing
from actcd.daemon.tls.load import check_files, tls_files
from actcd.daemon.wiring.extension_loader import ExtensionLoadError, find_extensions
from actcd.daemon.wiring.token_provider import new_token_provider
from actcd.inputs.files import is_pipe
from actcd.net.tls.context import TlsConfigurationError
from actcd.services.tokens.provider import JwtKeyError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from actcd.config.load import Loaded, SystemInfo
    from actcd.config.schema import Config
    from actcd.daemon.wiring.extension_loader import Extension

_INHERITED: Final = ("/dev/stdin", "/dev/tty", "/dev/fd/", "/proc/self/fd/")


class Checked(NamedTuple):
    """The result of checking a configuration file. A start fails with either kind of fault."""

    loaded: Loaded | None
    """None if the file is invalid."""
    extensions: Sequence[Extension] = ()
    refusals: tuple[str, ...] = ()
    """Faults of the file and its extensions. A running member keeps its old settings."""
    start_faults: tuple[str, ...] = ()
    """Faults that concern only a start, such as a missing certificate. A running member still applies the file."""


class _Resource(NamedTuple):
    """Something that a start loads, and its files."""

    load: Callable[[], object]
    paths: Sequence[str] = ()


def check_file(path: str, machine: SystemInfo, running: Sequence[Extension] = ()) -> Checked:
    """Check the file at *path*, and the files that its settings name. Unchanged extensions are taken from *running*.

    The faults go to terminals, other members and systemd, so their secrets are removed here.
    """
    loaded, extensions, *faults = _check_file(path, machine, running)
    return Checked(loaded, extensions, *(tuple(map(without_secrets, kind)) for kind in faults))


def _check_file(path: str, machine: SystemInfo, running: Sequence[Extension]) -> Checked:
    try:
        loaded = load_file(path, machine)
    except ConfigError as refused:
        return Checked(None, refusals=tuple(map(str, refused.faults)))
    config = loaded.config
    faults = (seat_fault(config), *_data_faults(config), *resource_faults(config), *_log_faults(config))
    checked = Checked(loaded, start_faults=tuple(filter(None, faults)))
    try:
        return checked._replace(extensions=find_extensions(config.own.extensions, running))
    except ExtensionLoadError as refused:
        return checked._replace(refusals=(str(refused),))


def file_stamps(config: Config) -> list[object]:
    """Return a value that changes with the files that *config* names. It costs much less than `check_file`."""
    return [*(_stamp(path) for each in _resources(config) for path in each.paths), *_log_faults(config)]


def seat_fault(config: Config) -> str:
    """Return why this member has no seat; empty if it has or had one, or follows no list."""
    name, listed = config.member.name, config.seats.members
    was_listed = THIS_MACHINE.last_seat(config.member.data_dir).startswith(f"{name}=")
    if not listed or was_listed or name in {seat.name for seat in listed}:
        return ""
    return (
        f"this member's name, {name}, is not in members ({names(listed)}). The name is the host's, unless the "
        "setting name, --name or ETCD_NAME gives another"
    )


def resource_faults(config: Config) -> Iterator[str]:
    """Yield the faults of the certificates, password, keys, variables and packages that the settings refer to."""
    for load, paths in _resources(config):
        if any(map(_is_stream, paths)):
            continue  # reading would block, or take the content that a start needs
        try:
            load()
        except (TlsConfigurationError, BootstrapError, JwtKeyError, NoTracing, ValueError) as refused:
            yield str(refused)


def _resources(config: Config) -> Iterator[_Resource]:
    tls = (each for side in (clients_side(config), peers_side(config)) for each in tls_files(config, side))
    yield _Resource(lambda: check_files(config), [str(each) for each in tls if isinstance(each, os.PathLike)])
    yield _Resource(lambda: read_root_password(config), [config.own.initial_root_password_file])
    tokens = parse_token_options(config.auth.auth_token)
    yield _Resource(
        lambda: new_token_provider(config.auth, SYSTEM_CLOCK, SystemRandom(), structlog.get_logger()),
        [tokens.private_key, tokens.public_key],
    )
    yield _Resource(lambda: proxies_of(config))
    yield _Resource(lambda: _try_tracing(config))


def _try_tracing(config: Config) -> None:
    if config.tracing.enable_distributed_tracing:
        _, end = start_tracing(config.tracing)
        end()


def _data_faults(config: Config) -> Iterator[str]:
    try:
        founds = identify(config.member.data_dir, config.member.wal_dir).content in {Content.EMPTY, Content.OTHER}
        if founds and config.own.proxy == "off":  # a proxy does not belong to a cluster
            yield from map(str, validate_bootstrap(config, resolve))
    except DataDirectoryError as refused:
        yield str(refused)


def _log_faults(config: Config) -> Iterator[str]:
    settings = config.logging
    is_folder, exists = os.path.isdir, os.path.exists  # unlike the methods of Path, they raise no errors
    # check-config may run as another user or on another machine, where permissions say nothing about the member's.
    is_members_user = is_folder(config.member.data_dir) and os.access(config.member.data_dir, os.W_OK)
    for output in () if "/dev/null" in settings.log_outputs else sorted(set(settings.log_outputs) - NOT_FILES):
        folder = os.path.split(output)[0] or "."
        if is_folder(output):
            yield f"log-outputs: {output} is a folder"
        elif not is_folder(folder):
            if not settings.enable_log_rotation:
                yield f"log-outputs: the folder of {output} does not exist"
        elif "\0" in output or (is_members_user and not os.access(output if exists(output) else folder, os.W_OK)):
            yield f"log-outputs: {output} cannot be written"


def _status(path: str) -> os.stat_result | None:
    try:
        return os.stat(path)  # noqa: PTH116 - Path takes an empty text for the current folder
    except (OSError, ValueError):
        return None


def _stamp(path: str) -> object:
    found = None if _is_stream(path) else _status(path)  # a stream's times change with its traffic
    return found and (found.st_ino, found.st_size, found.st_ctime_ns)


def _is_stream(path: str) -> bool:
    """Whether *path* can be read only once: a pipe, a terminal, or a descriptor that the process has inherited."""
    return path.startswith(_INHERITED) or is_pipe(path)

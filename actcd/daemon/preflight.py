"""The checks of a start that change nothing.

`actcd check-config` makes them, also for a running member (fresh_check.py). They open no port and take no lock, because
the running member holds them.
"""

from __future__ import annotations

import os
from pathlib import Path
from random import SystemRandom
from typing import TYPE_CHECKING, NamedTuple

import structlog

from actcd.config.auth import parse_token_options
from actcd.config.tls import clients_side, peers_side
from actcd.config.validation import validate_bootstrap
from actcd.core.apply.auth import ENABLED_KEY
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.seats.survey import names
from actcd.daemon.bootstrap.datadir import Content, DataDirectoryError, identify
from actcd.daemon.bootstrap.diverged import expect_not_diverged
from actcd.daemon.bootstrap.errors import BootstrapError
from actcd.daemon.bootstrap.own_data import expect_own_data
from actcd.daemon.bootstrap.root_password import STAYS_OPEN, read_root_password
from actcd.daemon.listeners.peer_dialer import proxies_of
from actcd.daemon.log_faults import output_faults
from actcd.daemon.process.system import SYSTEM_CLOCK, THIS_MACHINE, resolve
from actcd.daemon.process.tracing import NoTracing, start_tracing
from actcd.daemon.tls.load import check_files, tls_files
from actcd.daemon.wiring.token_provider import new_token_provider
from actcd.files.filesystem import DISK
from actcd.files.status import exists
from actcd.inputs.files import is_stream
from actcd.net.tls.context import TlsConfigurationError
from actcd.services.tokens.provider import JwtKeyError
from actcd.storage.live_rows import read_live_rows

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from actcd.config.load import Loaded
    from actcd.config.schema import Config


class _Resource(NamedTuple):
    """Something that a start loads, and its files."""

    load: Callable[[], object]
    paths: Sequence[str] = ()


def start_faults(loaded: Loaded) -> list[str]:
    """Return the faults of the data directory, and of the files that the settings name."""
    config = loaded.config
    return list(
        filter(None, (seat_fault(config), *_data_faults(loaded), *resource_faults(config), *output_faults(config)))
    )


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
        if any(map(is_stream, paths)):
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


def _data_faults(loaded: Loaded) -> Iterator[str]:
    config = loaded.config
    member = Path(config.member.data_dir, "member")
    try:
        content = identify(config.member.data_dir, config.member.wal_dir).content
        if config.own.proxy != "off":  # a proxy does not belong to a cluster
            return
        expect_own_data(loaded)
        if content in {Content.EMPTY, Content.OTHER}:
            yield from map(str, validate_bootstrap(config, resolve))
        if not config.seats.members and not config.unsafe.force_new_cluster:  # a seat with a mark waits in its lobby
            expect_not_diverged(member, DISK)
        refusal = not config.security.certificates and STAYS_OPEN.get(config.own.initial_root_password_file)
        if refusal and _stays_open(config, member / "db"):
            yield refusal
    except (DataDirectoryError, BootstrapError, OSError) as refused:
        yield str(refused)


def _stays_open(config: Config, store: Path) -> bool:
    """Whether authentication is known to be off. A member that may join a cluster learns that only from the others."""
    try:
        return read_live_rows(store, Bucket.AUTH.prefix).get(ENABLED_KEY) != b"\x01"
    except OSError:
        return not (exists(store) or config.seats.members or config.clustering.initial_cluster_state == "existing")

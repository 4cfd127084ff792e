"""Asks the seats for their reports, as a seat does: at their peer URLs, with the peer certificate."""

from __future__ import annotations

import asyncio
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Final

import structlog

from actcd.actors.seat.wire import ask_seat
from actcd.cli.data.errors import NotUsable
from actcd.core.seats.status import status
from actcd.core.seats.survey import Survey
from actcd.daemon.listeners.peer_dialer import peer_client
from actcd.daemon.tls.expiries import expiries
from actcd.daemon.tls.load import MemberTls, load_member_tls
from actcd.daemon.tls.self_signed import SelfSignedError
from actcd.files.owners import nearest_existing
from actcd.net.tls.context import TlsConfigurationError

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from actcd.config.schema import Config
    from actcd.core.expiry import Expiry
    from actcd.core.seats.listed import Seat
    from actcd.core.seats.report import NoReport, Report
    from actcd.core.seats.status import Status
    from actcd.net.rafthttp.client import PeerClient

ROUNDS_APART_S: Final = 0.3
"""A healthy member has, in the second round, what the leader had committed in the first."""

QUIET: Final[structlog.stdlib.BoundLogger] = structlog.wrap_logger(structlog.ReturnLogger())


def ask_cluster(config: Config) -> tuple[Survey, Status]:
    """Return the seats' answers and their summary. Raises NotUsable."""
    with _tls_errors():
        tls = _tls(config)
        client = peer_client(config, None if tls is None else tls.dialling, QUIET)
    try:
        return asyncio.run(_two_rounds(client, config.seats.members))
    except asyncio.CancelledError:
        # Only Ctrl-C cancels the task. asyncio.run() does not convert one that arrives just before its loop starts.
        raise KeyboardInterrupt from None


def own_certificates(config: Config) -> tuple[Expiry, ...]:
    """Return the expiries in this machine's files. With an expired one, no seat answers. Raises NotUsable."""
    with _tls_errors():
        return expiries(tls) if (tls := _tls(config)) else ()


def _tls(config: Config) -> MemberTls | None:
    if not any(it.url.startswith("https:") for it in config.seats.members):
        return None
    # This command may be the first to need the member's generated certificates.
    return load_member_tls(config, QUIET, nearest_existing(Path(config.member.data_dir, "member")))


@contextmanager
def _tls_errors() -> Iterator[None]:
    try:
        yield
    except (TlsConfigurationError, SelfSignedError, ValueError) as error:
        raise NotUsable(str(error)) from error


async def _two_rounds(client: PeerClient, listed: tuple[Seat, ...]) -> tuple[Survey, Status]:
    try:
        earlier = Survey(listed, await _round(client, listed))
        await asyncio.sleep(ROUNDS_APART_S)
        asked = [each.seat for each in status(earlier, None).seats]
        survey = Survey(listed, await _round(client, asked))
    finally:
        client.close()
    return survey, status(survey, earlier)


async def _round(client: PeerClient, seats: Sequence[Seat]) -> dict[Seat, Report | NoReport]:
    return dict(zip(seats, await asyncio.gather(*(ask_seat(client, seat.url) for seat in seats)), strict=True))

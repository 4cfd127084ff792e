"""Asks the seats for their reports, as a seat does: at their peer URLs, with the peer certificate."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Final

import structlog

from actcd.actors.seat.wire import ask_seat
from actcd.cli.tools.offline import NotUsable
from actcd.core.seats.status import status
from actcd.core.seats.survey import Survey
from actcd.daemon.listeners.peer_dialer import peer_client
from actcd.daemon.tls.load import load_member_tls
from actcd.daemon.tls.self_signed import SelfSignedError
from actcd.net.tls.context import TlsConfigurationError

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.config.schema import Config
    from actcd.core.seats.listed import Seat
    from actcd.core.seats.report import NoReport, Report
    from actcd.core.seats.status import Status
    from actcd.net.rafthttp.client import PeerClient

ROUNDS_APART_S: Final = 0.3
"""A healthy member has, in the second round, what the leader had committed in the first."""

QUIET: Final[structlog.stdlib.BoundLogger] = structlog.wrap_logger(structlog.ReturnLogger())


def ask_cluster(config: Config) -> tuple[Survey, Status]:
    """Return the seats' answers and their summary. Raises NotUsable."""
    needs_tls = any(seat.url.startswith("https:") for seat in config.seats.members)
    try:
        client = peer_client(config, load_member_tls(config, QUIET).dialling if needs_tls else None, QUIET)
    except (TlsConfigurationError, SelfSignedError, ValueError) as error:
        raise NotUsable(str(error)) from error
    return asyncio.run(_two_rounds(client, config.seats.members))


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

"""Messages to and from SeatActor."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.actors.messages.common import ConfigUpdate, PeerActivityUpdate, Reply, Tick
from actcd.actors.messages.metrics import Collect, Collected
from actcd.actors.messages.serve import DiskSpaceUpdate

if TYPE_CHECKING:
    from actcd.actors.runtime.address import Address
    from actcd.core.seats.listed import Seat
    from actcd.core.seats.own_step import Become, Begin, MoveAside, Start
    from actcd.core.seats.report import Report


class Describe(NamedTuple):
    """Reply with this seat's Report."""

    token: int
    reply_to: Address[Reply]


class AskSeat(NamedTuple):
    """To the actor with the peer connections: reply with the Report of the seat at *url*, or with NoReport."""

    token: int
    url: str
    reply_to: Address[Reply]


class FollowSeats(NamedTuple):
    """To the actor with the peer connections: dial members at their *listed* addresses, and serve reports."""

    listed: tuple[Seat, ...]
    reporter: Address[Describe | Collect]
    allowed_urls: frozenset[str]
    """The only addresses to dial. A copy of a cluster has stored those of the original's members."""


class Decided(NamedTuple):
    """To the process: stop the actors, and take *step*. SeatActor decides nothing after it."""

    step: Begin | Start | Become | MoveAside
    own: Report


class Waiting(NamedTuple):
    """To the process: the reason why this seat waits; empty if it does not."""

    reason: str


SeatMessage = Describe | ConfigUpdate | DiskSpaceUpdate | PeerActivityUpdate | Reply | Tick | Collect | Collected

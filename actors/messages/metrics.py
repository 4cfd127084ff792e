"""Messages to MetricsActor, and its requests for metrics."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.actors.messages.common import Tick

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.actors.messages.common import Reply
    from actcd.actors.runtime.address import Address
    from actcd.core.metrics import Sample


class Collect(NamedTuple):
    """Return the current metrics. Sent to every actor that has some."""

    round: int
    reply_to: Address[Collected]


class Collected(NamedTuple):
    """The metrics of one actor."""

    round: int
    """The round of the request. Replies to earlier rounds are too late."""
    samples: Sequence[Sample]


class RegisterCollector(NamedTuple):
    """Include the metrics of *source* in each round."""

    source: Address[Collect]


class Gather(NamedTuple):
    """Reply with the samples of all sources."""

    token: int
    reply_to: Address[Reply]


MetricsMessage = Collected | RegisterCollector | Gather | Tick

"""Messages to WorkerActor."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.messages.common import Reply
    from actcd.actors.runtime.address import Address


class Work(NamedTuple):
    """Run *job* and reply with its result. It uses only its own arguments, and may raise an EtcdError."""

    token: int
    job: Callable[[], object]
    reply_to: Address[Reply]

"""Addresses of actors.

A started Pykka ActorRef implements Address for any message type, so mypy checks each message against the receiver's own
union. Tests pass a list with a tell method instead. Actors know each other only by their addresses.
"""

from __future__ import annotations

from typing import Any, NamedTuple, Protocol


class Address[M](Protocol):
    """The address of a receiver of M. Sending never blocks or fails. The sender must not use the message afterwards."""

    def tell(self, message: M) -> None:
        """Append *message* to the receiver's mailbox."""


class Delivery[M](NamedTuple):
    """A message with its receiver, to be sent later."""

    to: Address[M]
    message: M

    def send(self) -> None:
        """Send the message now."""
        self.to.tell(self.message)


AnyDelivery = Delivery[Any]

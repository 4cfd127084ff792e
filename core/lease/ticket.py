"""Tickets keep a forwarded request about a lease from delaying those behind it on a pipelined connection.

If a request has to wait, the leader starts what it waits for, and responds at once with a ticket. The follower repeats
the request with the ticket on another connection. There it may wait, but the waits of all requests have run together.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple


class Ticket(NamedTuple):
    """Names the first ReadIndex round of a leader that begins after a request has arrived."""

    term: int
    round: int

    def encode(self) -> str:
        """Return the ticket as the query of a URL, which etcd ignores."""
        return f"ticket={self.term}.{self.round}"


NO_TICKET: Final = Ticket(0, 0)
"""Marks a first attempt, whose sender accepts a ticket as the response."""


def decode_ticket(text: str) -> Ticket | None:
    """Return None if *text* is not a ticket."""
    match = re.fullmatch(r"ticket=([0-9]{1,20})\.([0-9]{1,20})", text)
    return None if match is None else Ticket(int(match[1]), int(match[2]))

"""Deferrals keep a forwarded request about a lease from delaying those behind it on a pipelined connection.

If a request has to wait, the leader starts the wait, and responds at once with a deferral. The follower repeats the
request with the deferral on another connection. There it may wait, but the waits of all requests have run together.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple


class Deferral(NamedTuple):
    """Names the first ReadIndex round of a leader that begins after a request has arrived."""

    term: int
    round: int

    def encode(self) -> str:
        """Return the deferral as the query of a URL, which etcd ignores. The wire format calls it `ticket`."""
        return f"ticket={self.term}.{self.round}"


NO_DEFERRAL: Final = Deferral(0, 0)
"""Marks a first attempt, whose sender accepts a deferral as the response."""


def decode_deferral(text: str) -> Deferral | None:
    """Return None if *text* is not a deferral."""
    match = re.fullmatch(r"ticket=([0-9]{1,20})\.([0-9]{1,20})", text)
    return None if match is None else Deferral(int(match[1]), int(match[2]))

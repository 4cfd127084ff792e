"""Statuses of calls that end in the proxy itself, and the meaning of the members' statuses."""

from __future__ import annotations

from typing import Final

from actcd.client.errors import Next, what_next
from actcd.client.outcome import Outcome
from actcd.core.errors import NoLeader
from actcd.net.rpc import Code, Status
from actcd.services.errors import status_of

NO_LEADER: Final = status_of(NoLeader())

NO_CONNECTION: Final = Status(Code.UNAVAILABLE, "there is no connection available")
"""Go clients recognize this text: the request was not sent, so even a write can be repeated."""

ABANDONED: Final = Status(Code.CANCELLED, "context canceled")
"""The client has cancelled the call or disconnected."""

STOPPED: Final = Status(Code.UNAVAILABLE, "the proxy is stopping")
NO_GREATER_REVISION: Final = Status(
    Code.UNKNOWN,
    "etcdclient: no cluster members have a revision higher than the previously received revision",
)
READ_ONLY: Final = Status(
    Code.UNIMPLEMENTED, "this proxy is read-only (proxy: readonly): send changes of the cluster to its members"
)

SURE: Final = frozenset(
    {
        Code.INVALID_ARGUMENT,
        Code.NOT_FOUND,
        Code.ALREADY_EXISTS,
        Code.PERMISSION_DENIED,
        Code.FAILED_PRECONDITION,
        Code.OUT_OF_RANGE,
        Code.UNIMPLEMENTED,
        Code.UNAUTHENTICATED,
    }
)
"""Codes of failed calls that have certainly changed nothing."""


def malformed(error: Exception) -> Status:
    """Return the status for a member's response that cannot be decoded."""
    return Status(Code.INTERNAL, f"grpc: failed to unmarshal the received message: {error}")


def may_ask_another(outcome: Outcome, *, repeatable: bool) -> bool:
    """Whether the Python client would send the same call to another member after *outcome*."""
    return what_next(outcome, repeatable=repeatable, has_user=False) is Next.ASK_ANOTHER


def is_members_fault(status: Status) -> bool:
    """Whether a shared stream that has ended with *status* can continue at another member."""
    outcome = Outcome(status.code, status.message)
    return status.code in {Code.OK, Code.UNKNOWN} or may_ask_another(outcome, repeatable=True)

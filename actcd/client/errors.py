"""Errors by cause, and the decision whether a failed call may be sent again.  Pure.

Each message names the call, the key and the endpoint.
"""

from __future__ import annotations

from enum import Enum, auto
from os import strerror
from types import MappingProxyType
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Mapping

    from actcd.client.outcome import Outcome


class EtcdError(Exception):
    """Any failure of a call to etcd.  `code` is gRPC's status code, if a server has answered."""

    code: int | None = None
    server_text = ""
    """The server's error text, as etcdctl prints them."""


class Unavailable(EtcdError, ConnectionError):
    """No endpoint was reachable, or none responded.  The call has had no effect."""

    may_pass = True
    """Whether a later retry of the same call may succeed."""
    reasons: Mapping[str, str] = MappingProxyType({})
    """Why each endpoint could not be reached; empty if one was."""


class TimedOut(Unavailable, TimeoutError):
    """A read has timed out."""


class OutcomeUnknown(EtcdError):
    """A write was sent, and its answer was lost: it may have had its effect or not.  It is never sent twice."""


class Compacted(EtcdError):
    """The revision asked for is compacted: its history is gone."""

    compact_revision = 0
    """The oldest revision that is still there, if known."""


class HistoryLost(Compacted):
    """The store was replaced by an older one: revisions that a watch has seen are gone, or mean something else."""


class FutureRevision(EtcdError):
    """The revision asked for does not exist yet."""


class LeaseNotFound(EtcdError):
    """The lease has ended, or has never existed."""


class LeaseLost(EtcdError):
    """A lease may have ended, with its keys, while it was needed."""


class LeaseOverdue(LeaseLost):
    """A lease was not renewed in time, but is not known to have ended.  Internal."""


class NotHeld(EtcdError):
    """A lock or an election is not, or no longer, held."""


class Conflict(EtcdError):
    """Other clients changed the same keys during every attempt."""


class Unauthenticated(EtcdError):
    """The user name or password is wrong or missing."""


class PermissionDenied(EtcdError):
    """The user lacks a permission."""


class NoSpace(EtcdError):
    """The store has reached its quota and accepts no writes."""


class TooManyRequests(EtcdError):
    """The server is overloaded."""


class RequestTooLarge(EtcdError):
    """The request has more bytes or operations than the server accepts."""


class InvalidRequest(EtcdError):
    """The server does not understand the request, or its arguments are wrong."""


class NotSupported(EtcdError):
    """The server does not have this method."""


class Closed(EtcdError):
    """The client was closed, or the cache that was used."""


class Next(Enum):
    """The next step after a failed call."""

    FAIL = auto()
    ASK_ANOTHER = auto()
    """The same call may go to another endpoint."""
    PAUSE = auto()
    """The same call may go to the same endpoint, a little later."""
    LOG_IN = auto()
    """The same call may be made with a new token."""


_PREFIX: Final = "etcdserver: "
LEARNER: Final = "etcdserver: rpc not supported for learner"

_BY_TEXT: Final[dict[str, type[EtcdError]]] = {
    "mvcc: required revision has been compacted": Compacted,
    "mvcc: required revision is a future revision": FutureRevision,
    "mvcc: database space exceeded": NoSpace,
    "requested lease not found": LeaseNotFound,
    "request is too large": RequestTooLarge,
    "too many operations in txn request": RequestTooLarge,
    "too many requests": TooManyRequests,
    "raft proposal dropped": Unavailable,
    "rpc not supported for learner": Unavailable,
    "permission denied": PermissionDenied,
    "authentication failed, invalid user ID or password": Unauthenticated,
    "user name is empty": Unauthenticated,
    "invalid auth token": Unauthenticated,
    "revision of auth store is old": Unauthenticated,
    "auth: revision in header is old": Unauthenticated,
}
_BY_CODE: Final[dict[int, type[EtcdError]]] = {
    3: InvalidRequest,
    4: TimedOut,
    5: InvalidRequest,
    7: PermissionDenied,
    8: RequestTooLarge,
    9: InvalidRequest,
    11: InvalidRequest,
    12: NotSupported,
    14: Unavailable,
    16: Unauthenticated,
}

_NOT_DONE: Final = frozenset(
    ("no leader", "member is behind its cluster", "rpc not supported for learner", "raft proposal dropped")
)
"""Errors of requests that had no effect, and that another member may accept."""
_ROLES_CHANGED: Final = frozenset(("revision of auth store is old", "auth: revision in header is old"))
"""Users or roles have changed since the login, or during the request.  The second text is that of older etcds."""
_TOKEN_IS_OLD: Final = _ROLES_CHANGED | {"invalid auth token", "user name is empty"}
_MAY_PASS: Final = frozenset((1, 4, 13, 14))
"""CANCELLED, DEADLINE_EXCEEDED, INTERNAL, UNAVAILABLE: failures of the server, or of a proxy in front of it."""
_INTERRUPTED: Final = frozenset(("context canceled", "context deadline exceeded", "raft: stopped"))
"""Errors of Go's libraries that etcd passes on with the code UNKNOWN."""

LEARNERS_MAX: Final = 10
"""Successive connections to learners after which a call fails, because no voter can be reached at its endpoints.
One for each endpoint would not do: a load balancer may send the next connection to a voter."""

PAUSE_S: Final = 0.05
PAUSE_S_MAX: Final = 1.0


def pause_after(rounds_count: int) -> float:
    """Return the seconds to wait after this number of failed rounds through all endpoints; doubled each time."""
    return min(PAUSE_S * (1 << min(rounds_count, 10)), PAUSE_S_MAX)


def is_interrupted(outcome: Outcome) -> bool:
    """Whether the call failed because of the member or the connection, and not because of its request."""
    return outcome.lost or outcome.code in _MAY_PASS or outcome.message in _INTERRUPTED


def is_outage(error: Exception) -> bool:
    """Whether *error* is a plain result of an unreachable or overloaded cluster."""
    if isinstance(error, Unavailable):
        return error.may_pass
    return isinstance(error, OutcomeUnknown | TooManyRequests | LeaseLost)


def is_transient(error: EtcdError, *, logs_in: bool) -> bool:
    """Whether *error* is transient for work that has succeeded before, which should then go on.

    Certificates and passwords were right then, so their failures may be transient.  So may unknown errors, as of a
    proxy.  A client that *logs_in* can replace its token.
    """
    if isinstance(error, Unauthenticated):
        return logs_in
    return isinstance(error, Unavailable | OutcomeUnknown | TooManyRequests) or type(error) is EtcdError


def what_next(outcome: Outcome, *, repeatable: bool, has_user: bool, has_token: bool = True) -> Next:
    """Return the next step after *outcome*.  A *repeatable* call may be sent twice.

    A call without a token is authenticated by its certificate, anew for each attempt.
    """
    text = outcome.message.removeprefix(_PREFIX)
    if outcome.refused or text in _NOT_DONE:
        return Next.ASK_ANOTHER
    if has_user and text in _TOKEN_IS_OLD:
        return Next.LOG_IN
    if text == "too many requests" or (text in _ROLES_CHANGED and not has_token):
        return Next.PAUSE
    if repeatable and is_interrupted(outcome):
        return Next.ASK_ANOTHER
    return Next.FAIL


def reason_of(error: Exception) -> str:
    """Return why a connection could not be made, or was lost."""
    if isinstance(error, ConnectionError) and error.errno:
        return strerror(error.errno)  # asyncio has texts of its own for it
    if isinstance(error, TimeoutError):
        return str(error) or "timed out"
    return getattr(error, "strerror", None) or str(error) or type(error).__name__


def error_of(outcome: Outcome, about: str, *, repeatable: bool) -> EtcdError:
    """Return the error for *outcome*; *about* names the call, the key and the endpoint."""
    text = outcome.message.removeprefix(_PREFIX)
    kind = _BY_TEXT.get(text) or _BY_CODE.get(outcome.code, Unavailable if is_interrupted(outcome) else EtcdError)
    is_open = is_interrupted(outcome) and text not in _NOT_DONE
    if is_open and not repeatable and not outcome.refused and kind in {Unavailable, TimedOut}:
        kind, text = OutcomeUnknown, f"{text}; it may have had its effect or not"
    if text == "unknown service etcdserverpb.KV":
        text += "; this is no client port of etcd, perhaps its peer port"
    error = kind(f"{about}: {text}")
    error.code, error.server_text = outcome.code, outcome.message
    return error


def lasting_refusal(outcome: Outcome, about: str) -> Unavailable:
    """Return the error of a call that only learners have answered."""
    text = outcome.message.removeprefix(_PREFIX)
    error = Unavailable(f"{about}: {text}; use the endpoint of a voting member, or promote this one")
    error.code, error.server_text, error.may_pass = outcome.code, outcome.message, False
    return error

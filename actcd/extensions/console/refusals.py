"""The errors of etcd's API as HTTP statuses and sentences for the console's visitors."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core import errors
from actcd.extension import Code
from actcd.extensions.console.access import NOT_PERMITTED, Denied

if TYPE_CHECKING:
    from actcd.extension import Status

_STATUSES: Final = {
    Code.INVALID_ARGUMENT: 400,
    Code.OUT_OF_RANGE: 400,
    Code.FAILED_PRECONDITION: 400,
    Code.UNAUTHENTICATED: 401,
    Code.PERMISSION_DENIED: 403,
    Code.NOT_FOUND: 404,
    Code.RESOURCE_EXHAUSTED: 429,
}
"""HTTP statuses by gRPC code.  All other codes become 503.  Below 500, a request has had no effect."""

LEASE_ENDED: Final = "The lease has expired, or was revoked."
_LATE: Final = 503, "The cluster has not responded in time."
_KNOWN: Final = {
    errors.AuthFailed.text: (400, "The authentication failed: the name or the password is wrong."),
    errors.Compacted.text: (410, "That revision was compacted, so the store no longer has it."),
    errors.FutureRevision.text: (400, "The store has not reached that revision yet."),
    errors.LeaseNotFound.text: (404, LEASE_ENDED),
    errors.NoLeader.text: (503, "There is no leader."),
    # Not 429, because a write that exceeds the quota while it is applied still takes effect, as in etcd.
    errors.NoSpace.text: (507, "The store has no space left. The overview has the remedy."),
    errors.NotLeader.text: (400, "This member is not the leader."),
    errors.NotSupportedForLearner.text: (503, "This member is still catching up with its cluster."),
    errors.PermissionDenied.text: (403, NOT_PERMITTED),
    errors.RequestTimeout.text: _LATE,
    errors.TimeoutDueToConnectionLost.text: _LATE,
    errors.TimeoutDueToLeaderFail.text: _LATE,
    errors.TimeoutWaitAppliedIndex.text: _LATE,
    errors.DeadlineExceeded.text: _LATE,
}
_PREFIX: Final = "etcdserver: "


def refusal(status: Status) -> Denied:
    """Return the error for a failed call.  Texts that are not etcd's, such as those of guards, stay as they are."""
    text = status.message.rpartition("desc = ")[2] if status.code == Code.CANCELLED else status.message  # a watch
    if text in _KNOWN:
        return Denied(*_KNOWN[text])
    if text.startswith(_PREFIX):
        text = f"The member reports an error: {text.removeprefix(_PREFIX)}."
    return Denied(_STATUSES.get(status.code, 503), text)

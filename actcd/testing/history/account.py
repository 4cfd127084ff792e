"""A recording: the history of the keys, the calls of clients, and the call that caused each change."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core.mvcc.view import covers
from actcd.proto.election_pb2 import CampaignRequest, ProclaimRequest, ResignRequest
from actcd.proto.kv_pb2 import KeyValue
from actcd.proto.lock_pb2 import LockRequest, UnlockRequest
from actcd.proto.rpc_pb2 import DeleteRangeRequest, LeaseRevokeRequest, TxnRequest
from actcd.testing.history.answers import has_written
from actcd.testing.history.calls import operations

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from actcd.testing.history.calls import RecordedCall
    from actcd.testing.history.revisions import Revisions


class Account:
    """A complete recording, ready to be checked."""

    def __init__(self, truth: Revisions, calls: Sequence[RecordedCall], moments: Mapping[int, float]) -> None:
        """*moments* contains the time in seconds at which the first node applied each revision."""
        self.truth = truth
        self.calls = calls
        self.moments = moments
        self.authors = {revision: call for call in calls if (revision := self._made(call))}
        """The call that caused each revision, if its client got the response.  Changes by an expired lease have no
        call."""

    def may_have_deleted(self, client: str, key: bytes, revision: int) -> bool:
        """Whether *client* may have deleted *key* at *revision*: it has requested that, and got no response."""
        return any(
            call.client == client
            and call.answer is None
            and call.began_s <= self.moments[revision]
            and self._deletes(call, key, revision)
            for call in self.calls
        )

    def _made(self, call: RecordedCall) -> int:
        """Return the revision that *call* caused according to its response; 0 if it changed no key."""
        if call.request is None or call.answer is None:
            return 0
        revision: int = call.answer.header.revision
        match call.request:
            case LockRequest():
                return self._creation(call.answer.key, revision)
            case CampaignRequest():
                return self._creation(call.answer.leader.key, revision)
            case ProclaimRequest():
                return revision
            case UnlockRequest() | ResignRequest() | LeaseRevokeRequest():  # which may have found nothing to delete
                gone = [change.key for change in self.truth.changes(revision) if change.tombstone]
                return revision if any(self._deletes(call, key, revision) for key in gone) else 0
        return revision if has_written(call.answer) else 0

    def _creation(self, key: bytes, revision: int) -> int:
        held = self.truth.get(key, revision)
        return KeyValue.FromString(held).create_revision if held else 0

    def _deletes(self, call: RecordedCall, key: bytes, revision: int) -> bool:
        """Whether *call* deletes *key*, or revokes the lease that it had before *revision*."""
        match call.request:
            case UnlockRequest():
                return bool(call.request.key == key)
            case ResignRequest():
                return bool(call.request.leader.key == key)
            case LeaseRevokeRequest():
                held = self.truth.get(key, revision - 1)
                return held is not None and bool(KeyValue.FromString(held).lease == call.request.ID)
            case DeleteRangeRequest():
                return covers(call.request.key, call.request.range_end, key)
            case TxnRequest():
                deleted = [each for each in operations(call.request) if isinstance(each, DeleteRangeRequest)]
                return any(covers(each.key, each.range_end, key) for each in deleted)
        return False

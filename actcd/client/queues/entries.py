"""A job as a read has shown it, and the transactions that change its state.

Each transaction requires that the value and the record are unchanged.  Every consumer that takes a job writes one of
them, so this proves that no other has had the job meanwhile, whatever has happened to leases.
"""

from __future__ import annotations

import json
from enum import Enum
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.client.recipes import changed_at
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from actcd.client.queues.layout import JobKeys

PAUSE_S: Final = 4
"""The pause after the second failure.  There is none after the first one, and each later one triples it."""
PAUSE_S_MAX: Final = 3600
LOSS: Final = "LeaseLost"
"""The error of an attempt that its consumer has never ended."""


class State(Enum):
    """The states of a job.  Their values are stored as the kind of its claim."""

    WAITING = b""
    HELD = b"held"
    PAUSED = b"paused"
    FAILED = b"failed"


class Record(NamedTuple):
    """The attempts at a job.  One counts from its beginning on, because a consumer that dies cannot write."""

    attempts: int = 0
    holder: str = ""
    """The consumer of an attempt that has not ended."""
    error: str = ""
    """The type of the last error."""

    def encoded(self) -> bytes:
        """Return the record as it is stored."""
        fields = {name: each for name, each in self._asdict().items() if each}
        return json.dumps(fields, separators=(",", ":")).encode()

    def ended(self) -> Record:
        """Return the record of a job that has no holder any more."""
        return Record(self.attempts, "", LOSS) if self.holder else self


def record_of(stored: bytes) -> Record:
    """Return the record that is *stored*.  A damaged one starts again, so that it does not block the queue."""
    try:
        fields = json.loads(stored or b"{}")
        return Record(int(fields.get("attempts", 0)), str(fields.get("holder", "")), str(fields.get("error", "")))
    except ValueError, TypeError, AttributeError, OverflowError:
        return Record()


def state_after(failures_count: int, failures_max: int | None) -> tuple[State, int]:
    """Return the state of a job after a failure, and the seconds of its pause."""
    if failures_max is not None and failures_count >= failures_max:
        return State.FAILED, 0
    if failures_count < 2:
        return State.WAITING, 0
    return State.PAUSED, min(PAUSE_S * 3 ** min(failures_count - 2, 10), PAUSE_S_MAX)


class Entry(NamedTuple):
    """A job without its value."""

    rank: tuple[int, bytes]
    """Its place in the order of the queue, which ends with its id."""
    keys: JobKeys
    state: State
    value_revision: int
    record_revision: int
    """0 if it has no record."""
    stored_record: bytes
    is_death_noted: bool
    """Whether the job has had its pause since the record was written."""

    @property
    def record(self) -> Record:
        """The attempts so far."""
        return record_of(self.stored_record)

    def due_state(self, failures_max: int | None) -> tuple[State, int]:
        """Return the state that a waiting job should have, as after its consumer's death, and its pause."""
        record = self.record
        state, pause_s = state_after(record.attempts, failures_max)
        is_due = state is State.FAILED or (record.holder and not self.is_death_noted)
        return (state, pause_s) if is_due else (State.WAITING, 0)

    def change(self, record: Record | None, state: State, lease_id: int = 0) -> rpc.TxnRequest:
        """Return the transaction that gives the job *state*, and *record*; None: its holder seems to be dead."""
        keys, request = self.keys, rpc.TxnRequest(compare=self.unchanged)
        note = rpc.PutRequest(key=keys.record, value=record.encoded()) if record else rpc.PutRequest(key=keys.death)
        request.success.add(request_put=note)
        if state is State.WAITING:
            return _deleting(request, (*keys.claims, keys.kind))
        claim, other = keys.claims if state is State.HELD else keys.claims[::-1]
        request.success.add(request_put=rpc.PutRequest(key=claim, lease=lease_id))
        request.success.add(request_put=rpc.PutRequest(key=keys.kind, value=state.value, lease=lease_id))
        return _deleting(request, [other] if self.record_revision else [])

    def attempt_of(self, holder: str) -> Record:
        """Return the record of the next attempt."""
        record = self.record.ended()
        return Record(record.attempts + 1, holder, record.error)

    def taking(self, holder: str, lease_id: int, fence: bytes) -> rpc.TxnRequest:
        """Return the transaction that begins an attempt, unless *fence* exists.  Its last operation reads the value."""
        request = self.change(self.attempt_of(holder), State.HELD, lease_id)
        request.compare.append(changed_at(fence, 0))
        request.success.add(request_range=rpc.RangeRequest(key=self.keys.value))
        return request

    def taken(self, holder: str, revision: int) -> Entry:
        """Return the job after taking() has succeeded at *revision*."""
        stored = self.attempt_of(holder).encoded()
        return self._replace(state=State.HELD, record_revision=revision, stored_record=stored)

    def giving_back(self, lease_id: int) -> rpc.TxnRequest:
        """Return the transaction that does not count the attempt, if taking() has succeeded with this lease."""
        is_mine = rpc.Compare(key=self.keys.kind, target=rpc.Compare.LEASE, result=rpc.Compare.EQUAL, lease=lease_id)
        put = rpc.PutRequest(key=self.keys.record, value=self.record.ended().encoded())
        return rpc.TxnRequest(compare=[is_mine], success=[rpc.RequestOp(request_put=put)])

    def removal(self) -> rpc.TxnRequest:
        """Return the transaction that deletes the job, and first its value.  It also works in a full store."""
        request = _deleting(rpc.TxnRequest(compare=self.unchanged), [self.keys.value])
        return _forgetting(request, self.keys) if self.record_revision else request

    @property
    def unchanged(self) -> tuple[rpc.Compare, rpc.Compare]:
        """The conditions that no consumer has taken the job since."""
        return changed_at(self.keys.value, self.value_revision), changed_at(self.keys.record, self.record_revision)


def withdrawal(entries: Iterable[Entry], lease_id: int, fence: bytes) -> rpc.TxnRequest:
    """Return the transaction after which taking() one of *entries* with this lease counts no attempt.

    It restores the record if the claim has arrived.  Otherwise it puts *fence*, because the claim could still arrive
    before the revocation of the lease.
    """
    fencing = rpc.TxnRequest(success=[rpc.RequestOp(request_put=rpc.PutRequest(key=fence, lease=lease_id))])
    return first_of([*(entry.giving_back(lease_id) for entry in entries), fencing])


def end_of_failure(keys: JobKeys, *, deletes_value: bool) -> rpc.TxnRequest:
    """Return the transaction that takes a job off the list of failed ones."""
    has_failed = rpc.Compare(
        key=keys.kind, target=rpc.Compare.VALUE, result=rpc.Compare.EQUAL, value=State.FAILED.value
    )
    return _forgetting(_deleting(rpc.TxnRequest(compare=[has_failed]), [keys.value] if deletes_value else []), keys)


def clean_up(keys: JobKeys) -> rpc.TxnRequest:
    """Return the transaction that deletes the other keys of a job whose value is gone."""
    return _forgetting(rpc.TxnRequest(compare=[changed_at(keys.value, 0)]), keys)


def _forgetting(request: rpc.TxnRequest, keys: JobKeys) -> rpc.TxnRequest:
    """Add the deletion of all keys beside the value."""
    _deleting(request, (*keys.claims, keys.kind, keys.record))
    request.success[-1].request_delete_range.range_end = keys.death + b"\0"
    return request


def _deleting(request: rpc.TxnRequest, keys: Iterable[bytes]) -> rpc.TxnRequest:
    for key in keys:
        request.success.add().request_delete_range.key = key
    return request


def first_of(requests: Sequence[rpc.TxnRequest]) -> rpc.TxnRequest:
    """Return a transaction that makes the first of *requests* whose conditions hold.

    Consumers that have read the same jobs then get one each, instead of all trying each job in turn.
    """
    whole = last = rpc.TxnRequest()
    last.CopyFrom(requests[0])
    for request in requests[1:]:
        last = last.failure.add().request_txn
        last.CopyFrom(request)
    return whole


def success_in(answer: rpc.TxnResponse) -> tuple[int, rpc.TxnResponse] | None:
    """Return the position and the response of the request that first_of() has made, or None."""
    position = 0
    while not answer.succeeded:
        if not answer.responses:
            return None
        position, answer = position + 1, answer.responses[0].response_txn
    return position, answer

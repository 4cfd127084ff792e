"""One read of a queue's keys, without the values, and the jobs that it shows."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.client.queues.entries import Entry, State
from actcd.client.queues.layout import DEATH
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Container, Iterator

    from actcd.client.queues.layout import Layout
    from actcd.proto.kv_pb2 import KeyValue

type Stretch = tuple[bytes, bytes]
"""The ids from one up to, but without, another."""

PAGE_KEYS_MAX: Final = 8192
_STATES: Final = {state.value: state for state in State}


def page_request(layout: Layout, stretch: Stretch, limit: int) -> rpc.TxnRequest:
    """Return the read of the first keys in *stretch*."""
    request = rpc.TxnRequest()
    for start, end in zip(*map(layout.keys, stretch), strict=True):
        request.success.add(request_range=rpc.RangeRequest(key=start, range_end=end, limit=limit))
    request.success[0].request_range.keys_only = True
    return request


class Page:
    """The response to page_request().  Its three dictionaries have the keys without their prefixes, in order."""

    def __init__(self, layout: Layout, stretch: Stretch, answer: rpc.TxnResponse) -> None:
        self._layout = layout
        self.revision = answer.header.revision
        self.start, self.end = stretch
        """The page has all keys within these bounds.  It may end before *stretch*, even at its start."""
        reads = [each.response_range for each in answer.responses]
        folders = [*zip(reads, map(len, layout.keys(b"")), strict=True)]
        for read, skipped in folders:
            if read.more:  # the last job may be incomplete
                self.end = min(self.end, read.kvs[-1].key[skipped : skipped + layout.id_bytes])
        self.keys, self.kinds, self._records = (
            {name: kv for kv in read.kvs if (name := kv.key[skipped:]) < self.end} for read, skipped in folders
        )
        self._claims = {
            job_id: kv
            for name, kv in self.keys.items()
            if len(name) > layout.id_bytes and (job_id := layout.id_of_claim(kv.key))
        }

    def unknown_claims(self) -> list[bytes]:
        """Return the keys of the claims whose lease no kind shows.  A read of keys alone may omit leases."""
        return [claim.key for job_id, claim in self._claims.items() if self._state_by_kind(job_id) is None]

    def entries(self, leased: Container[bytes], *, only_waiting: bool) -> Iterator[Entry]:
        """Yield the jobs in the order of their ids.  *leased* has those unknown_claims() that have a lease."""
        layout = self._layout
        for job_id, value in self.keys.items():
            if not layout.is_id(job_id):
                continue
            state = self._state_by_kind(job_id)
            if state is None:
                state = State.HELD if self._claims[job_id].key in leased else State.WAITING
            if state is State.WAITING or not only_waiting:
                record = self._records.get(job_id)
                record_revision = self._revision_of(job_id)
                rank = (layout.age(max(value.mod_revision, record_revision)), job_id)
                stored = record.value if record is not None and self._is_of_value(job_id, record) else b""
                is_noted = record is not None and self._revision_of(job_id + DEATH) >= record_revision
                yield Entry(rank, layout.keys(job_id), state, value.mod_revision, record_revision, stored, is_noted)

    def leftovers(self) -> list[bytes]:
        """Return the ids of the jobs whose value another program has deleted."""
        ids = {*self._records, *self.kinds, *self._claims}
        return [*filter(self._layout.is_id, sorted(ids - self.keys.keys()))]

    def _state_by_kind(self, job_id: bytes) -> State | None:
        """Return the state of a job; None if it has a claim that was not written together with a kind."""
        claim, kind = self._claims.get(job_id), self.kinds.get(job_id)
        if kind is not None and kind.value == State.FAILED.value and self._is_of_value(job_id, kind):
            return State.FAILED
        if claim is None:
            return State.WAITING
        if kind is None or kind.mod_revision != claim.mod_revision:
            return None
        return _STATES.get(kind.value, State.HELD) if kind.lease else State.WAITING

    def _revision_of(self, name: bytes) -> int:
        return self._records[name].mod_revision if name in self._records else 0

    def _is_of_value(self, job_id: bytes, kv: KeyValue) -> bool:
        """Whether *kv* belongs to the present value, and not to an earlier one with the same id."""
        return job_id in self.keys and kv.mod_revision >= self.keys[job_id].create_revision

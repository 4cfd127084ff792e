"""Sends one request to two servers and compares the responses field by field.

The ids of the cluster and its members, the raft term and ids that a server chooses may differ, and lists that etcd
leaves unsorted may come in any order. EXCEPTIONS lists where the contract (etcd 3.7) wins over etcd 3.5.1. Any other
difference is a failure.
"""

import os
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import groupby
from typing import Final, NamedTuple

import grpc
from google.protobuf.message import Message

from actcd.proto import kv_pb2, rpc_pb2
from tests.e2e.client import CALL_TIMEOUT_S, Stubs

EXCEPTIONS: Final[dict[str, str]] = {
    "sort enums out of range": "3.6 returns 'invalid sort option', 3.5.1 panics or ignores them. Never sent.",
    "lease of a keys_only answer": "3.7 omits it, unlike 3.6 and actcd. Compared only with the naive history.",
    "hash_revision": "New in 3.6. Not compared.",
    "HashKV at or below the compact revision": "3.6 accepts the compact revision and keeps the hashes of the last "
    "compactions, 3.5.1 rejects both. Only sent for revisions without a compaction, which both reject.",
    "HashKV of a revision that deletes all keys and puts some again": "After a compaction, 3.5.1 has another hash "
    "than current releases. Not sent; a separate test compares it with theirs.",
    "tombstone at the compact revision": "3.5.16 and later keep it. No watcher starts at such a revision.",
    "txn of a from-key delete and a put with ignore_value or ignore_lease": "3.5.1 panics if the delete removes the "
    "put's key. Such transactions are sent without ignore_*, and a separate test sends one to actcd.",
    "txn with several faults": "3.5.1 checks puts before ranges, and a put's key before its lease. 3.7 checks "
    "operations in order, and the lease first. Either error is accepted if a transaction can have several.",
    "negative start_revision": "3.7 rejects it at once, 3.5.1 uses the current revision. Never sent.",
    "progress request": "3.5.1 also answers while a watcher is behind, or without watchers. Sent after all have "
    "caught up.",
    "negative lease ids, and the largest": "3.5.1 forgets them at a restart. Not used in tests with a restart.",
}
"""Differences that are left out of the comparison, with the reason."""

PAUSE_S_MIN: Final = 0.05
"""A longer time between two responses may be a pause of the machine, which only etcd deducts from TTLs."""
TTL_TOLERANCE_S: Final = 1
"""TTLs are rounded to seconds. Twins adds the time between the calls to the two servers."""


def seeds(defaults: Sequence[int]) -> Sequence[int]:
    """Seeds to run.

    ACTCD_SEEDS=7,8 lists them. ACTCD_FUZZ_ROUNDS=n with ACTCD_FUZZ_BASE=b selects b, b+1, ... b+n-1.
    """
    named = os.environ.get("ACTCD_SEEDS")
    if named:
        return [int(seed) for seed in named.split(",")]
    rounds, base = os.environ.get("ACTCD_FUZZ_ROUNDS"), os.environ.get("ACTCD_FUZZ_BASE", "1000")
    return range(int(base), int(base) + int(rounds)) if rounds else defaults


class Failure(NamedTuple):
    """A call that ended with a status other than OK."""

    code: str
    text: str | None


Outcome = Message | Failure


def outcome(call: Callable[[], Message]) -> Outcome:
    """The response of *call*, or its failure."""
    try:
        return call()
    except grpc.RpcError as error:
        # The error that grpcio raises is also a Call, which its stubs do not declare.
        return Failure(error.code().name, error.details())


def without_ids(message: Message) -> None:
    """Clear the identities and the term in every header of *message*, in place."""
    for field, value in message.ListFields():
        if isinstance(value, rpc_pb2.ResponseHeader):
            value.ClearField("cluster_id")
            value.ClearField("member_id")
            value.ClearField("raft_term")
        elif field.message_type is not None:
            for nested in value if isinstance(value, Iterable) else [value]:
                without_ids(nested)


_SORT_FIELDS: Final = {
    rpc_pb2.RangeRequest.VERSION: "version",
    rpc_pb2.RangeRequest.CREATE: "create_revision",
    rpc_pb2.RangeRequest.MOD: "mod_revision",
    rpc_pb2.RangeRequest.VALUE: "value",
}


def normalise_range(request: rpc_pb2.RangeRequest, response: rpc_pb2.RangeResponse) -> None:
    """Remove what a server may choose in a Range response.

    This is the lease of keys_only, and the order of keys that sort equal.
    """
    if request.keys_only:
        for kv in response.kvs:
            kv.lease = 0
    field = _SORT_FIELDS.get(request.sort_target)
    if field is None:
        return
    ordered: list[kv_pb2.KeyValue] = []
    for _, group in groupby(response.kvs, key=lambda kv: getattr(kv, field)):
        ordered += sorted(group, key=lambda kv: kv.key)
    if response.more and ordered:
        # Where the limit cuts off some of the keys that sort equal, the server chooses which.
        last = getattr(ordered[-1], field)
        ordered = [kv if getattr(kv, field) != last else kv_pb2.KeyValue(**{field: last}) for kv in ordered]
    del response.kvs[:]
    response.kvs.extend(ordered)


def normalise_txn(request: rpc_pb2.TxnRequest, response: rpc_pb2.TxnResponse) -> None:
    """Normalise the ranges of the branch that was executed, including nested ones."""
    branch = request.success if response.succeeded else request.failure
    for operation, answer in zip(branch, response.responses, strict=False):
        if operation.HasField("request_range") and answer.HasField("response_range"):
            normalise_range(operation.request_range, answer.response_range)
        elif operation.HasField("request_txn") and answer.HasField("response_txn"):
            normalise_txn(operation.request_txn, answer.response_txn)


def normalised(request: Message, answer: Outcome) -> Outcome:
    """A copy of *answer* without everything that a server may choose."""
    if isinstance(answer, Failure):
        return answer
    response = type(answer)()
    response.CopyFrom(answer)
    without_ids(response)
    match response:
        case rpc_pb2.RangeResponse():
            assert isinstance(request, rpc_pb2.RangeRequest)
            normalise_range(request, response)
        case rpc_pb2.TxnResponse():
            assert isinstance(request, rpc_pb2.TxnRequest)
            normalise_txn(request, response)
        case rpc_pb2.HashKVResponse():
            response.hash_revision = 0
        case rpc_pb2.LeaseTimeToLiveResponse():
            response.keys[:] = sorted(response.keys)
        case rpc_pb2.LeaseLeasesResponse():
            leases = sorted(response.leases, key=lambda lease: lease.ID)
            del response.leases[:]
            response.leases.extend(leases)
        case _:
            pass
    return response


_FAULTS_FOUND_IN_TURN: Final = frozenset({
    Failure("INVALID_ARGUMENT", "etcdserver: key not found"),
    Failure("NOT_FOUND", "etcdserver: requested lease not found"),
    Failure("OUT_OF_RANGE", "etcdserver: mvcc: required revision has been compacted"),
    Failure("OUT_OF_RANGE", "etcdserver: mvcc: required revision is a future revision"),
})  # fmt: skip


def operations(request: rpc_pb2.TxnRequest) -> Iterator[rpc_pb2.RequestOp]:
    """All operations of both branches, including nested ones."""
    for operation in (*request.success, *request.failure):
        yield operation
        if operation.HasField("request_txn"):
            yield from operations(operation.request_txn)


def _may_have_two_faults(request: Message) -> bool:
    """Whether a transaction may have several faults: in a put and in a range, or two in one put."""
    if not isinstance(request, rpc_pb2.TxnRequest):
        return False
    flawed = [
        flaw
        for operation in operations(request)
        for flaw in (
            operation.request_range.revision,
            operation.request_put.lease,
            operation.request_put.ignore_value or operation.request_put.ignore_lease,
        )
        if flaw
    ]
    return len(flawed) > 1


def found_in_turn(request: Message, one: Failure, other: Failure) -> bool:
    """Whether both results are correct for *request*, which has several faults."""
    both_are = one in _FAULTS_FOUND_IN_TURN and other in _FAULTS_FOUND_IN_TURN
    return both_are and _may_have_two_faults(request)


def equal(request: Message, one: Outcome, other: Outcome, ttl_tolerance_s: float = TTL_TOLERANCE_S) -> bool:
    """Whether two responses to *request* are equivalent."""
    one, other = normalised(request, one), normalised(request, other)
    if isinstance(one, Failure) and isinstance(other, Failure):
        return one == other or found_in_turn(request, one, other)
    if isinstance(one, rpc_pb2.LeaseTimeToLiveResponse) and isinstance(other, rpc_pb2.LeaseTimeToLiveResponse):
        if abs(one.TTL - other.TTL) > ttl_tolerance_s:
            return False
        one.TTL = other.TTL
    return one == other


def shown(value: Outcome, characters_max: int = 2000) -> str:
    """Readable text of a message or failure, truncated if it is long."""
    text = repr(value) if isinstance(value, Failure) else f"{type(value).__name__}:\n{value}"
    return text if len(text) <= characters_max else f"{text[:characters_max]}... ({len(text)} characters)"


class Twins:
    """Two servers that get the same requests. The first difference fails the test."""

    def __init__(self, subject: Stubs, reference: Stubs, label: str) -> None:
        self._subject = subject
        self._reference = reference
        self._label = label
        self.sent_count = 0
        self._checked_s, self._paused_s = time.monotonic(), 0.0
        self.ttl_tolerance_s: float = TTL_TOLERANCE_S
        self._lease_call_s = 0.0
        """The longest time that a pair of calls about a lease has taken."""

    def call(self, method: str, request: Message) -> Outcome:
        """Send *request* to both servers; *method* is like ``kv.Put``.

        Returns the reference's response if the two are equivalent.
        """
        service, _, name = method.partition(".")

        def send(stubs: Stubs) -> Outcome:
            stub = getattr(getattr(stubs, service), name)
            return outcome(lambda: stub(request, timeout=CALL_TIMEOUT_S))

        return self._compare(method, request, send)

    def _compare(self, method, request, send):
        began_s = time.monotonic()
        expected, got = send(self._reference), send(self._subject)
        if method.startswith("lease."):
            self._lease_call_s = max(self._lease_call_s, time.monotonic() - began_s)
        self.check(method, request, got=got, expected=expected)
        return expected

    def keep_alive(self, request: rpc_pb2.LeaseKeepAliveRequest) -> Outcome:
        """Send one keep-alive to both servers, on a new stream each."""

        def send(stubs: Stubs) -> Outcome:
            return outcome(lambda: next(stubs.lease.LeaseKeepAlive(iter([request]), timeout=CALL_TIMEOUT_S)))

        return self._compare("lease.LeaseKeepAlive", request, send)

    def grant_unnamed(self, request: rpc_pb2.LeaseGrantRequest) -> tuple[int, int]:
        """Grant a lease with an id that each server chooses. Returns both ids, which mean the same lease."""
        assert request.ID == 0
        expected = self._reference.lease.LeaseGrant(request, timeout=CALL_TIMEOUT_S)
        got = self._subject.lease.LeaseGrant(request, timeout=CALL_TIMEOUT_S)
        identities = got.ID, expected.ID
        assert min(identities) > 0, identities
        got.ID = expected.ID = 0
        self.check("lease.LeaseGrant", request, got=got, expected=expected)
        return identities

    def revoke_unnamed(self, subject_id: int, reference_id: int) -> None:
        """Revoke a lease of grant_unnamed on both servers."""
        request = rpc_pb2.LeaseRevokeRequest(ID=subject_id)
        got = self._subject.lease.LeaseRevoke(request, timeout=CALL_TIMEOUT_S)
        expected = self._reference.lease.LeaseRevoke(
            rpc_pb2.LeaseRevokeRequest(ID=reference_id), timeout=CALL_TIMEOUT_S
        )
        self.check("lease.LeaseRevoke", request, got=got, expected=expected)

    def check(self, method: str, request: Message, *, got: Outcome, expected: Outcome) -> None:
        """Raise an AssertionError with the request and both responses unless these are equivalent."""
        self.sent_count += 1
        before_s, self._checked_s = self._checked_s, time.monotonic()
        if self._checked_s - before_s > PAUSE_S_MIN:
            self._paused_s += self._checked_s - before_s
        calls_s = 2 * self._lease_call_s  # for the grant or renewal, and for this call
        tolerance_s = self.ttl_tolerance_s + calls_s + self._paused_s
        assert equal(request, got, expected, tolerance_s), (
            f"{self._label}, request {self.sent_count}, {method}: answers differ\n"
            f"--- request {shown(request)}\n--- subject {shown(normalised(request, got))}\n"
            f"--- etcd 3.5.1 {shown(normalised(request, expected))}"
        )


def recreates_all_keys(read: Callable[[rpc_pb2.RangeRequest], Outcome], revision: int) -> bool:
    """Whether each key that exists at *revision* was deleted and put again in it. See EXCEPTIONS."""

    def created(at: int) -> dict[bytes, int]:
        answer = read(rpc_pb2.RangeRequest(key=b"\0", range_end=b"\0", revision=at))
        return {} if isinstance(answer, Failure) else {kv.key: kv.create_revision for kv in answer.kvs}

    now = created(revision)
    return set(now.values()) == {revision} and now.keys() <= created(revision - 1).keys()

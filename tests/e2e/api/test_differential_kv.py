"""The same seeded requests to actcd and to etcd 3.5.1: responses and errors must be equal field by field.

differential.EXCEPTIONS lists the allowed differences. A failure names its seed: ACTCD_SEEDS=<seed> repeats it, and
`make fuzz` runs many new ones.
"""

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from random import Random
from typing import Final

import pytest

from actcd.proto import kv_pb2, rpc_pb2
from tests.e2e.client import CALL_TIMEOUT_S, Stubs, connect
from tests.e2e.conftest import MakeServer
from tests.e2e.differential import Failure, Outcome, Twins, outcome, recreates_all_keys, seeds
from tests.e2e.harness import SHORT_TIMEOUTS, Server, on_threads, real_etcd, with_grpcio
from tests.e2e.kv_requests import LEASE_IDS, ODD_LEASE_IDS, RequestMaker
from tests.support.samples import sampled

pytestmark = pytest.mark.e2e

REQUEST_COUNT: Final = 1000
HISTORY_CHECKED_COUNT: Final = 100
EVERY_KEY: Final = b"\x00"
"""Used as key and as range_end."""


class Conversation:
    """Runs one seeded sequence. Each step sends one request, or a grant and its revocation, to both servers."""

    def __init__(self, twins: Twins, seed: int, lease_ids: Sequence[int] = LEASE_IDS) -> None:
        self.twins = twins
        self.make = RequestMaker(Random(seed), lease_ids)
        self._lease_ids = lease_ids
        self._source = Random(seed + 1)
        self._steps: dict[Callable[[], None], int] = {
            self._put: 300,
            self._range: 250,
            self._txn: 220,
            self._delete: 60,
            self._grant: 30,
            self._lease_questions: 50,
            self._keep_alive: 15,
            self._revoke: 12,
            self._compact: 15,
            self._hash: 25,
            self._short_lease: 5,
            self._crowded: 10,
            self._oversized: 5,
        }

    def run(self, count: int) -> None:
        """Run *count* random steps."""
        for step in self._source.choices(list(self._steps), list(self._steps.values()), k=count):
            step()

    def compare_everything(self) -> None:
        """Compare the current state: every key, recent history, hashes, and leases with their keys."""
        make, call = self.make, self.twins.call
        call("kv.Range", rpc_pb2.RangeRequest(key=EVERY_KEY, range_end=EVERY_KEY))
        oldest = max(make.compact_revision, make.revision - HISTORY_CHECKED_COUNT, 1)
        for revision in range(oldest, make.revision + 1):
            call("kv.Range", rpc_pb2.RangeRequest(key=EVERY_KEY, range_end=EVERY_KEY, revision=revision))
        self._compare_hash(rpc_pb2.HashKVRequest())
        call("lease.LeaseLeases", rpc_pb2.LeaseLeasesRequest())
        for identity in self._lease_ids:
            call("lease.LeaseTimeToLive", rpc_pb2.LeaseTimeToLiveRequest(ID=identity, keys=True))

    def _note(self, answer: Outcome) -> None:
        if isinstance(
            answer,
            rpc_pb2.PutResponse | rpc_pb2.DeleteRangeResponse | rpc_pb2.TxnResponse | rpc_pb2.LeaseRevokeResponse,
        ):
            self.make.saw(answer.header.revision)

    def _put(self) -> None:
        self._note(self.twins.call("kv.Put", self.make.put()))

    def _range(self) -> None:
        self.twins.call("kv.Range", self.make.range())

    def _txn(self) -> None:
        self._note(self.twins.call("kv.Txn", self.make.txn()))

    def _crowded(self) -> None:
        self._note(self.twins.call("kv.Txn", self.make.crowded_txn()))

    def _oversized(self) -> None:
        self._note(self.twins.call("kv.Put", self.make.oversized_put()))
        self._note(self.twins.call("kv.DeleteRange", rpc_pb2.DeleteRangeRequest(key=b"big")))

    def _delete(self) -> None:
        self._note(self.twins.call("kv.DeleteRange", self.make.delete_range()))

    def _grant(self) -> None:
        self.twins.call("lease.LeaseGrant", self.make.lease_grant())

    def _lease_questions(self) -> None:
        if self.make.chance(0.3):
            self.twins.call("lease.LeaseLeases", rpc_pb2.LeaseLeasesRequest())
        request = rpc_pb2.LeaseTimeToLiveRequest(ID=self.make.lease_id(), keys=self.make.chance(0.7))
        self.twins.call("lease.LeaseTimeToLive", request)

    def _keep_alive(self) -> None:
        self.twins.keep_alive(rpc_pb2.LeaseKeepAliveRequest(ID=self.make.lease_id()))

    def _revoke(self) -> None:
        self._note(self.twins.call("lease.LeaseRevoke", rpc_pb2.LeaseRevokeRequest(ID=self.make.lease_id())))

    def _short_lease(self) -> None:
        identities = self.twins.grant_unnamed(rpc_pb2.LeaseGrantRequest(TTL=self.make.short_time_to_live_s()))
        self.twins.revoke_unnamed(*identities)

    def _compact(self) -> None:
        request = self.make.compaction()
        if isinstance(self.twins.call("kv.Compact", request), rpc_pb2.CompactionResponse):
            self.make.saw_compaction(request.revision)

    def _hash(self) -> None:
        self._compare_hash(self.make.hash_kv())

    def _compare_hash(self, request: rpc_pb2.HashKVRequest) -> None:
        if not recreates_all_keys(partial(self.twins.call, "kv.Range"), request.revision or self.make.revision):
            self.twins.call("maintenance.HashKV", request)


@contextmanager
def twins_of(subject: Server, reference: Server, label: str) -> Iterator[Twins]:
    """Connections to both servers."""
    with connect(subject.endpoint) as one, connect(reference.endpoint) as other:
        yield Twins(one, other, label)


@pytest.fixture
def pair(make_server: MakeServer) -> tuple[Server, Server]:
    """A new actcd and a new etcd with the same settings."""
    return make_server(settings=SHORT_TIMEOUTS), make_server(real_etcd(), settings=SHORT_TIMEOUTS)


@pytest.mark.seeded
@pytest.mark.parametrize("seed", sampled(seeds((1, 2)), 1))
def test_random_requests_get_etcds_answers(pair: tuple[Server, Server], seed: int) -> None:
    """A thousand valid and invalid requests get equal responses and leave equal stores."""
    with twins_of(*pair, f"seed {seed}") as twins:
        conversation = Conversation(twins, seed, LEASE_IDS + ODD_LEASE_IDS)
        conversation.run(REQUEST_COUNT)
        conversation.compare_everything()


@pytest.mark.parametrize("engine", sampled(["native", "grpcio"], "grpcio"))
def test_random_requests_get_etcds_answers_from_actors_on_threads(make_server: MakeServer, engine: str) -> None:
    subject = with_grpcio(on_threads()) if engine == "grpcio" else on_threads()
    servers = [make_server(program, settings=SHORT_TIMEOUTS) for program in (subject, real_etcd())]
    with twins_of(servers[0], servers[1], "threads") as twins:
        conversation = Conversation(twins, 3)
        conversation.run(REQUEST_COUNT // 3)
        conversation.compare_everything()


@pytest.mark.seeded
@pytest.mark.parametrize("seed", seeds((11,)))
@pytest.mark.extended
def test_the_store_equals_etcds_after_a_kill(pair: tuple[Server, Server], seed: int) -> None:
    """A killed actcd recovers the same history, hashes, leases with keys, and compaction as a restarted etcd."""
    with ExitStack() as stack:
        twins = stack.enter_context(twins_of(*pair, f"seed {seed}, before the restart"))
        conversation = Conversation(twins, seed)
        conversation.run(REQUEST_COUNT // 3)
    subject, reference = pair
    # The reference is stopped properly: when killed, etcd 3.5.1 may apply an entry twice or not at all (its issue
    # 13766).
    reference.stop()
    if subject.program.name == reference.program.name:
        subject.stop()
    else:
        subject.kill()
    started_s = time.monotonic()
    for server in pair:
        server.start()
    with twins_of(*pair, f"seed {seed}, after the restart") as twins:
        # Each server renews its leases when it starts, from a rounded TTL.
        twins.ttl_tolerance_s += 1 + time.monotonic() - started_s
        conversation.twins = twins
        conversation.compare_everything()
        conversation.run(REQUEST_COUNT // 3)
        conversation.compare_everything()


@pytest.mark.extended
def test_a_revision_that_recreates_all_keys_has_the_hash_of_current_releases(make_server: MakeServer) -> None:
    """The expected value is the response of etcd 3.6 and 3.7."""
    with connect(make_server(settings=SHORT_TIMEOUTS).endpoint) as stubs:
        for key in (b"a", b"b"):
            stubs.kv.Put(rpc_pb2.PutRequest(key=key), CALL_TIMEOUT_S)
        stubs.kv.Compact(rpc_pb2.CompactionRequest(revision=3, physical=True), CALL_TIMEOUT_S)
        steps = [{"request_delete_range": {"key": b"a", "range_end": EVERY_KEY}}, {"request_put": {"key": b"b"}}]
        stubs.kv.Txn(rpc_pb2.TxnRequest(success=steps), CALL_TIMEOUT_S)
        assert stubs.maintenance.HashKV(rpc_pb2.HashKVRequest(), CALL_TIMEOUT_S).hash == 3423855155


def test_a_transaction_with_a_failing_put_is_rejected_as_a_whole(make_server: MakeServer) -> None:
    """A transaction that deletes a key from which a later put wants to keep the value is rejected as a whole.

    The delete is a from-key range. etcd crashes, and again at every restart, because the entry is in its log.
    """
    subject = make_server(settings=SHORT_TIMEOUTS)
    if subject.program == real_etcd():
        pytest.skip("etcd 3.5.1 panics on this request")
    with connect(subject.endpoint) as stubs:
        stubs.kv.Put(rpc_pb2.PutRequest(key=b"k", value=b"v"), timeout=CALL_TIMEOUT_S)
        delete = rpc_pb2.DeleteRangeRequest(key=b"a", range_end=b"\x00")
        request = rpc_pb2.TxnRequest(
            success=[
                rpc_pb2.RequestOp(request_delete_range=delete),
                rpc_pb2.RequestOp(request_put=rpc_pb2.PutRequest(key=b"k", ignore_value=True)),
            ]
        )
        answer = outcome(lambda: stubs.kv.Txn(request, timeout=CALL_TIMEOUT_S))
        assert answer == Failure("INVALID_ARGUMENT", "etcdserver: key not found")
        after = stubs.kv.Range(rpc_pb2.RangeRequest(key=b"k"), timeout=CALL_TIMEOUT_S)
        assert (after.header.revision, [kv.value for kv in after.kvs]) == (2, [b"v"])


def test_an_expired_lease_deletes_its_keys(pair: tuple[Server, Server]) -> None:
    """A lease that is not kept alive deletes its keys, all in one revision. Locks and registries depend on this."""

    def events(stubs: Stubs) -> list[tuple[int, bytes, int]]:
        watch = rpc_pb2.WatchRequest(
            create_request=rpc_pb2.WatchCreateRequest(
                key=EVERY_KEY, range_end=EVERY_KEY, start_revision=1, filters=["NOPUT"]
            )
        )
        stubs.lease.LeaseGrant(rpc_pb2.LeaseGrantRequest(ID=9, TTL=1), timeout=CALL_TIMEOUT_S)
        for key in (b"b", b"a", b"c"):
            stubs.kv.Put(rpc_pb2.PutRequest(key=key, lease=9), timeout=CALL_TIMEOUT_S)
        responses = stubs.watch.Watch(iter([watch]), timeout=CALL_TIMEOUT_S)
        deletions = next(response for response in responses if response.events)
        responses.cancel()
        gone = stubs.lease.LeaseTimeToLive(rpc_pb2.LeaseTimeToLiveRequest(ID=9), timeout=CALL_TIMEOUT_S)
        assert gone.TTL == -1, gone
        return [(event.type, event.kv.key, event.kv.mod_revision) for event in deletions.events]

    with connect(pair[0].endpoint) as subject, connect(pair[1].endpoint) as reference:
        delete = kv_pb2.Event.DELETE
        expected = [(delete, b"a", 5), (delete, b"b", 5), (delete, b"c", 5)]
        assert events(subject) == expected
        assert events(reference) == expected

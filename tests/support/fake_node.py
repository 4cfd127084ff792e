"""An EtcdServer for tests of services: it has a real view, and records all requests."""

from __future__ import annotations

import sys
from functools import partial
from random import Random
from typing import TYPE_CHECKING, Any, NamedTuple

import structlog

from actcd.core.apply.header import ResponseHeaders
from actcd.core.auth.rules import ANONYMOUS, NO_RULES, AuthInfo
from actcd.core.auth.tokens import SimpleTokens
from actcd.core.errors import EtcdError, NoSpace
from actcd.core.membership.member_status import MemberStatus
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.watch.streams import StreamId
from actcd.core.steps import finish
from actcd.core.types import LeaseId, MemberId, Term
from actcd.core.version import SERVER_VERSION
from actcd.services.errors import status_of
from actcd.services.http.requests import InFlight
from actcd.services.interceptors.admission import Admission
from actcd.services.interceptors.request_duration import RequestDurations
from actcd.services.server import ApiLimits, EtcdServer, Queries, Reads, WatchStreams, Writes
from actcd.services.snapshot_exports import SnapshotExports
from actcd.services.tokens.passwords import Passwords
from actcd.services.tokens.provider import SimpleTokenProvider, TokenProvider

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from actcd.core.mvcc.view import View
    from actcd.core.raft.messages import ConfChange
    from actcd.net.rpc import Call, Context, Stream
    from actcd.services.interceptors.slow_requests import SlowRequest
    from actcd.services.server import Export, ReadWaiter, ReplyTarget

MEMBER = MemberId(0xA1)
CLUSTER = 0xC1


class Proposed(NamedTuple):
    """A proposal: its call, its field and its bytes."""

    call: Call
    tag: bytes
    body: bytes
    as_caller: bool = True


def no_export(_view: View) -> Export:
    """Fail: tests of snapshots have their own node."""
    raise AssertionError("no test asks for it")


class FakeWatches(WatchStreams):
    """Records the events of watch streams."""

    def __init__(self) -> None:
        self.told: list[tuple[Any, ...]] = []

    def open(self, stream: Stream) -> StreamId:
        self.told.append(("open", stream))
        return StreamId(5)

    def request(self, number: StreamId, request: bytes, user: str | None = None, refusal: str = "") -> None:
        asked = () if user is None else (user, refusal)
        self.told.append(("request", number, request, *asked))

    def drained(self, number: StreamId) -> None:
        self.told.append(("drained", number))

    def close(self, number: StreamId) -> None:
        self.told.append(("closed", number))


class FakeNode(EtcdServer, Writes, Reads, Queries):
    """An EtcdServer. Reads wait in *waiting_reads* until run_reads, queries in *asked* until the test answers them."""

    leader = MEMBER
    is_behind = is_electing = False
    auth = NO_RULES
    quota_bytes = 5000

    def __init__(self, **limits: int) -> None:
        self.writes = self.reads = self.queries = self
        self.headers = ResponseHeaders(CLUSTER, MEMBER)
        self.limits = ApiLimits(**limits)
        self.store = Store.open(MemoryBackend())
        self.store.flush()
        self.view = self.store.view()
        self.status = MemberStatus(SERVER_VERSION)
        self.status.term = Term(3)
        self.member_id = MEMBER
        self.status.commit_index = 9
        self.status.cluster_version = "3.6.0"
        self.status.storage_version = "3.6.0"
        self.is_roomy = True
        self.costs: list[int] = []
        self.proposed: list[Proposed] = []
        self.waiting_reads: list[tuple[ReadWaiter, Callable[[View], None]]] = []
        self.jobs: list[tuple[Any, Callable[[], bytes]]] = []
        self.asked: list[tuple[Any, ...]] = []
        self.deadlines: list[tuple[float, Callable[[], None]]] = []
        self.watches = FakeWatches()
        self.admission = Admission(self, lambda: 0.0, structlog.get_logger())
        self.exports = SnapshotExports(no_export, lambda job, then: then(job()), lambda: 0.0, structlog.get_logger())
        self.identity: AuthInfo | EtcdError | None = ANONYMOUS
        """The identity of the caller; None while it is unknown (see tell_identity)."""
        self.unidentified: list[tuple[Callable[[AuthInfo], None], Callable[[EtcdError], None]]] = []
        self.refusals: list[EtcdError] = []
        self.passwords = Passwords(4, 1, bytes, structlog.get_logger())
        self.flight = InFlight((), 0, 0.0, ())
        self.slow: list[SlowRequest] = []
        self.times = RequestDurations(lambda: 0.0, lambda *_anything: None)
        self.tokens: TokenProvider = SimpleTokenProvider(SimpleTokens(300), Random(1))
        self.hashes: list[tuple[Callable[[], object], Callable[[object], None]]] = []

    def after_election(self, then: Callable[[], None]) -> None:
        self.asked.append(("after_election", then))

    def put(self, *keys: bytes, value: bytes = b"v") -> None:
        """Write these keys, one revision each, and publish the new view."""
        for key in keys:
            transaction = self.store.transaction()
            transaction.put(key, value, 0)
            transaction.end()
        self.publish()

    def publish(self) -> None:
        """Publish a view of the store's current state."""
        self.store.flush()
        self.view = self.store.view()

    def run_reads(self) -> None:
        """Complete waiting reads with the latest view."""
        reads, self.waiting_reads = self.waiting_reads, []
        for asker, then in reads:
            if not asker.done:
                then(self.view)

    def run_jobs(self) -> None:
        """Run the jobs of the workers, and the paused ones of the scheduler, to their end."""
        jobs, self.jobs = self.jobs, []
        for call, job in jobs:
            if call.done:
                continue
            try:
                call.reply(job())
            except EtcdError as error:
                call.fail(status_of(error))

    @property
    def congested(self):
        return set()

    def in_flight(self) -> InFlight:
        return self.flight

    def slow_requests(self) -> Sequence[SlowRequest]:
        return self.slow

    def header(self) -> bytes:
        return self.headers.encode(self.view.revision, self.status.term)

    def propose(self, call: Call, tag: bytes, body: bytes, *, as_caller: bool = True) -> None:
        self.proposed.append(Proposed(call, tag, body, as_caller))

    def identify(self, context: Context, then: Callable[[AuthInfo], None], refuse: Callable[[EtcdError], None]) -> None:
        if self.identity is None:
            self.unidentified.append((then, refuse))
        elif isinstance(self.identity, EtcdError):
            refuse(self.identity)
        else:
            then(self.identity)

    def note_refusal(self, context: Context, error: EtcdError, key: bytes = b"") -> None:
        self.refusals.append(error)

    def tell_identity(self, identity: AuthInfo) -> None:
        """Identify the caller of all waiting calls."""
        self.identity = identity
        waiting, self.unidentified = self.unidentified, []
        for then, _ in waiting:
            then(identity)

    def hash_password(self, call: Call, job: Callable[[], object], then: Callable[[object], None]) -> None:
        self.hashes.append((job, then))

    def run_hashes(self) -> None:
        """Run the jobs of hash_password, as a worker would."""
        hashes, self.hashes = self.hashes, []
        for job, then in hashes:
            try:
                outcome = job()
            except EtcdError as error:
                outcome = error
            then(outcome)

    def read(self, asker: ReadWaiter, then: Callable[[View], None]) -> None:
        self.waiting_reads.append((asker, then))

    def run(self, call, read, *, at_once=True) -> None:
        """Run the first step, and leave the others to run_jobs."""
        view = self.view.copy()
        steps = read(view)
        try:
            if at_once:
                next(steps)
        except StopIteration as stop:
            call.reply(stop.value)
        except EtcdError as error:
            call.fail(status_of(error))
        else:
            view.hold()
            self.jobs.append((call, partial(finish, steps)))

    def run_steps(self, client, steps, then):
        finish(steps)
        then()

    def run_in_worker(self, call: Any, job: Callable[[], bytes], size_bytes=0) -> None:
        self.jobs.append((call, job))

    def hash_question(self, revision: int, then: Callable[..., None]) -> None:
        """Return the view: no compaction has left a hash."""
        del revision
        then((self.view, None))

    @property
    def fits_bytes(self) -> int:
        return sys.maxsize if self.is_roomy else -1

    @property
    def refuses_growth(self):
        return False

    def check_deletions(self, call, request):
        return True

    def propose_growing(self, call: Call, tag: bytes, body: bytes, cost: int) -> None:
        self.costs.append(cost)
        if self.is_roomy or not cost:
            self.propose(call, tag, body)
        else:
            call.fail(status_of(NoSpace()))

    def make_lease_id(self) -> LeaseId:
        return LeaseId(77)

    def renew_lease(self, lease: LeaseId, then: Callable[[int | EtcdError], None]) -> int:
        self.asked.append(("renew", lease, then))
        return len(self.asked)

    def withdraw_renewals(self, tokens):
        self.asked.append(("withdraw", tokens))

    def lease_times(self, lease: LeaseId, then: Callable[..., None]) -> None:
        self.asked.append(("times", lease, then))

    def lease_keys(self, lease: LeaseId, then: Callable[..., None]) -> None:
        self.asked.append(("keys", lease, then))

    def leased_keys(self, then: Callable[..., None]) -> None:
        self.asked.append(("leased keys", then))

    def list_leases(self, then: Callable[[dict[LeaseId, float]], None]) -> None:
        self.asked.append(("leases", then))

    def members(self, then: Callable[[Sequence[bytes]], None]) -> None:
        self.asked.append(("members", then))

    def alarms(self, then: Callable[[Sequence[tuple[MemberId, int]]], None]) -> None:
        self.asked.append(("alarms", then))

    def wall_s(self) -> int:
        return 1_700_000_000

    def change_members(self, change: ConfChange, then: Callable[[Sequence[bytes] | EtcdError], None]) -> None:
        self.asked.append(("change", change, then))

    def promote_member(self, member: MemberId, then: Callable[[Sequence[bytes] | EtcdError], None]) -> None:
        self.asked.append(("promote", member, then))

    def move_leader(self, to: MemberId, then: Callable[[EtcdError | None], None]) -> None:
        self.asked.append(("move", to, then))

    def raft_status(self, then: Callable[[Mapping[str, object]], None]) -> None:
        self.asked.append(("raft", then))

    def profile(self, answer: ReplyTarget, job: Callable[[], bytes]) -> None:
        self.jobs.append((answer, job))

    def call_later(self, timeout_s: float, then: Callable[[], None]) -> tuple[float, Callable[[], None]]:
        deadline = (timeout_s, then)
        self.deadlines.append(deadline)
        return timeout_s, lambda: self.deadlines.remove(deadline)

    required_extensions: frozenset[str] = frozenset()

    def describe_extensions(self, then: Callable[[Any], None]) -> None:
        self.asked.append(("extensions", then))

    def gather(self, then: Callable[[Any], None]) -> None:
        self.asked.append(("gather", then))

    def defragment(self, then: Callable[[object], None]) -> None:
        self.asked.append(("defragment", then))

    def data_size(self, then: Callable[[int], None]) -> None:
        self.asked.append(("data_size", then))

    def answer(self, *values: object) -> None:
        """Answer the oldest query."""
        self.asked.pop(0)[-1](*values)

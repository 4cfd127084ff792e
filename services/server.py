"""The interface through which services use the node.

ServeActor and its parts implement it.  All methods belong to the listener's loop.  If an operation takes longer, its
result arrives later, as a call of *then*.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple, Protocol

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from actcd.core.apply.header import ResponseHeaders
    from actcd.core.auth.rules import AuthInfo, AuthRules
    from actcd.core.errors import EtcdError
    from actcd.core.membership.member_status import MemberStatus
    from actcd.core.metrics import Sample
    from actcd.core.mvcc.index.sorted_keys import SortedKeys
    from actcd.core.mvcc.upkeep.hashing import HashKv
    from actcd.core.mvcc.view import View
    from actcd.core.mvcc.watch.streams import StreamId
    from actcd.core.raft.messages import ConfChange
    from actcd.core.steps import Client, Steps
    from actcd.core.types import LeaseId, MemberId
    from actcd.net.rpc import Call, Context, Status, Stream
    from actcd.proto.rpc_pb2 import DeleteRangeRequest, TxnRequest
    from actcd.services.http.requests import InFlight
    from actcd.services.interceptors.admission import Admission
    from actcd.services.interceptors.request_duration import RequestDurations
    from actcd.services.interceptors.slow_requests import SlowRequest
    from actcd.services.snapshot_exports import SnapshotExports
    from actcd.services.tokens.passwords import Passwords
    from actcd.services.tokens.provider import TokenProvider


class ApiLimits(NamedTuple):
    """Limits for requests, from the configuration."""

    request_bytes_max: int = 1_572_864
    txn_ops_max: int = 128


class LeaseTimes(NamedTuple):
    """The times of a lease at the primary lessor, in seconds."""

    remaining_s: int | None
    """0 while an expired lease waits to be revoked, and still has its keys.  None if the lease is unknown."""
    granted_s: int


class Export(Protocol):
    """The store as a file for a client.

    It is created on the loop.  The other methods block, so call them with SnapshotExports.run_in_worker().
    """

    size_bytes: int
    """Valid after prepare()."""
    storage_version: str
    """Version of the file's layout; empty if the file does not contain it."""

    def prepare(self) -> bool:
        """Make another step to find the file's size; return whether the file can be read.  Raises OSError."""

    def read(self, size_bytes: int) -> bytes:
        """Return at most *size_bytes* of the next bytes; empty at the end.  Raises OSError."""

    def close(self) -> None:
        """Release the view.  Repeated calls have no effect."""


class WatchStreams(Protocol):
    """Forwards the watch streams of a listener to the actor with the watchers."""

    def open(self, stream: Stream) -> StreamId:
        """Register a stream; return its number for the other methods."""

    def request(self, number: StreamId, request: bytes, user: str | None = None, refusal: str = "") -> None:
        """Forward a valid WatchRequest.

        With authentication, *user* is its user.  If *refusal* is set, the request must be rejected for that reason.
        """

    def drained(self, number: StreamId) -> None:
        """Report that all messages on the stream were sent."""

    def close(self, number: StreamId) -> None:
        """Remove the stream."""


class ReplyTarget(Protocol):
    """Receives the result of a worker: a call or an HTTP page."""

    @property
    def done(self) -> bool:
        """Whether the result is no longer needed.  Can be read on any thread."""

    def reply(self, message: bytes, /) -> None:
        """Receive the result."""

    def fail(self, status: Status, /) -> None:
        """Handle the failure of the job."""


class LongCall(ReplyTarget, Protocol):
    """Receives the result of a job of the scheduler."""

    @property
    def peer(self) -> str:
        """The client's address."""


class ReadWaiter(Protocol):
    """Waits for a read: a call or an HTTP page."""

    @property
    def peer(self) -> str:
        """The client's address."""

    @property
    def done(self) -> bool:
        """Whether the read is no longer needed."""

    def fail(self, status: Status) -> None:
        """Handle the failure of the read."""


class Writes(Protocol):
    """Proposes requests, within the limits of quota, disk and memory."""

    @property
    def fits_bytes(self) -> int:
        """Encoded size up to which a request is certainly within the quota.  Larger ones need propose_growing."""

    @property
    def quota_bytes(self) -> int:
        """Size at which the store rejects writes that need space; -1 without a limit."""

    def propose_growing(self, call: Call, tag: bytes, body: bytes, cost: int) -> None:
        """Like propose(), if *cost* more bytes fit into quota and disk.

        If they may fit soon, the request waits.  Otherwise it is rejected, and raises the alarm if necessary.
        """

    @property
    def refuses_growth(self) -> bool:
        """Whether this member's disk is nearly full."""

    def check_deletions(self, call: Call, request: DeleteRangeRequest | TxnRequest) -> bool:
        """Return whether the disk has space for the tombstones of *request*.  If not, reject *call*."""

    def propose(self, call: Call, tag: bytes, body: bytes, *, as_caller: bool = True) -> None:
        """Propose a request; *call* gets the result of applying it.

        *tag* is the wire tag of the request's field in InternalRaftRequest, and *body* is the encoded request.  With
        authentication, the entry contains the caller's identity, unless *as_caller* is false: a client that logs in has
        none yet.
        """

    def make_lease_id(self) -> LeaseId:
        """Return a positive id that no lease has."""


class Reads(Protocol):
    """Reads the store."""

    view: View
    """The latest state that can be read without another actor."""
    times: RequestDurations
    """Measures the duration of reads."""
    congested: set[str]
    """The addresses of clients with many unsent responses.  `run` lets their large reads wait."""

    def read(self, asker: ReadWaiter, then: Callable[[View], None]) -> None:
        """Call *then* with a view that contains every write acknowledged before now (a linearizable read)."""

    def run(self, call: LongCall, read: Callable[[View], Steps[bytes]], *, at_once: bool = True) -> None:
        """Run the steps that *read* returns for the latest view, and reply to *call* with their result or EtcdError.

        The view is pinned if they have to pause.  They are cancelled if the call ends.  A read that follows another one
        of the same call must not start *at_once*.  *read* may be called again, to begin anew with a later view.
        """

    def run_steps(self, client: Client, steps: Steps[None], then: Callable[[], None]) -> None:
        """Run *steps* that read no view, and call *then*, unless *client* has left.  Short ones end at once."""

    def run_in_worker(self, call: ReplyTarget, job: Callable[[], bytes], size_bytes: int = ...) -> None:
        """Run *job* on another thread, and reply to *call* with its result.  It may raise an EtcdError.

        For libraries that cannot work in steps.  If the call ends before the job begins, the job is skipped.
        """


class Queries(Protocol):
    """Requests to other actors.  *then* is called with the reply."""

    def renew_lease(self, lease: LeaseId, then: Callable[[int | EtcdError], None]) -> int:
        """Renew *lease*; *then* gets its TTL in seconds, 0 if the lease does not exist.  Return a token."""

    def withdraw_renewals(self, tokens: Sequence[int]) -> None:
        """Stop forwarding the renewals with these tokens, because their client has left."""

    def lease_times(self, lease: LeaseId, then: Callable[[LeaseTimes | EtcdError], None]) -> None:
        """Call *then* with the TTL and the remaining time of *lease*."""

    def lease_keys(self, lease: LeaseId, then: Callable[[SortedKeys], None]) -> None:
        """Call *then* with a copy of the keys attached to *lease*."""

    def leased_keys(self, then: Callable[[Iterable[bytes]], None]) -> None:
        """Call *then* with all keys that are attached to any lease."""

    def list_leases(self, then: Callable[[dict[LeaseId, float]], None]) -> None:
        """Call *then* with the expiry times of all leases."""

    def members(self, then: Callable[[Sequence[bytes]], None]) -> None:
        """Call *then* with the members, sorted by id, each encoded as MemberListResponse.members, including the tag."""

    def change_members(self, change: ConfChange, then: Callable[[Sequence[bytes] | EtcdError], None]) -> None:
        """Apply *change*; *then* gets the members after it, as from `members`, or the error."""

    def promote_member(self, member: MemberId, then: Callable[[Sequence[bytes] | EtcdError], None]) -> None:
        """Promote a learner to a voter.  Only the leader decides on a promotion."""

    def move_leader(self, to: MemberId, then: Callable[[EtcdError | None], None]) -> None:
        """Transfer the leadership to *to*.  *then* gets None once it is the leader."""

    def alarms(self, then: Callable[[Sequence[tuple[MemberId, int]]], None]) -> None:
        """Call *then* with the active alarms as (member, type), sorted by type and member.

        While its disk is nearly full, this member's own NOSPACE alarm is included, even if the cluster has none.
        """

    def data_size(self, then: Callable[[int], None]) -> None:
        """Call *then* with the size that the quota limits, in bytes."""

    def hash_question(self, revision: int, then: Callable[[tuple[View, HashKv | None]], None]) -> None:
        """Call *then* with the view in which to hash the keys at *revision*.

        If a compaction has stored the hash for that revision, *then* gets it, too.
        """

    def defragment(self, then: Callable[[object], None]) -> None:
        """Return unused space to the file system, while requests continue."""

    def raft_status(self, then: Callable[[Mapping[str, object]], None]) -> None:
        """Call *then* with the state of raft, in the form in which a page shows it."""

    @property
    def required_extensions(self) -> frozenset[str]:
        """The names of the extensions without which the member is not ready."""

    def describe_extensions(self, then: Callable[[Sequence[Mapping[str, object]]], None]) -> None:
        """Call *then* with the states of the extensions, in the form in which a page shows them."""

    def gather(self, then: Callable[[Sequence[Sample]], None]) -> None:
        """Call *then* with the current metrics of all actors."""

    def profile(self, answer: ReplyTarget, job: Callable[[], bytes]) -> None:
        """Run *job* on the thread for profiles, and send its result to *answer*.  It may take minutes."""


class EtcdServer(Protocol):
    """The node, as services see it."""

    writes: Writes
    reads: Reads
    queries: Queries
    watches: WatchStreams
    """Watch streams."""
    admission: Admission
    """Rates and measurements of calls."""
    exports: SnapshotExports
    """Snapshots for clients."""
    headers: ResponseHeaders
    """Creates response headers."""
    limits: ApiLimits
    """Limits for requests."""
    member_id: MemberId
    """Id of this member."""
    status: MemberStatus
    """Versions, term and role of this member."""

    @property
    def leader(self) -> MemberId:
        """Member id of the leader; 0 if none is known."""

    @property
    def is_behind(self) -> bool:
        """Whether this member does not keep up with its cluster, and another one does."""

    @property
    def is_electing(self) -> bool:
        """Whether the leader was lost so recently that the next one is expected."""

    def after_election(self, then: Callable[[], None]) -> None:
        """Call *then* when `is_electing` ends, with or without a leader."""

    def header(self) -> bytes:
        """Return an encoded response header at the view's revision (field 1, including its tag)."""

    @property
    def auth(self) -> AuthRules:
        """The users, roles and permissions that this member has applied."""

    tokens: TokenProvider
    """Creates tokens.  To check one, call identify."""
    passwords: Passwords
    """Hashes and verifies passwords.  Call its slow methods through hash_password."""

    def identify(self, context: Context, then: Callable[[AuthInfo], None], refuse: Callable[[EtcdError], None]) -> None:
        """Identify the caller: by token, or by certificate, or as ANONYMOUS.

        *then* is usually called immediately.  It is called later if the token comes from a log entry that this member
        has not applied yet.  *refuse* gets InvalidAuthToken.  Call it only while authentication is enabled.
        """

    def note_refusal(self, context: Context, error: EtcdError, key: bytes = b"") -> None:
        """Log *error* if authentication refuses the request with it.  *key* is the request's first, if any."""

    def hash_password(self, call: Call, job: Callable[[], object], then: Callable[[object], None]) -> None:
        """Run *job* on the thread for passwords, and pass its result to *then*.

        If too many jobs wait, reject *call*.
        """

    def wall_s(self) -> int:
        """Return seconds since 1970."""

    def call_later(self, timeout_s: float, then: Callable[[], None]) -> tuple[float, Callable[[], None]]:
        """Call *then* after *timeout_s* seconds.

        Return that time, on the loop's clock, and a function that cancels the call.
        """

    def in_flight(self) -> InFlight:
        """Return the pending requests of this listener's clients."""

    def slow_requests(self) -> Sequence[SlowRequest]:
        """Return the latest slow requests of this listener, oldest first."""

"""Clusters of server processes, with proxies between the members that can cut connections.

The peer URL of each member leads through a proxy of its own.
"""

import asyncio
import threading
import time
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import grpc

from actcd.proto import rpc_pb2
from actcd.testing.proxy import Proxy
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.harness import Program, Server, actcd, initial_cluster, wait_for

HEARTBEAT_MS: Final = 50
ELECTION_MS: Final = 500
FOUND_TIMEOUT_S: Final = 90.0
"""Several processes start at once, on a machine that may be busy."""

TIMING: Final[Mapping[str, object]] = {"heartbeat-interval": HEARTBEAT_MS, "election-timeout": ELECTION_MS}
"""Half of the default: elections are fast, and a busy machine does not trigger any."""


BEHIND_ENTRIES: Final = 2100
"""More entries than a leader keeps for slow followers when snapshot-catchup-entries is small."""


@dataclass
class MemberProcess(Server):
    """A member whose peer URL leads through a proxy."""

    proxy: Proxy | None = None
    id: int = 0
    """0 before the member's first answer."""
    metadata: tuple[tuple[str, str], ...] = ()
    """The token for its status, its hash and `lengthen_log`, if authentication is on."""

    @property
    def peer_url(self) -> str:
        """URL at which the other members reach this one."""
        return super().peer_url if self.proxy is None else f"http://127.0.0.1:{self.proxy.port}"


@dataclass
class Cluster:
    """Members with one configuration. Members that are added later join as after `etcdctl member add`."""

    directory: Path
    programs: Sequence[Program] = ()
    settings: Mapping[str, object] = field(default_factory=dict)
    members: list[MemberProcess] = field(default_factory=list)
    proxied: bool = True
    """Whether proxies connect the members. Without proxies, members cannot be isolated."""

    def __post_init__(self) -> None:
        self._made = 0
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()

    def found(self, count: int) -> None:
        """Start a new cluster of *count* members at once, and wait until all are ready."""
        for number in range(count):
            self._make(self.programs[number] if self.programs else actcd())
        self._configure("new", self.members)
        for member in self.members:
            member.launch()
        for member in self.members:
            member.wait_until_ready(FOUND_TIMEOUT_S)

    def join(self, *, learner: bool = False, program: Program | None = None) -> MemberProcess:
        """Add a member through the first one, and launch it."""
        member = self.add(learner=learner, program=program)
        member.launch()
        return member

    def add(self, *, learner: bool = False, program: Program | None = None) -> MemberProcess:
        """Add a member through the first one. The caller launches it."""
        member = self._make(program or actcd())
        request = rpc_pb2.MemberAddRequest(peerURLs=[member.peer_url], isLearner=learner)

        def added() -> bool:
            # A change is rejected until every connection has been up for five seconds.
            try:
                with connect(self.members[0].endpoint) as client:
                    client.cluster.MemberAdd(request, timeout=CALL_TIMEOUT_S)
            except grpc.RpcError:
                return False
            return True

        wait_for(added, 30.0, "the member is added")
        self._configure("existing", [member])
        return member

    def _make(self, program: Program) -> MemberProcess:
        number = self._made
        self._made += 1
        member = MemberProcess(program, self.directory / f"member{number}", name=f"member{number}")
        if self.proxied:
            member.proxy = Proxy(self._loop, member.peer_port)
        self.members.append(member)
        return member

    def _configure(self, state: str, members: Sequence[MemberProcess]) -> None:
        for member in members:
            member.settings = {
                **TIMING,
                **self.settings,
                "initial-cluster": initial_cluster(self.members),
                "initial-cluster-state": state,
                "log-level": "info",
            }

    def restart(self, member: MemberProcess) -> None:
        """Restart *member*, and wait until it is ready."""
        member.launch()
        member.wait_until_ready()

    def leader(self) -> MemberProcess:
        """Wait until the running members agree on a leader, and return it."""
        found: list[MemberProcess] = []

        def agreed() -> bool:
            leaders = {self._leader_id(member) for member in self.running}
            ids = {self.member_id(member): member for member in self.running}
            found[:] = [ids[leader] for leader in leaders if leader in ids]
            return len(leaders) == 1 and len(found) == 1

        wait_for(agreed, 20.0, "one leader")
        return found[0]

    def leaders(self) -> list[MemberProcess]:
        """Return the running members that currently claim to lead: none, one or several."""
        return [member for member in self.running if self.member_id(member) == self._leader_id(member) != 0]

    def followers(self) -> list[MemberProcess]:
        """Return the running members except the leader."""
        leader = self.leader()
        return [member for member in self.running if member is not leader]

    @property
    def running(self) -> list[MemberProcess]:
        """Members whose process is running."""
        return [member for member in self.members if member.process is not None and member.process.poll() is None]

    def member_id(self, member: MemberProcess) -> int:
        """Return the id of *member*; 0 before its first answer."""
        member.id = member.id or self._status(member).header.member_id
        return member.id

    def isolate(self, member: MemberProcess) -> None:
        """Cut *member* off from the others in both directions."""
        own = f"{self.member_id(member):x}"
        for other in self.members:
            assert other.proxy is not None
            other.proxy.block([own], everybody=other is member)

    def cut(self, one: Sequence[MemberProcess], other: Sequence[MemberProcess]) -> None:
        """Cut all connections between two parts of the cluster."""
        for part, rest in ((one, other), (other, one)):
            for member in part:
                assert member.proxy is not None
                member.proxy.block([f"{self.member_id(each):x}" for each in rest])

    def silence(self, sender: MemberProcess, receivers: Sequence[MemberProcess]) -> None:
        """Hold back the messages of *sender* to *receivers*. It still receives theirs, and no connection ends."""
        assert sender.proxy is not None
        sender.proxy.hold(to_members=[f"{self.member_id(each):x}" for each in receivers])
        for receiver in receivers:
            assert receiver.proxy is not None
            receiver.proxy.hold(from_members=[f"{self.member_id(sender):x}"])

    def delay(self, delay_s: float) -> None:
        """Delay all messages between members by *delay_s*."""
        for member in self.members:
            assert member.proxy is not None
            member.proxy.delay(delay_s)

    def heal(self) -> None:
        """Restore all connections, without delays."""
        for member in self.members:
            assert member.proxy is not None
            member.proxy.block([])
            member.proxy.hold()
            member.proxy.delay(0.0)

    def wait_until_equal(self, timeout_s: float = 20.0) -> None:
        """Wait until all running members hold the same keys at the same revision."""
        wait_for(lambda: len({self._hash(member) for member in self.running}) == 1, timeout_s, "all hashes are equal")

    def mend(self) -> None:
        """Restore all connections, start the stopped members, and wait until all are ready and hold the same data."""
        if self.proxied:
            self.heal()
        stopped = [member for member in self.members if member not in self.running]
        for member in stopped:
            member.launch()
        for member in stopped:
            member.wait_until_ready()
        self.leader()
        self.wait_until_equal()

    def forget(self, members: Sequence[MemberProcess]) -> None:
        """Kill *members* for good, and leave them out of later configurations."""
        for member in members:
            member.close()
        for member in members:
            if member.proxy is not None:
                member.proxy.close()
        self.members = [member for member in self.members if member not in members]

    def revision(self) -> int:
        """Return the store's revision at the first member."""
        return self._hash(self.members[0])[2]

    def close(self) -> None:
        """Kill all members."""
        self.forget(self.members)
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    def _leader_id(self, member: MemberProcess) -> int:
        return int(self._status(member).leader)

    def _status(self, member: MemberProcess) -> rpc_pb2.StatusResponse:
        with suppress(grpc.RpcError), connect(member.endpoint) as client:
            answer: rpc_pb2.StatusResponse = client.maintenance.Status(
                rpc_pb2.StatusRequest(), timeout=2.0, metadata=member.metadata
            )
            return answer
        return rpc_pb2.StatusResponse()

    def _hash(self, member: MemberProcess) -> tuple[int, int, int]:
        with suppress(grpc.RpcError), connect(member.endpoint) as client:
            answer = client.maintenance.HashKV(rpc_pb2.HashKVRequest(), timeout=5.0, metadata=member.metadata)
            return answer.hash, answer.compact_revision, answer.header.revision
        return (0, 0, id(member))


@contextmanager
def cluster_of(count: int, directory: Path, settings: Mapping[str, object] | None = None) -> Iterator[Cluster]:
    """Start a cluster, wait until it is ready, and kill it at the end."""
    cluster = Cluster(directory, settings=settings or {})
    try:
        cluster.found(count)
        yield cluster
    finally:
        cluster.close()


class SharedCluster:
    """A cluster for several tests. It is repaired before each test, and replaced if that fails."""

    def __init__(
        self, directory: Path, programs: Sequence[Program], settings: Mapping[str, object] | None = None
    ) -> None:
        """Use one member for each of *programs*."""
        self._directory = directory
        self._programs = programs
        self._settings = settings or {}
        self._made: list[Cluster] = []

    def whole(self) -> Cluster:
        """Return the cluster with all members ready and equal."""
        if self._made:
            try:
                self._made[-1].mend()
            except AssertionError:
                self.close()
            else:
                return self._made[-1]
        folder = self._directory / f"cluster{len(list(self._directory.iterdir()))}"
        self._made.append(Cluster(folder, self._programs, self._settings))
        self._made[-1].found(len(self._programs))
        return self._made[-1]

    def close(self) -> None:
        """Kill all members."""
        while self._made:
            self._made.pop().close()


class Writer:
    """Puts numbered keys one after the other until it is stopped, through any member that answers."""

    def __init__(self, endpoints: Sequence[str], prefix: bytes = b"w", timeout_s: float = 1.0) -> None:
        """An attempt without an answer within *timeout_s* is repeated at the next member."""
        self.acknowledged: dict[bytes, int] = {}
        """Revision of each acknowledged key."""
        self.gap_s = 0.0
        """The longest time between two acknowledgements."""
        self.failures: list[str] = []
        self._endpoints = endpoints
        self._prefix = prefix
        self._timeout_s = timeout_s
        self._stop = threading.Event()
        # The thread is a daemon so that a test that fails before it stops its writer still ends.
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """Stop, and wait for the last answer."""
        self._stop.set()
        self._thread.join()

    def wait_for_more(self, count: int, timeout_s: float = 20.0) -> None:
        """Wait until *count* more keys are acknowledged."""
        goal = len(self.acknowledged) + count
        wait_for(lambda: len(self.acknowledged) >= goal, timeout_s, f"{count} more writes")

    def _run(self) -> None:
        last_s, number, at = time.monotonic(), 0, 0
        with ExitStack() as stack:
            clients = [stack.enter_context(connect(endpoint)) for endpoint in self._endpoints]
            while not self._stop.is_set():
                key = self._prefix + b"%08d" % number
                try:
                    # Each put has its own key, so it is safe to repeat.
                    answer = clients[at].kv.Put(rpc_pb2.PutRequest(key=key, value=key), timeout=self._timeout_s)
                except grpc.RpcError as error:
                    self.failures.append(str(error.code()))
                    at = (at + 1) % len(clients)
                    self._stop.wait(0.01)
                    continue
                self.acknowledged[key] = answer.header.revision
                self.gap_s, last_s = max(self.gap_s, time.monotonic() - last_s), time.monotonic()
                number += 1


def make_leader(cluster: Cluster, member: MemberProcess) -> None:
    """Transfer the leadership to *member*."""
    leader = cluster.leader()
    if leader is not member:
        with connect(leader.endpoint) as client:
            target = cluster.member_id(member)
            client.maintenance.MoveLeader(rpc_pb2.MoveLeaderRequest(targetID=target), timeout=CALL_TIMEOUT_S)
        wait_for(lambda: cluster.leader() is member, 20.0, "leadership has moved")


def expect_all(member: MemberProcess, acknowledged: Mapping[bytes, int]) -> None:
    """Assert that *member* holds every acknowledged key at its acknowledged revision or a later one."""
    with connect(member.endpoint) as client:
        answer = client.kv.Range(rpc_pb2.RangeRequest(key=b"\0", range_end=b"\0"), timeout=CALL_TIMEOUT_S)
    held = {kv.key: kv.mod_revision for kv in answer.kvs}
    lost = [key for key, revision in acknowledged.items() if held.get(key, 0) < revision]
    assert not lost, (member.name, len(lost), lost[:3])


def members_of(member: MemberProcess) -> list[Any]:
    """Return the members of the cluster as *member* lists them."""
    with connect(member.endpoint) as client:
        return list(client.cluster.MemberList(rpc_pb2.MemberListRequest(), timeout=CALL_TIMEOUT_S).members)


def lengthen_log(member: MemberProcess, count: int, in_flight: int = 50) -> None:
    """Have *count* entries applied that change no key. Calls that fail during an election are repeated."""
    revoke = rpc_pb2.LeaseRevokeRequest(ID=1)  # no such lease exists, which is found out only when the entry is applied
    with connect(member.endpoint) as client:
        while count > 0:
            calls = [
                client.lease.LeaseRevoke.future(revoke, timeout=CALL_TIMEOUT_S, metadata=member.metadata)
                for _ in range(in_flight)
            ]
            count -= sum(call.code() is grpc.StatusCode.NOT_FOUND for call in calls)


def put_many(member: Server, count: int, in_flight: int = 100) -> None:
    """Put *count* keys, with at most *in_flight* requests at a time."""
    puts: deque[Any] = deque()  # of futures
    with connect(member.endpoint) as client:
        for number in range(count):
            if len(puts) == in_flight:
                puts.popleft().result()
            request = rpc_pb2.PutRequest(key=b"many%08d" % number, value=b"v")
            puts.append(client.kv.Put.future(request, timeout=CALL_TIMEOUT_S))
        for put in puts:
            put.result()

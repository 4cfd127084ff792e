"""Three members, their clients, and the figures of a run.

Each member gets 10 puts (or PUTS) and 5 linearizable reads per second, without retries; a watch that requires a leader;
probes; and 4 leases each of 5 s and 10 s.  As in etcd's Go client, a lease is renewed after a third of its time, moves
to the next member only after an error, and is "given up" after its time without an answer.  It is "lost" if the cluster
has revoked it.
"""

import asyncio
import itertools
import os
import random
import shlex
import signal
import statistics
import time
from asyncio import sleep, to_thread
from collections import Counter, namedtuple
from contextlib import suppress

from actcd.proto import rpc_pb2 as pb
from actcd.proto import rpc_pb2_grpc as stubs
from tests.e2e.harness import initial_cluster
from tests.measured_faults.channel import Channel, RpcError
from tests.measured_faults.machines import Disk, Links
from tests.measured_faults.member import MachineMember, peer_tls
from tests.support.pki import Authority

PEER_SCHEME = "https" if os.environ.get("PEER_TLS") else "http"
BEFORE_S, ILL_S, AFTER_S, PATIENCE_S = 3, 12, 3, 10
Call = namedtuple("Call", "kind member began ended error")  # noqa: PYI024
now = time.monotonic


class Member(MachineMember):
    has_own_session = True

    def __init__(self, number, command, folder):
        super().__init__(number, command, folder, PEER_SCHEME)
        self.disk = None
        self.sick = (0, 0)  # calls that begin between these times count as those of a sick member
        self.events = []  # the times of its watch's responses
        self.watch_ends = []  # the times at which that watch failed
        channel = Channel(self.address, self.client_port)
        self.kv = stubs.KVStub(channel)
        self.lease = stubs.LeaseStub(channel)
        self.watch = stubs.WatchStub(channel)
        self.maintenance = stubs.MaintenanceStub(channel)

    def is_sick_at(self, time_s):
        began, ended = self.sick
        return began < time_s < ended

    async def end(self, how):
        process, self.process = self.process, None
        process.send_signal(how)
        await to_thread(process.wait)

    async def serves(self, limit_s=60):
        end = now() + limit_s
        while now() < end:
            if self.process.poll() is not None:
                raise RuntimeError("a member has ended: " + self.log_tail())
            with suppress(RpcError):
                self.id = (await self.kv.Range(pb.RangeRequest(key=b"probe"), timeout=1)).header.member_id
                return
            await sleep(0.05)
        raise TimeoutError(f"member {self.number} does not serve")

    async def probe(self, path):
        async with asyncio.timeout(PATIENCE_S):
            reader, writer = await asyncio.open_connection(self.address, self.client_port)
            try:
                writer.write(f"GET {path} HTTP/1.1\r\nHost: {self.address}\r\nConnection: close\r\n\r\n".encode())
                if (status := (await reader.read())[9:12]) != b"200":
                    raise OSError(f"status {status.decode()}")
            finally:
                writer.close()


class Cluster:
    def __init__(self, commands, act, folder):
        words = [[*shlex.split(command), *act.flags] for command in commands]
        self.members = [Member(n, words[n % len(words)], folder) for n in range(3)]
        self.leader, self.follower, self.witness = self.members
        self.links = Links()
        named = {"leader": [self.leader], "follower": [self.follower], "all": self.members, "": []}
        settings = {"initial-cluster": initial_cluster(self.members), "log-level": "info"}
        if PEER_SCHEME == "https":
            authority = Authority(folder)
            issued = authority.issue("peer", addresses=tuple(m.address for m in self.members))
            settings |= peer_tls(authority, issued)
        for member in self.members:
            member.settings = dict(settings)
        for member in named[act.disks]:
            member.disk = Disk(member.directory, act.volume)
            member.settings["data-dir"] = member.disk.path / "data"
        self.sick = named[act.sick]
        for member in self.sick:
            member.sick = (0, float("inf"))
        self.calls = []  # each Call that has ended
        self.pending = set()  # the tasks of the others
        self.serial = itertools.count()  # numbers the keys of puts
        self.acknowledged = set()  # the keys whose puts have succeeded
        self.leases = []  # (member, TTL, id, times of renewals)
        self.leaders = {}  # member ids by term
        self.lag_s = 0  # the longest delay of a call by this process
        self.figures = {}

    def pairs(self, member=None):
        return [pair for pair in itertools.permutations(self.members, 2) if member is None or member in pair]

    async def ill_disks(self, seconds=ILL_S, **settings):
        disks = [member.disk for member in self.members if member.disk]
        await asyncio.gather(*(to_thread(disk.set, **settings) for disk in disks))
        await sleep(seconds)
        await asyncio.gather(*(to_thread(disk.set) for disk in disks))

    async def ill_links(self, pairs, **settings):
        await to_thread(self.links.set, pairs, **settings)
        await sleep(ILL_S)
        await to_thread(self.links.set, pairs)

    async def restart(self, member):
        began = now()
        await member.end(signal.SIGTERM)
        stopped = now()
        member.launch()
        await member.serves()
        self.figures.setdefault("stop_and_start_s", []).append([round(stopped - began, 1), round(now() - stopped, 1)])

    async def lead(self, member):
        for _ in range(20):
            leader = (await member.maintenance.Status(pb.StatusRequest(), timeout=PATIENCE_S)).leader
            if leader == member.id:
                return
            for other in self.members:
                if other.id == leader:
                    with suppress(RpcError):
                        await other.maintenance.MoveLeader(pb.MoveLeaderRequest(targetID=member.id), timeout=3)
            await sleep(0.1)
        raise RuntimeError("the leader does not move")

    async def fill(self, count):
        """Put values of 4,000 bytes, in another order than that of their keys."""
        numbers = random.Random(1).sample(range(count), count)
        for at in range(0, count, 50):
            puts = [pb.PutRequest(key=b"fill/%06d" % n, value=os.urandom(4000)) for n in numbers[at : at + 50]]
            await self.leader.kv.Txn(pb.TxnRequest(success=[pb.RequestOp(request_put=put) for put in puts]), timeout=30)

    async def busy(self, member, pause_s):
        end = now() + ILL_S
        while now() < end:
            await sleep(random.uniform(0, 2 * pause_s))
            with suppress(RpcError):
                await member.kv.Put(pb.PutRequest(key=b"busy"))
                self.figures["busy_puts"] = self.figures.get("busy_puts", 0) + 1

    async def list_all(self, member):
        began, key = now(), b"fill/"
        while key and now() < began + 15:
            with suppress(RpcError):
                page = await member.kv.Range(pb.RangeRequest(key=key, range_end=b"fill0", limit=500), timeout=10)
                key = page.more and page.kvs[-1].key + b"\0"
        self.figures["list_s"] = "not in time" if key else now() - began

    async def timed(self, kind, member, ask):
        began, error = now(), None
        try:
            await ask(member)
        except RpcError as failure:
            error = str(failure)[:90]
        except OSError as failure:
            error = str(failure)[:30] or "no answer"
        self.calls.append(Call(kind, member, began, now(), error))

    async def steadily(self, kind, member, every_s, ask):
        while True:
            due = now() + every_s * random.uniform(0.5, 1.5)
            await sleep(due - now())
            self.lag_s = max(self.lag_s, now() - due)
            task = asyncio.create_task(self.timed(kind, member, ask))
            self.pending.add(task)
            task.add_done_callback(self.pending.discard)

    async def put(self, member):
        key = b"steady/%d" % next(self.serial)
        await member.kv.Put(pb.PutRequest(key=key, value=bytes(200)), timeout=PATIENCE_S)
        self.acknowledged.add(key)

    async def status(self, member):
        if (found := await member.maintenance.Status(pb.StatusRequest(), timeout=1)).leader == member.id:
            self.leaders[found.raftTerm] = found.leader

    async def watch(self, member):
        create = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"steady/", range_end=b"steady0"))
        while True:
            with suppress(RpcError):
                stream = await member.watch.Watch()
                await stream.write(create)
                while await stream.read():
                    member.events.append(now())
            member.watch_ends.append(now())
            await sleep(0.5)

    async def hold(self, home, ttl, share):
        lease = (await self.leader.lease.LeaseGrant(pb.LeaseGrantRequest(TTL=ttl), timeout=PATIENCE_S)).ID
        renewals = [now()]
        self.leases.append((home, ttl, lease, renewals))
        await sleep(share * ttl / 3)
        for turn in itertools.count(home.number):
            with suppress(RpcError):
                stream = await self.members[turn % 3].lease.LeaseKeepAlive()
                while True:
                    await stream.write(pb.LeaseKeepAliveRequest(ID=lease))
                    if (await stream.read()).TTL <= 0:
                        return
                    renewals.append(now())
                    with suppress(TimeoutError):
                        await asyncio.wait_for(stream.read(), ttl / 3)  # only an error comes unasked
            await sleep(0.5)

    async def abandon(self, member):
        """Take a lease of 3 s and never renew it, like the holder of a lock that has died."""
        lease, began = (await member.lease.LeaseGrant(pb.LeaseGrantRequest(TTL=3))).ID, now()
        await member.kv.Put(pb.PutRequest(key=b"lock", lease=lease))
        self.figures["dead_3s_lease_lasted_s"] = "to the end"
        while True:
            await sleep(0.25)
            with suppress(RpcError):
                if not (await member.kv.Range(pb.RangeRequest(key=b"lock", serializable=True))).kvs:
                    self.figures["dead_3s_lease_lasted_s"] = now() - began
                    return

    async def play(self, act):
        for member in self.members:
            member.launch()
        for member in self.members:
            await member.serves()
        await self.lead(self.leader)
        await self.leader.kv.Put(pb.PutRequest(key=b"probe", value=b"1"), timeout=PATIENCE_S)
        if act.prepare:
            await act.prepare(self)
            await self.lead(self.leader)
        if not act.steady:
            await sleep(5)  # until the cluster has its version
            return await act(self)
        asks = {
            "put": (1 / float(os.environ.get("PUTS", "10")), self.put),
            "read": (0.2, lambda m: m.kv.Range(pb.RangeRequest(key=b"probe"), timeout=PATIENCE_S)),
            "serializable": (
                0.5,
                lambda m: m.kv.Range(pb.RangeRequest(key=b"probe", serializable=True), timeout=PATIENCE_S),
            ),
            "livez": (0.5, lambda m: m.probe("/livez")),
            "readyz": (2, lambda m: m.probe("/readyz")),
            "status": (0.5, self.status),
        }
        askers = [asyncio.create_task(self.steadily(kind, m, *how)) for m in self.members for kind, how in asks.items()]
        self.streams = [asyncio.create_task(self.watch(m)) for m in self.members]
        self.streams += [
            asyncio.create_task(self.hold(m, ttl, n / 4)) for m in self.members for ttl in (5, 10) for n in range(4)
        ]
        await sleep(BEFORE_S - 1)
        self.streams.append(asyncio.create_task(self.abandon(self.witness)))
        await sleep(1 + random.random() / 2)
        began = now()
        await act(self)
        healed = now()
        await sleep(AFTER_S)
        ended = now()
        for task in askers:
            task.cancel()
        await asyncio.gather(*self.pending)
        await self.sum_up(began, healed, ended)
        return None

    async def sum_up(self, began, healed, ended):
        def longest_gap(times, start=began):
            return max(
                b - a for a, b in itertools.pairwise([start, *sorted(t for t in times if start < t < ended), ended])
            )

        def median_ms(calls, start, end):
            took = [call.ended - call.began for call in calls if start <= call.began < end and not call.error]
            return round(1000 * statistics.median(took), 1) if took else None

        witness, figures = self.witness, self.figures
        await witness.serves()
        alive = {
            lease.ID for lease in (await witness.lease.LeaseLeases(pb.LeaseLeasesRequest(), timeout=PATIENCE_S)).leases
        }
        for group, is_sick in (("healthy", False), ("sick", True)):
            calls = [call for call in self.calls if call.member.is_sick_at(call.began) is is_sick]
            if not calls:
                continue
            members = [member for member in self.members if (member in self.sick) is is_sick]
            figures[f"{group}.write_gap_s"] = longest_gap(
                call.ended for call in calls if call.kind == "put" and not call.error
            )
            for kind in ("put", "read", "serializable", "livez", "readyz"):
                own = [call for call in calls if call.kind == kind]
                since = [call for call in own if call.ended >= began]
                found = figures[f"{group}.{kind}"] = {
                    "sent": len(since),
                    "failed": sum(bool(call.error) for call in since),
                }
                found["longest_s"] = round(max((call.ended - call.began for call in since), default=0), 2)
                if kind in ("put", "read"):
                    found["hung_5s"] = sum(call.ended - call.began > 5 for call in since)
                    found["median_ms_before"] = median_ms(own, 0, began)
                    found["median_ms_during"] = median_ms(own, began, healed)
            errors = Counter(
                f"{x.kind} {x.error}" for x in calls if x.error and x.kind in ("put", "read") and x.ended >= began
            )
            figures[f"{group}.errors"] = dict(errors.most_common(5))
            if members:
                figures[f"{group}.watch_silent_s"] = max(longest_gap(m.events + m.watch_ends) for m in members)
                for ttl in (5, 10):
                    own = [
                        (lease, times)
                        for home, length, lease, times in self.leases
                        if home in members and length == ttl
                    ]
                    lost = sum(lease not in alive for lease, _ in own)
                    given_up = sum(longest_gap(times, times[0]) > ttl for _, times in own)
                    figures[f"{group}.leases_{ttl}s"] = {"held": len(own), "lost": lost, "given_up": given_up}
        stored = (await witness.kv.Range(pb.RangeRequest(key=b"steady/", range_end=b"steady0"), timeout=PATIENCE_S)).kvs
        failed = Counter(
            call.member for call in self.calls if call.kind == "put" and call.error and call.ended >= began
        )
        figures["failed_puts_by_member"] = [failed[member] for member in self.members]
        figures["leader_changes"] = len(self.leaders) - 1  # terms with a leader, even the same one
        figures["new_terms"] = max(self.leaders) - min(self.leaders)
        figures["acknowledged_but_missing"] = len(self.acknowledged - {kv.key for kv in stored})
        figures["applied_twice"] = sum(kv.version > 1 for kv in stored)
        figures["crashed"] = sum(m.process is not None and m.process.poll() is not None for m in self.members)
        figures["clients_own_lag_s"] = self.lag_s  # above 0.1 the machine is too busy for the times to count

"""Illnesses from public reports about etcd.  Each gets the Cluster, whose clients are already running."""

import asyncio
import os
import random
import shlex
import signal
from asyncio import sleep, to_thread
from collections import Counter
from contextlib import suppress
from pathlib import Path

from actcd.proto import rpc_pb2 as pb
from tests.measured_faults.channel import RpcError
from tests.measured_faults.cluster import ILL_S, PATIENCE_S, now
from tests.measured_faults.machines import evict, run

SCENARIOS = {}


def scenario(sick="leader", disks="", volume=False, flags=(), prepare=None, steady=True):
    """*sick*, *disks*: "leader", "follower", "all" or "".  *volume*: ext4 on a device that falls ill."""

    def register(act):
        vars(act).update(sick=sick, disks=disks, volume=volume, flags=flags, prepare=prepare, steady=steady)
        SCENARIOS[act.__name__.replace("_", "-")] = act
        return act

    return register


# -- disks -------------------------------------------------------------------------------------------------------------


@scenario(sick="")
async def healthy(c):
    """Nothing happens: the control."""
    await sleep(ILL_S)


@scenario(sick="", disks="all")
async def all_sync_10ms(c):
    """Every sync takes 10 ms, as on common cloud volumes."""
    await c.ill_disks(sync_s=0.01)


@scenario(disks="leader")
async def leader_sync_50ms_busy(c):
    """The leader's syncs take 50 ms, and one more client puts with pauses of 5 ms at a follower."""
    await asyncio.gather(c.ill_disks(sync_s=0.05), c.busy(c.follower, 0.005))


@scenario(disks="all")
async def all_sync_10ms_busy(c):
    """Every sync takes 10 ms, and 30 more clients put at the followers.  Nobody is ill: "sick" is the leader."""
    await asyncio.gather(c.ill_disks(sync_s=0.01), *(c.busy(c.members[1 + n % 2], 0.02) for n in range(30)))


@scenario(sick="", disks="all")
async def all_sync_1200ms(c):
    """Shared storage is overloaded: every sync takes 1.2 s."""
    await c.ill_disks(sync_s=1.2)


@scenario(sick="", disks="all")
async def all_sync_hiccups(c):
    """Shared storage stands still for 1.5 s, three times."""
    for _ in range(3):
        await c.ill_disks(1.5, hangs=["sync"])
        await sleep(3)


@scenario(disks="leader")
async def leader_sync_500ms(c):
    """The leader's syncs take 500 ms."""
    await c.ill_disks(sync_s=0.5)


@scenario(sick="follower", disks="follower")
async def follower_sync_500ms(c):
    """A follower's syncs take 500 ms."""
    await c.ill_disks(sync_s=0.5)


@scenario(disks="leader")
async def leader_sync_hangs(c):
    """The leader's syncs do not return."""
    await c.ill_disks(hangs=["sync"])


@scenario(sick="follower", disks="follower")
async def follower_sync_hangs(c):
    """A follower's syncs do not return."""
    await c.ill_disks(hangs=["sync"])


@scenario(sick="", disks="follower")
async def follower_sync_hiccup(c):
    """A follower's syncs hang for 3 s.  Its clients count like all others."""
    await c.ill_disks(3, hangs=["sync"])
    await sleep(1)


@scenario(disks="leader", volume=True)
async def leader_volume_hangs(c):
    """The device below the leader's ext4 answers nothing."""
    await c.ill_disks(hangs=["sync", "read", "write"])


@scenario(disks="leader", volume=True)
async def leader_volume_throttled(c):
    """The leader's volume has used up its credits: 100 operations a second."""
    await c.ill_disks(iops=100)


@scenario(disks="leader", volume=True)
async def leader_volume_frozen(c):
    """fsfreeze, as before a snapshot of the leader's machine: write() blocks."""
    path = shlex.quote(str(c.leader.disk.path))
    await to_thread(run, "sh", "-c", f"fsfreeze -f {path}; sleep {ILL_S}; fsfreeze -u {path}")


async def fill_60_mb(c):
    await c.fill(15_000)


@scenario(disks="leader", volume=True, prepare=fill_60_mb)
async def leader_cold_cache(c):
    """The leader's 60 MB leave the page cache; its volume has 100 (or IOPS) IOPS; a client lists all keys."""
    await to_thread(evict, c.leader.process.pid, c.leader.data_dir)
    await asyncio.gather(c.ill_disks(iops=int(os.environ.get("IOPS", "100"))), c.list_all(c.leader))
    c.figures["read_mb"] = c.leader.disk.counts()["read_bytes"] / 1e6


@scenario(sick="follower", disks="follower", volume=True, prepare=fill_60_mb)
async def follower_rebooted(c):
    """A follower starts with a cold cache on such a volume.  As soon as it serves, a client lists all keys there."""
    await c.follower.end(signal.SIGKILL)
    await to_thread(evict, None, c.follower.data_dir)
    c.follower.disk.set(iops=100)
    began = now()
    c.follower.launch()
    await c.follower.serves()
    c.figures["start_s"], c.follower.sick = now() - began, (now(), float("inf"))
    await c.list_all(c.follower)
    c.calls = [call for call in c.calls if call.member is not c.follower or call.began > c.follower.sick[0]]
    c.follower.disk.set()


@scenario(sick="follower", disks="follower", steady=False)
async def follower_hangs_in_bulk(c):
    """No steady clients: the memory of a follower whose syncs hang while 200 MB are put; its Status; its way back."""

    def memory_mb():
        return [
            int(Path(f"/proc/{m.process.pid}/status").read_text().split("RssAnon:")[1].split()[0]) >> 10
            for m in c.members
        ]

    c.figures["memory_mb_before"] = memory_mb()
    c.follower.disk.set(hangs=["sync"])
    for number in range(1000):
        await c.leader.kv.Put(pb.PutRequest(key=b"bulk/%d" % number, value=bytes(200_000)), timeout=PATIENCE_S)
    c.figures["memory_mb_after"], c.figures["errors_in_status"] = memory_mb(), "no answer"
    with suppress(RpcError):
        c.figures["errors_in_status"] = list(
            (await c.follower.maintenance.Status(pb.StatusRequest(), timeout=2)).errors
        )
    c.follower.disk.set()
    began = now()
    await c.follower.serves()
    c.figures["caught_up_s"] = now() - began


@scenario(sick="", disks="leader", volume=True, steady=False)
async def wear(c):
    """No steady clients: what reaches the leader's device when idle and per put of 500 bytes."""
    for rate in (0, 10, 100):
        await to_thread(run, "sync", "-f", c.leader.disk.path)
        before, spent, began = Counter(c.leader.disk.counts()), [m.processor_s() for m in c.members], now()
        for number in range(rate * 8):
            await sleep(began + number / rate - now())
            await c.leader.kv.Put(pb.PutRequest(key=b"wear/%d" % (number % 50), value=os.urandom(500)))
        await sleep(began + 8.2 - now())
        shares = [
            round(100 * (m.processor_s() - s) / (now() - began), 2) for m, s in zip(c.members, spent, strict=False)
        ]
        await to_thread(run, "sync", "-f", c.leader.disk.path)
        grown = Counter(c.leader.disk.counts()) - before
        each = {name: round(grown[name] / (8 * rate or 8), 1) for name in ("write_bytes", "write", "sync")}
        c.figures[f"per_put_at_{rate}_a_second" if rate else "idle_per_second"] = {**each, "processor_percent": shares}


# -- processors and processes ------------------------------------------------------------------------------------------


@scenario()
async def leader_throttled(c):
    """The leader runs for 20 ms of every 200."""
    end = now() + ILL_S
    while now() < end:
        await c.pause([c.leader], 0.18)
        await sleep(0.02)


@scenario()
async def leader_paused(c):
    """The leader's machine is paused."""
    await c.pause([c.leader], ILL_S)


@scenario(sick="")
async def all_paused(c):
    """All members are paused for 6 s, as on one host; their clients are not."""
    await c.pause(c.members, 6)
    await sleep(3)


@scenario()
async def leader_killed(c):
    """Kill -9: the kernel closes the leader's connections."""
    await c.leader.end(signal.SIGKILL)
    await sleep(6)


@scenario(steady=False)
async def many_leases(c):
    """No steady clients: 10,000 (or LEASES) leases of 10 s are renewed at a follower while the leader is paused."""
    count, stream, granted = int(os.environ.get("LEASES", "10000")), await c.follower.lease.LeaseKeepAlive(), []

    async def renew():
        while True:
            began = now()
            for lease in list(granted):
                await stream.write(pb.LeaseKeepAliveRequest(ID=lease))
            await sleep(began + 10 / 3 - now())

    renewing = asyncio.create_task(renew())
    while len(granted) < count:
        grants = (c.leader.lease.LeaseGrant(pb.LeaseGrantRequest(TTL=10)) for _ in range(100))
        granted += [each.ID for each in await asyncio.gather(*grants)]
    await sleep(5)
    await c.pause([c.leader], 5)
    await sleep(25)  # a new leader spreads the ends of so many leases
    alive = await c.members[2].lease.LeaseLeases(pb.LeaseLeasesRequest())
    renewing.cancel()
    c.figures["leases_lost"] = len(granted) - len(alive.leases)


@scenario()
async def leader_restarted(c):
    """SIGTERM and a new start, with 2 ms between members."""
    c.links.set(c.pairs(), delay_s=0.001)
    await c.restart(c.leader)


@scenario(sick="", disks="all")
async def rolling_restart(c):
    """Each member in turn, the leader first; syncs take 5 ms.  A member counts as sick until it serves again."""
    for member in c.members:
        member.disk.set(sync_s=0.005)
    for member in c.members:
        began = now()
        await c.restart(member)
        member.sick = (began - 0.1, now())
        await sleep(0.5)


@scenario(sick="", disks="all")
async def leader_moved(c):
    """move-leader, ten times; syncs take 10 ms."""
    for member in c.members:
        member.disk.set(sync_s=0.01)
    for turn in range(1, 11):
        await c.lead(c.members[turn % 3])
        await sleep(random.uniform(0.7, 0.9))


# -- links -------------------------------------------------------------------------------------------------------------


@scenario(sick="")
async def all_50ms_apart(c):
    """A round trip between members takes 50 ms."""
    await c.ill_links(c.pairs(), delay_s=0.025)


@scenario(sick="")
async def ended_leases(c):
    """Members are 30 ms apart, and 230 (or ENDED) clients of a follower each renew a lease that has ended."""

    async def renew(lease):
        with suppress(RpcError):
            stream = await c.follower.lease.LeaseKeepAlive()
            await stream.write(pb.LeaseKeepAliveRequest(ID=lease))
            await stream.read()

    async def come_back():
        await sleep(1)
        began = now()
        await asyncio.gather(*(renew(1 + n) for n in range(int(os.environ.get("ENDED", "230")))))
        c.figures["answered_s"] = now() - began

    await asyncio.gather(c.ill_links(c.pairs(), delay_s=0.015), come_back(), *(c.busy(m, 0.005) for m in c.members))


@scenario()
async def leader_50ms_away(c):
    """Two members are close to each other, and the leader is 50 ms from both."""
    await c.ill_links(c.pairs(c.leader), delay_s=0.025)


@scenario()
async def leader_cut_off(c):
    """No packets between the leader and the others.  To them it looks like a loss of power."""
    await c.ill_links(c.pairs(c.leader), loss=1)


@scenario()
async def leader_deaf(c):
    """One way: the leader's packets arrive, those to it do not."""
    await c.ill_links([(other, c.leader) for other in c.members[1:]], loss=1)


@scenario(sick="follower")
async def partial_partition(c):
    """The leader and one follower do not reach each other; the third member reaches both."""
    await c.ill_links([(c.leader, c.follower), (c.follower, c.leader)], loss=1)


@scenario()
async def leader_loses_packets(c):
    """A tenth of the packets from and to the leader are lost."""
    await c.ill_links(c.pairs(c.leader), loss=0.1, delay_s=0.0005)


async def miss_8_mb(c):
    await c.follower.end(signal.SIGKILL)
    await c.fill(250 * int(os.environ.get("MISSED_MB", "8")))


@scenario(sick="follower", prepare=miss_8_mb)
async def thin_link_catch_up(c):
    """A follower has missed 8 MB (or MISSED_MB), and returns behind 10 Mbit/s and 50 ms."""
    c.links.set(c.pairs(c.follower), delay_s=0.025, bytes_per_s=1.25e6)
    c.follower.launch()
    began, c.figures["caught_up_s"] = now(), "not in time"
    with suppress(TimeoutError):
        await c.follower.serves(float(os.environ.get("CATCH_UP_S", "25")))
        c.figures["caught_up_s"] = now() - began
    c.figures["sent_mb"] = c.links.counts().get(f"{c.leader.address} {c.follower.address}", 0) / 1e6
    c.links.set(c.pairs(c.follower))


async def miss_the_log(c):
    await miss_8_mb(c)
    for _ in range(8):
        await asyncio.gather(*(c.leader.kv.Put(pb.PutRequest(key=b"small")) for _ in range(50)))


@scenario(sick="follower", prepare=miss_the_log, flags=["--snapshot-count=100", "--snapshot-catchup-entries=100"])
async def thin_link_snapshot(c):
    """The same with a log of 100 entries, so that it takes a snapshot, during which the log moves on."""
    await thin_link_catch_up(c)

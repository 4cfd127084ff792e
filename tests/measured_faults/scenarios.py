"""The faults of table.py, from public reports about etcd.  Each gets the Cluster, whose clients are already running."""

import asyncio
import os
import random
import shlex
import signal
from asyncio import sleep, to_thread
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


@scenario(disks="all")
async def all_sync_10ms_busy(c):
    """Every sync takes 10 ms, and 30 more clients put at the followers.  Nobody is ill: "sick" is the leader."""
    await asyncio.gather(c.ill_disks(sync_s=0.01), *(c.busy(c.members[1 + n % 2], 0.02) for n in range(30)))


@scenario(sick="", disks="all")
async def all_sync_hiccups(c):
    """Shared storage stands still for 1.5 s, three times."""
    for _ in range(3):
        await c.ill_disks(1.5, hangs=["sync"])
        await sleep(3)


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
    c.figures["memory_mb_after"] = memory_mb()
    c.figures["errors_in_status"] = "no answer"
    with suppress(RpcError):
        c.figures["errors_in_status"] = list(
            (await c.follower.maintenance.Status(pb.StatusRequest(), timeout=2)).errors
        )
    c.follower.disk.set()
    began = now()
    await c.follower.serves()
    c.figures["caught_up_s"] = now() - began


# -- processes ---------------------------------------------------------------------------------------------------------


@scenario()
async def leader_paused(c):
    """The leader's machine is paused."""
    c.leader.process.send_signal(signal.SIGSTOP)
    await sleep(ILL_S)
    c.leader.process.send_signal(signal.SIGCONT)


@scenario()
async def leader_killed(c):
    """Kill -9: the kernel closes the leader's connections."""
    await c.leader.end(signal.SIGKILL)
    await sleep(6)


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
async def leader_cut_off(c):
    """No packets between the leader and the others.  To them it looks like a loss of power."""
    await c.ill_links(c.pairs(c.leader), loss=1)


@scenario(sick="follower")
async def partial_partition(c):
    """The leader and one follower do not reach each other; the third member reaches both."""
    await c.ill_links([(c.leader, c.follower), (c.follower, c.leader)], loss=1)


@scenario()
async def leader_loses_packets(c):
    """A tenth of the packets from and to the leader are lost."""
    await c.ill_links(c.pairs(c.leader), loss=0.1, delay_s=0.0005)


async def miss_the_log(c):
    await c.follower.end(signal.SIGKILL)
    await c.fill(250 * int(os.environ.get("MISSED_MB", "8")))
    for _ in range(8):
        await asyncio.gather(*(c.leader.kv.Put(pb.PutRequest(key=b"small")) for _ in range(50)))


@scenario(sick="follower", prepare=miss_the_log, flags=["--snapshot-count=100", "--snapshot-catchup-entries=100"])
async def thin_link_snapshot(c):
    """A follower has missed 8 MB (or MISSED_MB), and needs a snapshot over 10 Mbit/s and 50 ms.  The log moves on."""
    c.links.set(c.pairs(c.follower), delay_s=0.025, bytes_per_s=1.25e6)
    c.follower.launch()
    began = now()
    c.figures["caught_up_s"] = "not in time"
    with suppress(TimeoutError):
        await c.follower.serves(float(os.environ.get("CATCH_UP_S", "25")))
        c.figures["caught_up_s"] = now() - began
    c.figures["sent_mb"] = c.links.counts().get(f"{c.leader.address} {c.follower.address}", 0) / 1e6
    c.links.set(c.pairs(c.follower))

"""Runs a load beside two light clients, with etcd's Go client or with grpcio. The result counts their outcomes."""

import asyncio
import json
import subprocess
from base64 import b64encode
from collections import Counter
from contextlib import AsyncExitStack
from functools import cache

import grpc

from actcd.proto import lock_pb2, lock_pb2_grpc, rpc_pb2_grpc
from actcd.proto import rpc_pb2 as pb
from tests.e2e.harness import ROOT

PATIENCE_S = 120
OPTIONS = [
    ("grpc.max_receive_message_length", -1),
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.enable_http_proxy", 0),
    ("grpc.enable_retries", 0),
]


@cache
def go_program():
    program = ROOT / "build" / "neighbours"
    subprocess.run(["go", "-C", ROOT / "tests" / "interop", "build", "-o", program, "./neighbours"], check=True)
    return program


def with_go(endpoints, load):
    job = load._asdict() | {
        "endpoints": endpoints,
        "method": f"/etcdserverpb.{load.method}",
        "request": b64encode(load.request.SerializeToString()).decode(),
        "parallel": load.parallel or load.count,
        "password": load.user and "secret",
    }
    return json.loads(subprocess.check_output([go_program()], input=json.dumps(job).encode(), timeout=600))


def with_grpcio(endpoints, load):
    return asyncio.run(Neighbours(load).run(*endpoints))


class Neighbours:
    def __init__(self, load):
        self.load, self.request = load, load.request.SerializeToString()
        self.counts, self.kept, self.is_over = Counter(), [], False
        self.how = {"timeout": PATIENCE_S}

    async def run(self, endpoint):
        async with (
            grpc.aio.insecure_channel(endpoint, OPTIONS) as same,
            grpc.aio.insecure_channel(endpoint, OPTIONS) as own,
        ):
            if self.load.user:
                login = pb.AuthenticateRequest(name=self.load.user, password="secret")
                self.how["metadata"] = [("token", (await rpc_pb2_grpc.AuthStub(own).Authenticate(login)).token)]
            lights = [await self.light(same, "same connection"), await self.light(own, "own connection")]
            numbers = iter(range(self.load.count))
            await asyncio.gather(*[self.heavy(same, numbers) for _ in range(self.load.parallel or self.load.count)])
            self.is_over = True
            await asyncio.gather(*lights)
        return self.counts

    async def note(self, who, work):
        try:
            await work
            self.counts[f"{who}: ok"] += 1
        except (grpc.RpcError, AssertionError, asyncio.InvalidStateError) as error:
            self.counts[f"{who}: {error.details() if isinstance(error, grpc.RpcError) else error}"] += 1

    async def heavy(self, channel, numbers):
        path = f"/etcdserverpb.{self.load.method}"
        for _ in numbers:
            if self.load.kind == "unary":
                await self.note("heavy", channel.unary_unary(path, response_deserializer=len)(self.request, **self.how))
                continue
            stream = channel.stream_stream(path)(**self.how)
            await self.note("heavy", ask(stream, self.request))
            if self.load.kind == "stream":
                stream.cancel()
            else:
                self.kept.append(stream)

    async def light(self, channel, name):
        """Take a lock, and return the future of further puts, reads, events and renewals."""
        key, how, kv, leases = name.encode(), self.how, rpc_pb2_grpc.KVStub(channel), rpc_pb2_grpc.LeaseStub(channel)
        lease = (await leases.LeaseGrant(pb.LeaseGrantRequest(TTL=20), **how)).ID
        lock = await lock_pb2_grpc.LockStub(channel).Lock(lock_pb2.LockRequest(name=key, lease=lease), **how)
        events, renewals = rpc_pb2_grpc.WatchStub(channel).Watch(**how), leases.LeaseKeepAlive(**how)
        await ask(events, pb.WatchRequest(create_request={"key": key}))

        async def use():
            await kv.Put(pb.PutRequest(key=key), **how)
            assert (await events.read()).events, "no event"
            assert (await kv.Range(pb.RangeRequest(key=lock.key), **how)).count, "the lock is lost"

        async def repeat(work):
            while not self.is_over:
                await asyncio.sleep(0.02)
                await self.note(name, work())

        return asyncio.gather(repeat(use), repeat(lambda: ask(renewals, pb.LeaseKeepAliveRequest(ID=lease))))


async def ask(stream, request):
    await stream.write(request)
    return await stream.read()


async def lists_during_light_reads(endpoint, load, connections_count):
    """Send bursts of lists with light reads among them. Return how many lists have ended during each of those."""
    async with AsyncExitStack() as stack:
        channels = [grpc.aio.insecure_channel(endpoint, OPTIONS) for _ in range(connections_count + 1)]
        for channel in channels:
            await (await stack.enter_async_context(channel)).channel_ready()
        light, *heavy = map(rpc_pb2_grpc.KVStub, channels)
        lists, waits = [], []

        async def read(**keys):
            before = sum(each.done() for each in lists)
            await light.Range(pb.RangeRequest(**keys), timeout=PATIENCE_S)
            waits.append(sum(each.done() for each in lists) - before)

        for _ in range(5):
            reads = []
            for number in range(load.count):
                lists.append(heavy[number % connections_count].Range(load.request, timeout=PATIENCE_S))
                if number % 20 == 19:
                    reads += map(asyncio.create_task, (read(key=b"a"), read(key=b"a", range_end=b"b")))
            await asyncio.gather(*lists, *reads)
    return waits

"""Rows that measure the Python client. The baseline is grpcio with protobuf, which sends only what is needed."""

import asyncio
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager
from functools import partial
from random import Random
from typing import Any, Final

import grpc

from actcd import AsyncClient, Client
from actcd.client import Get, Put, Queue
from actcd.client.queues.entries import State
from actcd.client.queues.layout import layout_of
from actcd.core.prefixes import prefix_end
from actcd.proto import rpc_pb2 as pb
from tests.e2e.client import CHANNEL_OPTIONS, aio_channel, stubs
from tools.bench.breadth.data import PREFIX, puts, whole
from tools.bench.breadth.endpoint import TIMEOUT_S, Endpoint
from tools.bench.breadth.lab import Lab
from tools.bench.breadth.verdicts import Figure

QUEUE_CALLS_COUNT: Final = 256
THREADS_COUNT: Final = 16
GET: Final = pb.RangeRequest(key=b"k")

type Work = Callable[[], object]


def _own_ms(work: Work, count: int = 1) -> float:
    before_s = time.process_time()
    for _ in range(count):
        work()
    return (time.process_time() - before_s) * 1000


def client_ranges(lab: Lab) -> Iterator[Figure]:
    """At a real etcd. The baseline is one Range."""
    member = lab.filled(is_etcd=True)

    def read_at_once() -> object:
        return [(kv.key, kv.value) for kv in member.read(whole()).kvs]

    async def read_in_loop() -> None:
        async with AsyncClient(member.address, timeout=TIMEOUT_S) as other:
            _ = [(item.key, item.value) async for item in other.range(prefix=PREFIX)]

    with Client(member.address, timeout=TIMEOUT_S) as client:
        client.get("k")
        loads: Mapping[str, Work] = {
            "range": lambda: [(item.key, item.value) for item in client.range(prefix=PREFIX)],
            "range with asyncio": lambda: asyncio.run(read_in_loop()),
            "descending range": lambda: [
                (item.key, item.value) for item in client.range(prefix=PREFIX, descending=True)
            ],
            "cache": lambda: client.cache(prefix=PREFIX).close(),
        }
        for name, work in loads.items():
            before_ms = member.used_ms
            yield Figure(f"a {name} of n", _own_ms(work if lab.is_ours else read_at_once))
            yield Figure(f"etcd's time for a {name} of n", member.used_ms - before_ms)


def levels(lab: Lab) -> Iterator[Figure]:
    """The time of the client and the member. The baseline is one Range of all keys, without values."""
    for is_etcd in (False, True):
        member = lab.member(is_etcd=is_etcd)
        with Client(member.address, timeout=TIMEOUT_S) as client:
            for size in (1, 10, 100, 1000):
                prefix = b"/%d/" % size
                names = [b"%x" % Random(at).getrandbits(64) for at in range(lab.n // size + 1)]
                below = [b"/%d" % at for at in range(size)] if size > 1 else [b""]
                member.write(puts([prefix + name + rest for name in names for rest in below][: lab.n], 20))
                member.settle()
                request = pb.RangeRequest(key=prefix, range_end=prefix_end(prefix), keys_only=True)
                ours: Work = partial(list, client.children(prefix, keys_only=True))
                theirs = partial(_keys, member, request)
                before_ms = member.used_ms
                used_ms = _own_ms(ours if lab.is_ours else theirs) + member.used_ms - before_ms
                yield Figure(f"n/{size} children of n keys{' at etcd' if is_etcd else ''}", used_ms)


def _keys(member: Endpoint, request: pb.RangeRequest) -> list[bytes]:
    return [kv.key for kv in member.read(request).kvs]


def client_cache(lab: Lab) -> Iterator[Figure]:
    """A cache follows live changes of a real etcd. The baseline keeps the values of a watch's events in a dict."""
    member = lab.member(is_etcd=True)

    def follow_ms(txn: pb.TxnRequest, count: int) -> float:
        last_revision = member.revision() + count
        if lab.is_ours:
            with Client(member.address, timeout=TIMEOUT_S) as client, client.cache(prefix=PREFIX) as cache:
                used_ms = _own_ms(lambda: member.repeat("KV/Txn", txn, count))
                return used_ms + _own_ms(lambda: cache.wait_for(last_revision))
        with member.watch(PREFIX) as responses, ThreadPoolExecutor(1) as pool:
            kept = pool.submit(_keep_values, responses, last_revision)
            return _own_ms(lambda: member.repeat("KV/Txn", txn, count)) + _own_ms(kept.result)

    for puts_count, share in ((1, 10), (10, 20), (100, 100)):
        txn = pb.TxnRequest(success=lab.data.puts(puts_count))
        yield Figure(f"n/{share} revisions with {puts_count} puts", follow_ms(txn, lab.n // share))


def _keep_values(responses: Iterator[pb.WatchResponse], last_revision: int) -> None:
    values, revision = {}, 0
    while revision < last_revision:
        for event in next(responses).events:
            kv = event.kv
            values[kv.key], revision = kv.value, kv.mod_revision


def client_calls(lab: Lab) -> Iterator[Figure]:
    """At a real etcd."""
    member = lab.member(is_etcd=True)
    keys = lab.data.keys(100)
    member.write(puts([b"k", b"l"], 20))
    with Client(member.address, timeout=TIMEOUT_S) as client:
        client.get("k")
        for name, (share, ours, theirs) in _pairs(client, member, keys).items():
            yield Figure(f"n/{share} {name}", _own_ms(ours if lab.is_ours else theirs, lab.n // share))
        get = (lambda _: client.get("k")) if lab.is_ours else (lambda _: member.read(GET))
        with ThreadPoolExecutor(THREADS_COUNT) as pool:
            yield Figure("n/12 gets in 16 threads", _own_ms(lambda: list(pool.map(get, range(lab.n // 12)))))
        watched = lab.data.keys(lab.n // 50)
        watching_ms = _own_ms(lambda: _watch_all(client, watched) if lab.is_ours else _create_watches(member, watched))
        yield Figure("n/50 watches, opened and closed", watching_ms)
    yield Figure("n/12 gets in one asyncio.gather", _own_ms(lambda: asyncio.run(_gather(lab, member))))


def _pairs(client: Client, member: Endpoint, keys: list[bytes]) -> Mapping[str, tuple[int, Work, Work]]:
    """Return, for each load, the number of keys per call, the client's call, and the baseline's."""
    value, large, direct = b"v" * 500, bytes(1_000_000), stubs(member.channel)

    def swap() -> object:
        compare = pb.Compare(key=b"k", target="MOD", result="GREATER")
        return direct.kv.Txn(pb.TxnRequest(compare=[compare], success=[{"request_put": {"key": b"k", "value": b"v"}}]))

    def put_with_lease() -> int:
        lease: int = direct.lease.LeaseGrant(pb.LeaseGrantRequest(TTL=60)).ID
        swap()
        return lease

    def hold(lock: AbstractContextManager[object]) -> None:
        with lock:
            pass

    def hold_directly() -> None:
        direct.lease.LeaseRevoke(pb.LeaseRevokeRequest(ID=put_with_lease()))

    def get_all() -> object:
        result = client.txn(then=[Get(key) for key in keys])
        return [result.item(at) for at in range(len(keys))]

    def get_all_directly() -> object:
        answer = direct.kv.Txn(pb.TxnRequest(success=[{"request_range": {"key": key}} for key in keys]))
        return [each.response_range.kvs[0].value for each in answer.responses]

    def connect() -> None:
        with Client(member.address) as other:
            other.get("k")

    def connect_directly() -> None:
        with grpc.insecure_channel(member.address, CHANNEL_OPTIONS) as channel:
            send: Any = channel.unary_unary("/etcdserverpb.KV/Range")
            send(GET.SerializeToString())

    return {
        "txns of 100 puts": (
            500,
            lambda: client.txn(then=[Put(key, value) for key in keys]),
            lambda: direct.kv.Txn(
                pb.TxnRequest(success=[{"request_put": {"key": key, "value": value}} for key in keys])
            ),
        ),
        "txns of 100 gets": (500, get_all, get_all_directly),
        "puts and gets of 1 MB": (
            2500,
            lambda: (client.put("m", large), client.get("m")),
            lambda: (direct.kv.Put(pb.PutRequest(key=b"m", value=large)), direct.kv.Range(pb.RangeRequest(key=b"m"))),
        ),
        "updates": (250, lambda: client.update("k", lambda _: "v"), lambda: (direct.kv.Range(GET), swap())),
        "software transactions": (
            250,
            lambda: client.transaction(lambda view: view.put("k", f"{bool(view.get('k'))} {bool(view.get('l'))}")),
            lambda: (direct.kv.Range(GET), direct.kv.Range(GET), swap()),
        ),
        "puts with a ttl": (250, lambda: client.put("t", "v", ttl=60), put_with_lease),
        "free locks": (250, lambda: hold(client.lock("/lock")), hold_directly),
        "free semaphores": (250, lambda: hold(client.semaphore("/semaphore", 3)), hold_directly),
        "new clients with a get": (250, connect, connect_directly),
    }


def _watch_all(client: Client, keys: list[bytes]) -> None:
    for watch in [client.watch(key) for key in keys]:
        watch.close()


def _create_watches(member: Endpoint, keys: list[bytes]) -> None:
    with member.exchange("Watch/Watch") as (send, responses):
        for key in keys:
            send(pb.WatchRequest(create_request={"key": key}))
            pb.WatchResponse.FromString(next(responses))


async def _gather(lab: Lab, member: Endpoint) -> None:
    if lab.is_ours:
        async with AsyncClient(member.address, timeout=TIMEOUT_S) as client:
            await asyncio.gather(*(client.get("k") for _ in range(lab.n // 12)))
    else:
        async with aio_channel(member.address) as channel:
            read = stubs(channel).kv.Range
            await asyncio.gather(*(read(GET) for _ in range(lab.n // 12)))


def _take(queue: Queue) -> None:
    with queue.take():
        pass


def _pass_through(queue: Queue) -> None:
    queue.put("v")
    _take(queue)


def queues(lab: Lab) -> Iterator[Figure]:
    """The server's time, while actcd's client uses queues with a backlog of n at either program."""
    member = lab.member()
    member.write(puts([b"plain/%d" % (10**18 + at) for at in range(lab.n)], lab.data.value_bytes))
    member.write(puts([b"ranked/00000/%016d" % at for at in range(lab.n)], lab.data.value_bytes))
    layout = layout_of("failing", has_priorities=False)
    failed = [layout.keys(b"%d" % (10**18 + at)) for at in range(lab.n // 10)]
    member.write(puts([key for each in failed for key in (each.value, each.claims[1])], lab.data.value_bytes))
    member.write([Put(each.kind, State.FAILED.value).encoded() for each in failed])
    member.settle()
    with Client(member.address, timeout=TIMEOUT_S) as client:
        plain, ranked, failing = client.queue("plain"), client.priority_queue("ranked"), client.queue("failing")
        assert failing.get(timeout=0) is None  # the first search reads the keys of all failed jobs
        loads: Mapping[str, Work] = {
            "gets": plain.get,
            "gets with priorities": ranked.get,
            "takes": lambda: _take(plain),
            "takes with priorities": lambda: _take(ranked),
            "puts with priorities": lambda: ranked.put("v"),
            "jobs beside n/10 failed ones": lambda: _pass_through(failing),
        }
        for name, work in loads.items():
            used_ms = member.cost_ms(_own_ms, work, QUEUE_CALLS_COUNT)
            yield Figure(f"{QUEUE_CALLS_COUNT} {name}", used_ms, is_fixed=True)
        first_calls: Mapping[str, Work] = {
            "get": lambda: client.queue("plain").get(),
            "put with priorities": lambda: client.priority_queue("ranked").put("v"),
        }
        for name, work in first_calls.items():
            yield Figure(f"the first {name} of 8 new objects", member.cost_ms(_own_ms, work, 8))


ROWS: Final = (client_ranges, levels, client_cache, client_calls, queues)

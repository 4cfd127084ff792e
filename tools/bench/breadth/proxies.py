"""Rows that measure the proxies of both programs, in front of a real etcd."""

from collections.abc import Iterator
from contextlib import ExitStack
from typing import Final

from actcd.proto import rpc_pb2 as pb
from tools.bench import h2load
from tools.bench.breadth.data import PREFIX, puts, whole
from tools.bench.breadth.endpoint import ONE, Endpoint
from tools.bench.breadth.lab import Lab
from tools.bench.breadth.verdicts import Figure

CONNECTIONS: Final = h2load.Clients(25, 1)


def grpc_proxy(lab: Lab) -> Iterator[Figure]:
    member = lab.filled(is_etcd=True)
    proxy = lab.proxy("grpc-proxy", member)
    yield from _through(proxy, lab)
    with ExitStack() as stack:
        watches = [stack.enter_context(proxy.watch(b"/fan/")) for _ in range(lab.n // 250)]
        before_ms = proxy.used_ms
        for put in lab.data.puts(25, b"/fan/"):
            member.write([put])
            for responses in watches:
                next(responses)
        yield Figure("25 events to n/250 streams", proxy.used_ms - before_ms)


def tcp_gateway(lab: Lab) -> Iterator[Figure]:
    yield from _through(lab.proxy("gateway", lab.filled(is_etcd=True)), lab)


def _through(proxy: Endpoint, lab: Lab) -> Iterator[Figure]:
    n, key = lab.n, lab.data.keys(1)[0]
    get, local_get = pb.RangeRequest(key=key), pb.RangeRequest(key=key, serializable=True)
    small, large = (puts([b"k"], size_bytes)[0].request_put for size_bytes in (256, 1_000_000))
    txn = pb.TxnRequest(success=puts(lab.data.keys(100, b"/t/"), 50))
    yield Figure("n/5 gets", proxy.cost_ms(proxy.repeat, "KV/Range", get, n // 5))
    yield Figure("n/50 gets of one client", proxy.cost_ms(proxy.repeat, "KV/Range", get, n // 50, ONE))
    yield Figure("n/5 serializable gets", proxy.cost_ms(proxy.repeat, "KV/Range", local_get, n // 5))
    yield Figure("n/5 puts", proxy.cost_ms(proxy.repeat, "KV/Put", small, n // 5))
    yield Figure("n/100 txns of 100 puts", proxy.cost_ms(proxy.repeat, "KV/Txn", txn, n // 100))
    yield Figure("a range of n", proxy.cost_ms(proxy.call, "KV/Range", whole()))
    yield Figure("a watch of n old events", proxy.cost_ms(proxy.replay, PREFIX, n))
    yield Figure("n/2500 puts of 1 MB", proxy.cost_ms(proxy.repeat, "KV/Put", large, n // 2500, ONE))
    rounds = range(n // 100 // CONNECTIONS.count)
    used_ms = sum(proxy.cost_ms(proxy.repeat, "KV/Range", get, CONNECTIONS.count, CONNECTIONS) for _ in rounds)
    yield Figure("n/100 new connections", used_ms)


ROWS: Final = (grpc_proxy, tcp_gateway)

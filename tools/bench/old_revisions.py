"""Requests whose cost can depend on the store's history: pages and counts of the past, previous values, deletions.

Keys are like those of Kubernetes' pods, have values of 500 bytes, and are written in random order.
"""

import os
import random
import time
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from itertools import islice
from typing import Any, Final

from actcd.proto import rpc_pb2 as pb
from tests.e2e.client import Stubs, connect
from tests.e2e.harness import Server, running
from tools.bench.rows import SECONDS_MIN, Bench, Row

KEYS_COUNT: Final = 300_000
FIRST: Final = b"/registry/pods/"
END: Final = b"/registry/pods0"
TEAM: Final = FIRST + b"team-007/"
TIMEOUT_S: Final = 600.0


def row(keys_count: int = KEYS_COUNT, *, is_brief: bool = False) -> Row:
    """With *is_brief*, the only read that is measured is the watch of all keys."""
    in_brief_row = {
        "60 pages of 500 at the newest revision": False,
        "60 pages of 500 one write ago": False,
        "overwrite all": True,
        "10 pages of 500 from before that": False,
        "10 counts from before that": False,
        "the watch of a 200th of the overwrites": False,
        "watch of the overwrites with previous values": True,
        "compaction": True,
        f"revoke a lease of {keys_count // 10:,} keys": True,
        "delete all": True,
    }
    units = {f"{keys_count:,} pods, {figure}": "s" for figure, is_in in in_brief_row.items() if is_in or not is_brief}

    def measure(bench: Bench) -> dict[str, float]:
        return dict(zip(units, _measure_s(bench, keys_count, is_brief), strict=True))

    return Row("old revisions", units, measure)


def _measure_s(bench: Bench, keys_count: int, is_brief: bool) -> list[float]:
    def unless_brief(*reads: Callable[[], object]) -> list[float]:
        return [] if is_brief else [_mean_s(read) for read in reads]

    keys = pods(keys_count)
    team_count = sum(key.startswith(TEAM) for key in keys)
    server = Server(bench.server.program, bench.directory / "old", {"quota-backend-bytes": 8 << 30})
    with running(server), connect(server.endpoint) as client:
        loaded = write(client, keys)
        figures = unless_brief(partial(_list, client, 0, 60))
        first_change = write(client, keys[:1]) + 1
        figures += unless_brief(partial(_list, client, loaded, 60))
        random.Random(1).shuffle(keys)
        count = pb.RangeRequest(key=FIRST, range_end=END, count_only=True, revision=loaded)
        figures += [
            _timed_s(partial(write, client, keys)),
            *unless_brief(
                partial(_list, client, loaded, 10),
                lambda: [client.kv.Range(count, timeout=TIMEOUT_S) for _ in range(10)],
                partial(_catch_up, client, first_change, TEAM, team_count),
            ),
            _mean_s(partial(_catch_up, client, first_change, FIRST, keys_count)),
        ]
        compaction = pb.CompactionRequest(revision=write(client, keys[:1]), physical=True)
        figures.append(_timed_s(partial(client.kv.Compact, compaction, timeout=TIMEOUT_S)))
        lease = client.lease.LeaseGrant(pb.LeaseGrantRequest(TTL=600), timeout=TIMEOUT_S).ID
        write(client, [b"/events" + key for key in keys[: keys_count // 10]], lease)
        deletion = pb.DeleteRangeRequest(key=FIRST, range_end=END)
        figures += [
            _timed_s(partial(client.lease.LeaseRevoke, pb.LeaseRevokeRequest(ID=lease), timeout=TIMEOUT_S)),
            _timed_s(partial(client.kv.DeleteRange, deletion, timeout=TIMEOUT_S)),
        ]
    return figures


def pods(count: int) -> list[bytes]:
    """Return keys in an order that looks random."""
    numbers = [number * 0x9E3779B97F4A7C15 % 2**64 for number in range(count)]
    return [FIRST + b"team-%03d/app-%016x" % (number % 200, number) for number in numbers]


def write(client: Stubs, keys: Sequence[bytes], lease: int = 0) -> int:
    """Put *keys*, and return the last revision."""
    value = os.urandom(500)
    puts = (pb.PutRequest(key=key, value=value, lease=lease) for key in keys)
    return write_all(client, (pb.RequestOp(request_put=put) for put in puts))


def write_all(client: Stubs, operations: Iterable[pb.RequestOp]) -> int:
    """Send *operations* in transactions of 100, and return the last revision."""
    pending: deque[Any] = deque()
    left = iter(operations)
    while some := list(islice(left, 100)):
        pending.append(client.kv.Txn.future(pb.TxnRequest(success=some), timeout=TIMEOUT_S))
        if len(pending) > 16:
            pending.popleft().result()
    return max(int(each.result().header.revision) for each in pending)


def _list(client: Stubs, revision: int, pages_count: int) -> None:
    start = FIRST
    for _ in range(pages_count):
        page = pb.RangeRequest(key=start, range_end=END, limit=500, revision=revision)
        start = client.kv.Range(page, timeout=TIMEOUT_S).kvs[-1].key + b"\0"


def _catch_up(client: Stubs, revision: int, prefix: bytes, events_count: int) -> None:
    create = pb.WatchCreateRequest(key=prefix, range_end=prefix[:-1] + b"0", start_revision=revision, prev_kv=True)
    responses = client.watch.Watch(iter([pb.WatchRequest(create_request=create)]), timeout=TIMEOUT_S)
    while events_count > 0:
        events_count -= len(next(responses).events)
    responses.cancel()


def _timed_s(work: Callable[[], object]) -> float:
    began_s = time.monotonic()
    work()
    return time.monotonic() - began_s


def _mean_s(read: Callable[[], object]) -> float:
    """Repeat *read* for SECONDS_MIN, and return its mean duration."""
    took_s = [_timed_s(read)]
    while sum(took_s) < SECONDS_MIN:
        took_s.append(_timed_s(read))
    return sum(took_s) / len(took_s)

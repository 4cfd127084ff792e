"""Lists of pods at old revisions, as Kubernetes sends them: in pages while pods change, and whole after updates."""

import os
import time
from collections.abc import Sequence
from random import Random
from statistics import median
from typing import Final

from actcd.proto import rpc_pb2 as pb
from tests.e2e.client import Stubs, connect
from tests.e2e.harness import Server, running
from tools.bench.old_revisions import END, FIRST, TIMEOUT_S, pods, write, write_all
from tools.bench.processor_time import processor_s
from tools.bench.rows import Bench

PAGED_COUNT: Final = 100_000
PAGE_COUNT: Final = 500
PAGES_BY_LISTS: Final = {1: 200, 8: 20, 24: 8}
"""For each number of simultaneous lists, the number of pages that each reads. A whole list has 200."""
CHANGED_BEFORE_COUNT: Final = 5000
CHANGED_BETWEEN_COUNT: Final = 10
UPDATED_COUNT: Final = 50_000
REPEATS_COUNT: Final = 5

PAGES: Final = {
    count: f"CPU time of a page of {PAGE_COUNT} of {PAGED_COUNT:,} changing pods, "
    + ("1 list" if count == 1 else f"{count} lists at once")
    for count in PAGES_BY_LISTS
}
OLD_LIST: Final = f"list of {UPDATED_COUNT:,} pods from before half were updated"
OLD_KEYS: Final = f"{OLD_LIST}, keys_only, repeated"
NAMES: Final = (*PAGES.values(), OLD_LIST, OLD_KEYS)


def measure_ms(bench: Bench) -> dict[str, float]:
    """Return the figures of NAMES."""
    server = Server(bench.server.program, bench.directory / "updated")
    with running(server), connect(server.endpoint) as client:
        keys = pods(UPDATED_COUNT)
        revision = write(client, keys)
        write(client, keys[::2])
        figures = {name: _old_list_ms(client, revision, keys_only=name == OLD_KEYS) for name in (OLD_LIST, OLD_KEYS)}
    server = Server(bench.server.program, bench.directory / "pages")
    with running(server), connect(server.endpoint) as client:
        changing = _ChangingPods(client)
        for lists_count, pages_count in PAGES_BY_LISTS.items():
            revisions = [changing.change(CHANGED_BEFORE_COUNT // lists_count) for _ in range(lists_count)]
            changing.change(CHANGED_BEFORE_COUNT // 5)
            began_s = _settled_s(server)
            _read_pages(client, changing, revisions, pages_count)
            figures[PAGES[lists_count]] = 1000 * (_used_s(server) - began_s) / lists_count / pages_count
    return figures


def _old_list_ms(client: Stubs, revision: int, *, keys_only: bool) -> float:
    request = pb.RangeRequest(key=FIRST, range_end=END, revision=revision, keys_only=keys_only)
    times_ms = []
    for _ in range(REPEATS_COUNT):
        began_s = time.monotonic()
        found = client.kv.Range(request, timeout=TIMEOUT_S).kvs
        times_ms.append(1000 * (time.monotonic() - began_s))
        if len(found) != UPDATED_COUNT or any(kv.version != 1 for kv in found):
            raise SystemExit(f"the list at revision {revision} is wrong")
    return median(times_ms)


class _ChangingPods:
    """PAGED_COUNT pods at each revision that change() returns."""

    def __init__(self, client: Stubs) -> None:
        self._client = client
        self._random = Random(1)
        self._value = os.urandom(500)
        self._keys = pods(2 * PAGED_COUNT)
        self._first = 0
        write(client, self._keys[:PAGED_COUNT])

    def change(self, count: int) -> int:
        """Create, update and delete *count* pods each, and return the revision."""
        deleted = self._keys[self._first : self._first + count]
        end = self._first + PAGED_COUNT
        self._first += count
        written = [*range(end, end + count), *self._random.sample(range(self._first, end), count)]
        operations = [pb.RequestOp(request_put=pb.PutRequest(key=self._keys[at], value=self._value)) for at in written]
        operations += [pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=key)) for key in deleted]
        return write_all(self._client, operations)


def _read_pages(client: Stubs, changing: _ChangingPods, revisions: Sequence[int], pages_count: int) -> None:
    """Read a list at each revision. The lists take turns, and pods change after each round."""
    starts = dict.fromkeys(revisions, FIRST)
    for number in range(pages_count):
        requests = [
            pb.RangeRequest(key=key, range_end=END, limit=PAGE_COUNT, revision=at) for at, key in starts.items()
        ]
        calls = [client.kv.Range.future(request, timeout=TIMEOUT_S) for request in requests]
        for revision, call in zip(revisions, calls, strict=True):
            page = call.result()
            if page.count != PAGED_COUNT - PAGE_COUNT * number or any(kv.mod_revision > revision for kv in page.kvs):
                raise SystemExit(f"page {number} at revision {revision} is wrong")
            starts[revision] = page.kvs[-1].key + b"\0"
        changing.change(CHANGED_BETWEEN_COUNT)


def _used_s(server: Server) -> float:
    assert server.process is not None
    return processor_s(server.process.pid)


def _settled_s(server: Server) -> float:
    """Wait until the work that earlier writes have left is done, for at most 5 s. Return the processor time so far."""
    used_s = _used_s(server)
    for _ in range(25):
        time.sleep(0.2)
        before_s, used_s = used_s, _used_s(server)
        if used_s - before_s < 0.015:
            break
    return used_s

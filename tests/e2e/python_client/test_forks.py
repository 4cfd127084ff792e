"""A child that was forked without Python's hooks, as uWSGI's green ones.  Each case is its first use of the client."""

import pytest

from tests.e2e.python_client.programs import output_of

pytestmark = pytest.mark.e2e

PROLOGUE = """
import asyncio, ctypes, json, os, signal, sys, threading, time, traceback
from actcd import AsyncClient, Client

options = {**json.loads(sys.argv[1]), "timeout": 60}
# A thread that waits for the GIL at the fork would later demand it in the child, where nothing takes it.
sys.setswitchinterval(1000)

def in_child(function):
    time.sleep(0.2)  # the other threads reach their waits
    child = ctypes.PyDLL(None).fork()
    if not child:
        signal.alarm(100)
        ctypes.pythonapi._PyParkingLot_AfterFork()  # the table of waiting threads, which green ones do not enter
        try:
            function()
        except BaseException:
            traceback.print_exc()
            os._exit(1)
        os._exit(0)
    assert os.waitpid(child, 0)[1] == 0, function.__name__
"""

BLOCKING = """
client = Client(**options, namespace="forked/")
lease, cache, registration = client.lease(600), client.cache("cached"), client.register("registered", ttl=600)
lock, watch, seen = client.lock("lock", ttl=600), client.watch("watched"), []
client.put("leased", 1, lease=lease)
lock.acquire()
line = client._caller.line
reader = threading.Thread(target=lambda: seen.extend(event.text for event in watch), daemon=True)
reader.start()

def put_elsewhere(key):
    with other:
        return other.put(key, os.getpid())

def calls_on_many_threads():
    barrier, found = threading.Barrier(8), []
    def read():
        barrier.wait()
        found.append(client.get("leased").text)
    threads = [threading.Thread(target=read) for _ in range(8)]
    for step in (threading.Thread.start, threading.Thread.join):
        for each in threads:
            step(each)
    assert found == ["1"] * 8 and client._caller.line.channel is not line.channel

def reads_the_cache():
    cache.get("cached")
    assert cache._background is not parents_background
    put_elsewhere("cached")
    while "cached" not in cache:
        time.sleep(0.01)

def reads_the_watch():
    assert watch.next(0) is None
    client.put("watched", "by the child")
    assert watch.next(60).text == "by the child"

def takes_a_lease():
    with client.lease(60) as own:
        assert [each.id for each in client._connections.renewer._leases.all] == [own.id]
    assert lease.lost and lock.lost and not registration.is_registered

other, parents_background = Client(**options, namespace="forked/"), cache._background
closers = [each.close for each in (client, cache, watch, lease, registration)]
for function in (calls_on_many_threads, reads_the_cache, takes_a_lease, *closers, reads_the_watch):
    in_child(function)
    assert client.get("leased") and client.get("registered") and client._caller.line is line, function
    assert client.txn(when=[lock.held]).succeeded
cache.wait_for(client.put("cached", "last"))
client.put("watched", "last")
while len(seen) < 2:
    time.sleep(0.01)
print(cache["cached"].text, seen)
client.close()
"""

ASYNCIO = """
client = AsyncClient(**options, namespace="forked in asyncio/")

async def start():
    lease = await client.lease(600)
    await client.put("leased", 1, lease=lease)
    return lease, await client.cache("cached")

async def follow():
    await cache
    await cache.wait_for(await client.put("cached", 1))

async def grant():
    async with client.lease(60):
        pass

loop = asyncio.new_event_loop()
lease, cache = loop.run_until_complete(start())
for make in (follow, grant, client.close, cache.close):
    in_child(lambda: asyncio.run(make()))
    print(bool(loop.run_until_complete(client.get("leased"))))
loop.run_until_complete(client.close())
"""

IDLE = """
import warnings

with Client(**options) as client, warnings.catch_warnings(record=True) as seen:
    warnings.simplefilter("always", ResourceWarning)
    client.put("idle", 1)
    in_child(lambda: print(client.get("idle").text, [str(each.message) for each in seen], flush=True))
"""

GREEN = """
client = Client(**options)
cache = client.cache("green")
cache.wait_for(client.put("green", "old"))
channel = client._connections.watches.line.channel
put = "import json, sys, actcd; actcd.Client(**json.loads(sys.argv[1])).put('green', 'new')"

def uses_no_client():
    os.system(shlex.join([sys.executable, "-W", "ignore", "-c", put, sys.argv[1]]))
    time.sleep(1)  # the inherited green thread of the cache wakes

in_child(uses_no_client)
while cache["green"].text != "new":
    time.sleep(0.01)
print(client._connections.watches.line.channel is channel)
client.close()
"""
PATCHED = """
import os, shlex
from gevent import monkey

monkey.patch_all(os=False)  # so waitpid() lets no green thread of the parent run
"""


@pytest.mark.client
def test_an_inherited_green_thread_reads_nothing_from_its_parents_connection(secure_options):
    assert output_of(PATCHED + PROLOGUE + GREEN, secure_options) == "True\n"


def test_a_child_closes_the_connections_that_only_their_client_knows(secure_options):
    assert output_of(PROLOGUE + IDLE, secure_options) == "1 []\n"


def test_a_child_uses_nothing_of_its_parent(secure_options):
    assert output_of(PROLOGUE + BLOCKING, secure_options) == "last ['by the child', 'last']\n"


def test_a_child_uses_nothing_of_its_parents_event_loop(secure_options):
    assert output_of(PROLOGUE + ASYNCIO, secure_options) == "True\n" * 4

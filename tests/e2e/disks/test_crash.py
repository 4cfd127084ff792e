"""Crashes and restarts: a server is killed under load, stopped by a signal, or started twice.

After every restart the store must hold each acknowledged write at its acknowledged revision, only whole transactions,
and the leases. ACTCD_CRASH_CYCLES sets how many times the server is killed.
"""

import asyncio
import os
import signal
import subprocess
from dataclasses import dataclass, field
from random import Random
from typing import Final

import grpc
import pytest

from actcd.proto import rpc_pb2
from tests.e2e.client import CALL_TIMEOUT_S, Stubs, aio_channel, connect, stubs
from tests.e2e.conftest import MakeServer
from tests.e2e.differential import Outcome, outcome
from tests.e2e.harness import SHORT_TIMEOUTS, Server, actcd, real_etcd

pytestmark = pytest.mark.e2e

CYCLE_COUNT: Final = int(os.environ.get("ACTCD_CRASH_CYCLES", "25"))
WRITER_COUNT: Final = 8
KEYS_PER_WRITER: Final = 20
TXN_SIZE: Final = 3
LEASE_TTL_S: Final = 3600
KILL_AFTER_S: Final = (0.02, 0.25)
"""The server is killed after a random time in this range. On the slowest machine some cycles get no response at all."""


@dataclass
class Ledger:
    """The keys of one writer, which makes one write after another."""

    prefix: bytes
    acknowledged: dict[bytes, tuple[int, bytes]] = field(default_factory=dict)
    """Revision and value of each key's last acknowledged write."""
    in_doubt: tuple[tuple[bytes, ...], bytes] | None = None
    """Keys and value of the write without a response. It was applied completely or not at all."""
    leases: set[int] = field(default_factory=set)
    sequence: int = 0

    def next_write(self, source: Random) -> tuple[tuple[bytes, ...], bytes]:
        """Return the keys and the value of the next write. Several keys make a transaction."""
        self.sequence += 1
        count = TXN_SIZE if source.random() < 0.4 else 1
        keys = tuple(self.prefix + b"%02d" % number for number in sorted(source.sample(range(KEYS_PER_WRITER), count)))
        return keys, b"%d" % self.sequence


def write_request(keys: tuple[bytes, ...], value: bytes) -> rpc_pb2.TxnRequest:
    """Return a request that puts *value* to all *keys* in one revision."""
    puts = [rpc_pb2.PutRequest(key=key, value=value) for key in keys]
    return rpc_pb2.TxnRequest(success=[rpc_pb2.RequestOp(request_put=put) for put in puts])


async def write_until_killed(client: Stubs, ledger: Ledger, source: Random) -> None:
    """Make one write after another until a call fails. The outcome of that write is in doubt."""
    lease_id = source.randrange(1, 2**40)
    try:
        await client.lease.LeaseGrant(rpc_pb2.LeaseGrantRequest(ID=lease_id, TTL=LEASE_TTL_S), timeout=CALL_TIMEOUT_S)
        ledger.leases.add(lease_id)
        while True:
            keys, value = ledger.next_write(source)
            ledger.in_doubt = keys, value
            if len(keys) == 1:
                put = rpc_pb2.PutRequest(key=keys[0], value=value)
                answer = await client.kv.Put(put, timeout=CALL_TIMEOUT_S)
            else:
                answer = await client.kv.Txn(write_request(keys, value), timeout=CALL_TIMEOUT_S)
            ledger.in_doubt = None
            for key in keys:
                ledger.acknowledged[key] = answer.header.revision, value
    except grpc.aio.AioRpcError as error:
        if error.code() is not grpc.StatusCode.UNAVAILABLE:
            raise


async def load_then_kill(server: Server, ledgers: list[Ledger], source: Random) -> None:
    """Run all writers on one connection, and send SIGKILL at a random moment."""
    async with aio_channel(server.endpoint) as channel:
        client = stubs(channel)
        writers = [asyncio.create_task(write_until_killed(client, ledger, source)) for ledger in ledgers]
        await asyncio.wait(writers, timeout=source.uniform(*KILL_AFTER_S))
        assert server.process is not None
        server.process.kill()
        await asyncio.gather(*writers)


def check_ledger(ledger: Ledger, found: dict[bytes, tuple[int, bytes]]) -> None:
    """Assert that *found* has all acknowledged writes.

    The one in doubt is at all its keys, in one revision, or at none.
    """
    doubtful_keys, doubtful_value = ledger.in_doubt or ((), b"")
    applied = {found[key][0] for key in doubtful_keys if key in found and found[key][1] == doubtful_value}
    if applied:
        assert len(applied) == 1, (ledger.in_doubt, found)
        (revision,) = applied
        for key in doubtful_keys:
            assert found.get(key) == (revision, doubtful_value), f"{key!r}: transaction {ledger.in_doubt} is torn"
            assert revision > ledger.acknowledged.get(key, (0, b""))[0], f"{key!r}: revision went back"
            ledger.acknowledged[key] = revision, doubtful_value
    ledger.in_doubt = None
    assert found == ledger.acknowledged


def check_store(client: Stubs, ledgers: list[Ledger], last_revision: int) -> int:
    """Compare the whole store with all ledgers, and return the store's revision."""
    response = client.kv.Range(rpc_pb2.RangeRequest(key=b"\x00", range_end=b"\x00"), timeout=CALL_TIMEOUT_S)
    newest = max((revision for ledger in ledgers for revision, _ in ledger.acknowledged.values()), default=1)
    assert response.header.revision >= max(last_revision, newest), "the revision went back"
    found: dict[bytes, dict[bytes, tuple[int, bytes]]] = {ledger.prefix: {} for ledger in ledgers}
    for kv in response.kvs:
        found[kv.key[:-2]][kv.key] = kv.mod_revision, kv.value
    for ledger in ledgers:
        check_ledger(ledger, found[ledger.prefix])
    listed = client.lease.LeaseLeases(rpc_pb2.LeaseLeasesRequest(), timeout=CALL_TIMEOUT_S)
    lost = {lease for ledger in ledgers for lease in ledger.leases} - {lease.ID for lease in listed.leases}
    assert not lost, f"leases lost: {lost}"
    return int(response.header.revision)


@pytest.mark.long
@pytest.mark.timeout(60 + 10 * CYCLE_COUNT)
def test_no_write_is_lost_by_repeated_kills(make_server: MakeServer) -> None:
    """SIGKILL at random moments loses and moves no acknowledged write, and leaves no partial one. Revisions only rise.

    With etcd 3.5.1 as the subject this fails occasionally, for a reason of etcd's own (its issue 13766).
    """
    seed = int(os.environ.get("ACTCD_SEEDS", "1").split(",")[0])
    source = Random(seed)
    ledgers = [Ledger(b"w%d/" % number) for number in range(WRITER_COUNT)]
    server = make_server(settings=SHORT_TIMEOUTS)
    last_revision = 1
    with asyncio.Runner() as runner:
        for cycle in range(CYCLE_COUNT):
            runner.run(load_then_kill(server, ledgers, source))
            server.kill()
            server.start()
            with connect(server.endpoint) as client:
                try:
                    last_revision = check_store(client, ledgers, last_revision)
                except AssertionError as error:
                    error.add_note(f"seed {seed}, cycle {cycle}")
                    raise
    assert any(ledger.acknowledged for ledger in ledgers)


def test_lease_and_its_keys_survive_a_kill(make_server: MakeServer) -> None:
    """After a kill, a lease still has its time to live and its keys, and deletes the keys when it ends."""
    server = make_server(settings=SHORT_TIMEOUTS)
    with connect(server.endpoint) as client:
        client.lease.LeaseGrant(rpc_pb2.LeaseGrantRequest(ID=5, TTL=LEASE_TTL_S), timeout=CALL_TIMEOUT_S)
        client.kv.Put(rpc_pb2.PutRequest(key=b"held", lease=5), timeout=CALL_TIMEOUT_S)
    server.kill()
    server.start()
    with connect(server.endpoint) as client:
        request = rpc_pb2.LeaseTimeToLiveRequest(ID=5, keys=True)
        left = client.lease.LeaseTimeToLive(request, timeout=CALL_TIMEOUT_S)
        assert (left.grantedTTL, list(left.keys)) == (LEASE_TTL_S, [b"held"])
        assert 0 < left.TTL <= LEASE_TTL_S
        client.lease.LeaseRevoke(rpc_pb2.LeaseRevokeRequest(ID=5), timeout=CALL_TIMEOUT_S)
        assert not client.kv.Range(rpc_pb2.RangeRequest(key=b"held"), timeout=CALL_TIMEOUT_S).kvs


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_signals_end_the_process_without_losing_writes(make_server: MakeServer, number: int) -> None:
    """SIGTERM and SIGINT end the process with that signal, and the writes acknowledged meanwhile are kept."""
    server = make_server(settings=SHORT_TIMEOUTS)
    ledgers = [Ledger(b"w%d/" % writer) for writer in range(WRITER_COUNT)]

    async def load_then_signal() -> None:
        source = Random(1)
        async with aio_channel(server.endpoint) as channel:
            client = stubs(channel)
            # A stopping server may fail calls only with UNAVAILABLE. gather() raises any other failure.
            writers = [asyncio.create_task(write_until_killed(client, ledger, source)) for ledger in ledgers]
            await asyncio.wait(writers, timeout=0.3)
            assert server.process is not None
            server.process.send_signal(number)
            await asyncio.gather(*writers)

    asyncio.run(load_then_signal())
    assert server.process is not None
    assert server.process.wait(CALL_TIMEOUT_S) == -number, server.log_tail()
    server.start()
    with connect(server.endpoint) as client:
        check_store(client, ledgers, 1)


def test_a_second_server_on_the_same_directory_does_not_serve(make_server: MakeServer) -> None:
    """A second server on the same directory gives up or waits, but never serves. Two would destroy the data."""
    first = make_server(settings=SHORT_TIMEOUTS)
    second = Server(actcd(), first.directory / "second", {**SHORT_TIMEOUTS, "data-dir": str(first.data_dir)})
    try:
        process = second.launch()
        try:
            assert process.wait(5.0) != 0, second.log_tail()
        except subprocess.TimeoutExpired:
            assert first.program.name == "etcd", "only etcd waits for the lock"
        with connect(first.endpoint) as client:
            client.kv.Put(rpc_pb2.PutRequest(key=b"still", value=b"mine"), timeout=CALL_TIMEOUT_S)
    finally:
        second.close()
    first.kill()
    first.start()
    with connect(first.endpoint) as client:
        assert client.kv.Range(rpc_pb2.RangeRequest(key=b"still"), timeout=CALL_TIMEOUT_S).kvs[0].value == b"mine"


def test_data_survive_a_normal_restart(make_server: MakeServer) -> None:
    """Keys, their history, the revision and the compaction survive SIGTERM and a restart."""
    server = make_server(settings=SHORT_TIMEOUTS)

    def history() -> list[Outcome]:
        answers: list[Outcome] = []
        with connect(server.endpoint) as client:
            for revision in range(1, 8):
                request = rpc_pb2.RangeRequest(key=b"\x00", range_end=b"\x00", revision=revision)
                answer = outcome(lambda request=request: client.kv.Range(request, timeout=CALL_TIMEOUT_S))
                if isinstance(answer, rpc_pb2.RangeResponse):
                    answer.header.ClearField("raft_term")
                answers.append(answer)
        return answers

    with connect(server.endpoint) as client:
        for number in range(5):
            client.kv.Put(rpc_pb2.PutRequest(key=b"k%d" % (number % 2), value=b"%d" % number), timeout=CALL_TIMEOUT_S)
        client.kv.DeleteRange(rpc_pb2.DeleteRangeRequest(key=b"k1"), timeout=CALL_TIMEOUT_S)
        client.kv.Compact(rpc_pb2.CompactionRequest(revision=3), timeout=CALL_TIMEOUT_S)
    before = history()
    server.stop()
    server.start()
    assert history() == before


def test_a_killed_single_member_restarts_without_an_election_timeout(make_server: MakeServer) -> None:
    """A killed single member restarts without waiting for an election timeout, here longer than the allowed time."""
    if actcd() == real_etcd():
        pytest.skip("etcd waits for it")
    server = make_server(settings={"election-timeout": 50_000})
    with connect(server.endpoint) as client:
        for number in range(200):
            client.kv.Put(rpc_pb2.PutRequest(key=b"%d" % number, value=b"v" * 200), timeout=CALL_TIMEOUT_S)
    server.kill()
    server.start(timeout_s=25.0)

"""Whatever a member has accepted, it can delete, compact and free on the same volume, however often it is killed.

A failure names its seed: ACTCD_SEEDS=<seed> repeats it, and ACTCD_FUZZ_ROUNDS=n runs n others.
"""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from random import Random
from threading import Event

import pytest

from actcd import Client
from actcd.client import Put
from actcd.client.errors import Compacted, EtcdError, LeaseNotFound, NoSpace
from tests.e2e.data_shapes import LEASES_COUNT, TRANSACTION_BYTES, Shape
from tests.e2e.differential import seeds
from tests.e2e.harness import Server, actcd, running, wait_for
from tests.e2e.small_disks import small_disk
from tests.e2e.upgrades.released import COMMITS, release
from tests.support.samples import sampled

pytestmark = [pytest.mark.e2e, pytest.mark.long, pytest.mark.timeout(900)]

MIB = 1 << 20
PATIENCE_S = 240.0
SIZES = [(200, 0), (1000, 0), (2100, 0), (20, 0), (5000, 100), (50, 2000), (16, 200_000)]
KEPT = {f"~kept/{number}": f"value {number}" for number in range(100)}
"""These keys sort after all others."""


class Volume:
    """A member on a small volume, with a client that repeats its requests after a kill."""

    def __init__(self, server, chance):
        self.server, self.chance = server, chance

    def call(self, request):
        """Return the result of *request*, which a kill or a short lack of space may interrupt."""
        end_s = time.monotonic() + PATIENCE_S
        while True:
            try:
                with Client(self.server.endpoint, timeout=PATIENCE_S) as client:
                    return request(client)
            except Compacted, LeaseNotFound:  # the first attempt has taken effect
                return None
            except EtcdError as error:
                if time.monotonic() > end_s:
                    pytest.fail(f"{error}\n{self.server.log_tail()}")
                time.sleep(0.1)

    def with_kills(self, work):
        """Do *work*, and kill the member up to three times: during it, during starts, or just after it."""
        with ThreadPoolExecutor(1) as pool:
            done = pool.submit(work)
            for _ in range(self.chance.randint(1, 3)):
                time.sleep(self.chance.uniform(0.0, 2.5))
                assert self.server.process.poll() is None, self.server.log_tail()
                self.server.kill()
                self.server.launch()
            done.result()

    def fill(self, shape, first=0):
        """Put keys until the member refuses. Return the number of the first key that it has refused."""
        step = min(TRANSACTION_BYTES // (shape.key_bytes + shape.value_bytes), 128)
        with Client(self.server.endpoint, timeout=PATIENCE_S) as client, suppress(NoSpace):
            while True:
                shape.write(client, range(first, first + step))
                first += step
        return first

    def count(self):
        return self.call(lambda client: client.count("0", end="~"))

    def expect_recovery(self):
        """After a compaction, only the kept keys take space, without a defragmentation."""
        self.call(lambda client: client.delete("~last"))
        self.with_kills(lambda: self.call(lambda client: client.compact(client.revision(), physical=True)))
        self.call(lambda client: client.put("~last", bytes(MIB)))
        found = self.call(lambda client: {kv.key: kv.text for kv in client.range(prefix="") if kv.key != "~last"})
        assert found == KEPT

    def expect_room(self, shape, count):
        """More than *count* keys fit. Puts wait only for a few seconds, which a removal after a kill can outlast."""
        end_s, filled = time.monotonic() + PATIENCE_S, 0
        while (filled := self.fill(shape, filled)) <= count:
            assert time.monotonic() < end_s, self.server.log_tail()
            time.sleep(0.1)


def put_kept(client):
    for key, value in KEPT.items():
        client.put(key, value)
    client.put("~last", "")


def delete_range(volume):
    volume.call(lambda client: client.delete("0", end="~"))


def delete_ranges(volume):
    for digit in "0123456789abcdef":
        volume.call(lambda client, digit=digit: client.delete(prefix=digit))


def revoke(volume):
    for lease in range(1, LEASES_COUNT + 1):
        volume.call(lambda client, lease=lease: client.revoke_lease(lease))


def expire(volume):
    wait_for(lambda: volume.count() == 0, PATIENCE_S, "the leases end")


@contextmanager
def renewing(volume, ids):
    """Renew the leases during this context. Unlike a Lease, it goes on after a start of any length."""
    is_over = Event()

    def renew():
        while not is_over.wait(0.5):
            volume.call(lambda client: [client.renew_lease(each) for each in ids])

    with ThreadPoolExecutor(1) as pool:
        done = pool.submit(renew)
        try:
            yield
        finally:
            is_over.set()
        done.result()


@pytest.mark.parametrize("seed", sampled(seeds(range(14)), 1))
def test_a_full_volume_is_emptied_without_more_space(seed, tmp_path):
    chance = Random(seed)
    end = (expire, revoke, delete_range, delete_ranges)[seed % 4]
    shape = Shape(*SIZES[seed % len(SIZES)], is_leased=end in {expire, revoke} or chance.random() < 0.3)
    ids, ttl_s = range(1, LEASES_COUNT + 1) if shape.is_leased else (), 10 if end is expire else 3600
    server = Server(actcd(), tmp_path)
    with small_disk(server.data_dir, chance.randrange(100, 300) * MIB), running(server):
        volume = Volume(server, chance)
        volume.call(put_kept)
        volume.call(lambda client: [client.grant_lease(ttl_s, lease_id=each) for each in ids])
        with renewing(volume, ids):
            count = volume.fill(shape)
            server.kill()
            server.launch()
            assert volume.count() == count
            count = volume.fill(shape, count)  # a start must not forget the space that the keys need
        print(f"{count} keys of {shape}, {end.__name__}")
        if end is expire:
            time.sleep(ttl_s - 1)
        volume.with_kills(lambda: end(volume))
        volume.expect_recovery()
        volume.expect_room(shape._replace(is_leased=False), count // 3)


@pytest.mark.upgrade
def test_a_member_that_0_9_0_has_left_stuck_recovers_on_the_same_volume(tmp_path):
    """That release has kept no space for the end of a lease, and writes it as one batch."""
    server = Server(release(COMMITS["0.9.0"]), tmp_path)
    with small_disk(server.data_dir, 160 * MIB), running(server):
        volume = Volume(server, Random(0))
        volume.call(put_kept)
        with Client(server.endpoint, timeout=PATIENCE_S) as client:
            lease = client.grant_lease(3600)
            for first in range(0, 15_000, 100):
                client.txn(then=[Put(Shape(1000, 0).key(first + each), "", lease=lease) for each in range(100)])
            client.revoke_lease(lease)
        wait_for(lambda: "store-lacks-space" in server.log_path.read_text(), PATIENCE_S, "the member is stuck")
        server.kill()
        server.program = actcd()
        server.launch()
        volume.expect_recovery()

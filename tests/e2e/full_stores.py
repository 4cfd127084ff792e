"""Stores at 70 to 85 % of a small quota, and programs with a shell's limit of open files."""

from random import Random

from actcd.client import Put
from tests.e2e.harness import wait_for

QUOTA_BYTES = 32 << 20
QUOTA = {"quota-backend-bytes": QUOTA_BYTES}
BALLAST = "~ballast/"
BALLAST_BYTES = int(0.72 * QUOTA_BYTES)
SIZES_BYTES = (2_000, 30_000, 100_000, 500_000)
SMALL_KEYS = (
    *(f"{BALLAST}tiny/{number}" for number in range(20_000)),
    *(f"{BALLAST}long/{Random(number).randbytes(500).hex()}" for number in range(8_000)),
)
"""With these, the indexes take the store's files beyond the quota."""
RECORD_BYTES = 40
"""About the size of a record beside its key and value."""

SLOW_INSTALLATION = {"GOFAIL_FAILPOINTS": 'installAfterWrite=sleep("80ms")'}
"""With these variables, a small snapshot takes seconds like a large one, so the member measures its size meanwhile."""


def in_shell(program, files_count=256):
    """Return *program* with a soft limit of open files, by default that of macOS."""
    return program._replace(command=("sh", "-c", f'ulimit -Sn {files_count} && exec "$@"', "sh", *program.command))


def fill(client):
    """Put the ballast, wait until each member has it, and return its keys and values, which all differ."""
    ballast = {key: b"~%d" % number for number, key in enumerate(SMALL_KEYS)}
    puts = [Put(key, value) for key, value in ballast.items()]
    for first in range(0, len(puts), 128):
        client.txn(then=puts[first : first + 128])
    chance = Random(0)
    left_bytes = BALLAST_BYTES - sum(len(key) + len(value) + RECORD_BYTES for key, value in ballast.items())
    while left_bytes:
        key = f"{BALLAST}{len(ballast)}"
        ballast[key] = chance.randbytes(min(chance.choice(SIZES_BYTES), left_bytes))
        client.put(key, ballast[key])
        left_bytes -= len(ballast[key])
    wait_for(lambda: min(sizes_bytes(client)) >= 0.99 * BALLAST_BYTES, 60.0, "the ballast is written")
    return ballast


def sizes_bytes(client):
    return [status.data_bytes for status in client.status(timeout=30.0)]


def expect_no_alarm(members):
    """The ballast leaves room for all other writes of a test, so no NOSPACE alarm has a cause."""
    for member in members:
        if member.log_path.exists():
            assert b"store-full" not in member.log_path.read_bytes(), f"an alarm without a cause: {member.log_path}"


def expect_nearly_full(sizes):
    shares = [size_bytes / QUOTA_BYTES for size_bytes in sizes]
    assert all(0.70 <= share <= 0.85 for share in shares), f"the stores use {shares} of their quota"

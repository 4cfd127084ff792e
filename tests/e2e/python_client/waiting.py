"""Calls that wait, for tests that cancel or interrupt them."""

import asyncio

from tests.e2e.harness import wait_for

TTL_S = 1000
WAIT_S = 40


async def block(manager):
    async with manager:
        await asyncio.sleep(0)


def watcher_count(client):
    present = client._connections.streams._present
    return present and len(present[1]._watchers) + len(present[1]._requested)


def wait_for_renewals(lease):
    for _ in range(2):  # the first response may have been on its way
        ends_s = lease.clock.ends_s
        wait_for(lambda ends_s=ends_s: lease.clock.ends_s > ends_s, 40, "the lease is renewed")

"""Calls that wait, for tests that cancel or interrupt them."""

import asyncio

TTL_S = 1000
WAIT_S = 40


async def block(manager):
    async with manager:
        await asyncio.sleep(0)


def watcher_count(client):
    present = client._connections.streams._present
    return present and len(present[1]._watchers) + len(present[1]._requested)

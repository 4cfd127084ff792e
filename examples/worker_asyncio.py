"""The same as worker.py, for asyncio."""

import asyncio
import sys

from actcd import AsyncClient
from actcd.client import LeaseLost, OutcomeUnknown, Unavailable


async def work(name):
    async with (
        AsyncClient() as client,
        client.lease(ttl=10) as lease,
        client.cache(prefix="/config/") as config,
        client.election("/leader") as election,
    ):
        await client.create(f"/services/{name}", "10.0.0.9:80", lease=lease)
        while not lease.lost:
            try:
                if election.lost:
                    await election.campaign(name, timeout=0.1)
                async with client.lock("/locks/work"):
                    done = await client.update("/done", lambda old: int(old or 0) + 1)
                print(f"{name} has done number {done}{'' if election.lost else ', and leads'}", flush=True)
            except (LeaseLost, OutcomeUnknown, Unavailable) as error:
                print(error, flush=True)
            await asyncio.sleep(float(config["/config/pause"].text) if "/config/pause" in config else 1)


asyncio.run(work(sys.argv[1]))

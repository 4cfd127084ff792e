"""A service with several instances: each registers itself, one leads, and all count their work under a lock.

Start a member (make run) and, in several terminals, .venv/bin/python examples/worker.py ann, bob, ...
"""

import sys
import time

from actcd import Client
from actcd.client import LeaseLost, OutcomeUnknown, Unavailable

name = sys.argv[1]
with (
    Client() as client,  # finds the members by $ETCD_ENDPOINTS, or one on this machine
    client.lease(ttl=10) as lease,
    client.cache(prefix="/config/") as config,
    client.election("/leader") as election,
):
    client.create(f"/services/{name}", "10.0.0.9:80", lease=lease)  # deleted when this program ends
    while not lease.lost:
        try:
            if election.lost:
                election.campaign(name, timeout=0.1)
            with client.lock("/locks/work"):
                done = client.update("/done", lambda old: int(old or 0) + 1)
            print(f"{name} has done number {done}{'' if election.lost else ', and leads'}", flush=True)
        except (LeaseLost, OutcomeUnknown, Unavailable) as error:
            print(error, flush=True)
        time.sleep(float(config["/config/pause"].text) if "/config/pause" in config else 1)

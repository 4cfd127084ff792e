"""A consumer for queues.py, which runs until it is killed.  It prints a line of JSON for each step of each job.

python -m tests.nemesis.consumer ENDPOINTS queue|priority_queue blocking|asyncio SEED
"""

from __future__ import annotations

import json
import os
import sys
import time
from concurrent.futures import FIRST_EXCEPTION, ThreadPoolExecutor, wait
from random import Random
from traceback import print_exception
from typing import Any, Final

from actcd.client import EtcdError, Job, Put
from tests.e2e.python_client.forms import Forms

TTL_S: Final = 2
"""Faults outlast it, so jobs do get lost."""
WORKERS: Final = 3
WORK_S: Final = (0, 0, 0.1, 0.1, 0.3, 1.5)
POISON_SHARE: Final = 1 / 25
POISON_ATTEMPTS: Final = 5
"""Such jobs fail this often, so that they stay held until their leases expire."""


class WorkError(Exception):
    pass


def log(job: Job, **fields: object) -> None:
    line = json.dumps({"job": int(job.value), "revision": job.revision, "attempt": job.attempt, **fields})
    os.write(1, f"{line}\n".encode())  # one write, so that a kill cuts no line


def work(client: Any, job: Job, random: Random) -> None:
    """A job is done by a write that depends on `held`.  One that skips it must not be deleted."""
    log(job, began_s=time.monotonic())
    time.sleep(random.choice(WORK_S))
    held_s = time.monotonic()
    if job.lost:
        return
    log(job, held_s=held_s)
    if random.random() < 0.05 or (Random(job.value).random() < POISON_SHARE and job.attempt <= POISON_ATTEMPTS):
        raise WorkError
    if done := client.txn(when=[job.held], then=[Put("done", job.value)]):
        log(job, done_at=done.revision)


def consume(client: Any, queue: Any, random: Random) -> None:
    while True:
        job, end = None, "success"
        try:
            with queue.take(ttl=TTL_S) as job:
                work(client, job, random)
        except (EtcdError, WorkError) as error:
            end = type(error).__name__
        if job is None:
            time.sleep(0.1)
        else:
            log(job, end=end)


def main(endpoints: str, kind: str, form: str, seed: str) -> None:
    client, pool = Forms(form)(endpoints), ThreadPoolExecutor(WORKERS)
    queue = getattr(client, kind)(kind)
    workers = [pool.submit(consume, client, queue, Random(f"{seed} {number}")) for number in range(WORKERS)]
    print_exception(wait(workers, return_when=FIRST_EXCEPTION).done.pop().exception())
    os._exit(1)


if __name__ == "__main__":
    main(*sys.argv[1:])

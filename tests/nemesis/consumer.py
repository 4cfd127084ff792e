"""A consumer for queues.py, which runs until a signal ends it.  It prints a line of JSON for each step of each job.

python -m tests.nemesis.consumer ENDPOINTS queue|priority_queue blocking|asyncio SEED
"""

from __future__ import annotations

import json
import os
import signal
import sys
import time
from concurrent.futures import FIRST_EXCEPTION, ThreadPoolExecutor, wait
from random import Random
from threading import Event
from traceback import print_exception
from typing import Any, Final

from actcd.client import EtcdError, Job, Put
from tests.e2e.python_client.forms import Forms

TTL_S: Final = 2
"""Faults outlast it, so jobs do get lost."""
WORKERS: Final = 3
WORK_S: Final = (0, 0, 0.1, 0.1, 0.3, 1.5)
ATTEMPTS: Final = 4
"""Enough for pauses of 4 and 12 seconds."""


class WorkError(Exception):
    pass


def poison_of(job: int) -> str | None:
    """Return how each attempt at *job* ends: by an "error", or by the "death" of its consumer."""
    share = Random(job).random()
    return "death" if share < 1 / 300 else "error" if share < 1 / 25 else None


def log(job: Job, **fields: object) -> None:
    line = json.dumps({"job": int(job.value), "revision": job.revision, "attempt": job.attempt, **fields})
    os.write(1, f"{line}\n".encode())  # one write, so that a kill cuts no line


def work(client: Any, job: Job, random: Random) -> None:
    """A job is done by a write that depends on `held`.  One that skips it must not be deleted."""
    log(job, began_s=time.monotonic(), process=os.getpid())
    time.sleep(random.choice(WORK_S))
    held_s = time.monotonic()
    if job.lost:
        return
    log(job, held_s=held_s)
    if poison_of(int(job.value)) == "death":
        os.kill(os.getpid(), signal.SIGKILL)
    if random.random() < 0.1 or poison_of(int(job.value)):
        raise WorkError
    acknowledgement = [job.acknowledgement()] if random.random() < 0.5 else []
    if done := client.txn(when=[job.held], then=[Put(f"done/{job.text}", job.value), *acknowledgement]):
        log(job, done_at=done.revision, **{"is_acknowledged": True} if acknowledgement else {})


def consume(client: Any, queue: Any, random: Random, stop: Event) -> None:
    while not stop.is_set():
        job, end = None, "success"
        try:
            with queue.take(attempts=ATTEMPTS, stop=stop, ttl=TTL_S) as job:
                if job:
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
    stop = Event()
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    workers = [pool.submit(consume, client, queue, Random(f"{seed} {number}"), stop) for number in range(WORKERS)]
    while not (stop.is_set() or wait(workers, 0.05, FIRST_EXCEPTION).done):
        pass
    wait(workers, Random(seed).choice((0, 5)))  # a deployment gives the jobs back, or lets them end
    os.write(1, f"{json.dumps({'closed': os.getpid()})}\n".encode())
    client.close()
    for error in filter(None, (worker.exception() for worker in workers)):
        print_exception(error)
        os._exit(1)
    os._exit(0)


if __name__ == "__main__":
    main(*sys.argv[1:])

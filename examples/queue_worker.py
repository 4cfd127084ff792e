"""Works on a queue until SIGTERM or Ctrl-C.  It finishes its job first; a second signal gives the job back at once.

Start a member (make run), and .venv/bin/python examples/queue_worker.py in several terminals.  Then add a job:
.venv/bin/python -c 'import actcd; actcd.Client().queue("/naps").put("2.5")'
"""

import logging
import signal
import sys
import threading
import time

from actcd import Client
from actcd.client import EtcdError, Job

logging.basicConfig(level=logging.INFO, format="%(message)s")
log, stop = logging.getLogger("worker"), threading.Event()


def work(job: Job) -> None:
    """Stand for your work.  It must be safe to repeat."""
    log.info("beginning %s, attempt %d", job.text, job.attempt)
    time.sleep(float(job.text))


def shut_down(_number: int, _frame: object) -> None:
    """End the wait for a job.  SystemExit within a block counts as no attempt."""
    if stop.is_set():
        sys.exit()
    stop.set()
    log.info("stopping")


for number in (signal.SIGTERM, signal.SIGINT):
    signal.signal(number, shut_down)

with Client() as client:  # finds the members by $ETCD_ENDPOINTS, or one on this machine
    naps = client.queue("/naps")
    while not stop.is_set():
        try:
            with naps.take(attempts=5, stop=stop) as job:
                if job:
                    work(job)
        except EtcdError as error:
            log.warning("%s", error)
            time.sleep(1)
        except Exception:
            log.exception("the job has failed")

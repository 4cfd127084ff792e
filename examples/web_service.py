"""A web service with feature flags, a registration, and a job that only one of its instances runs.

Start a member (make run) and, with another port for each instance:

    ADDRESS=127.0.0.1:8000 gunicorn --preload --workers 2 --bind 127.0.0.1:8000 --chdir examples web_service:app
    actcd put /flags/greeting '"hello"'

With --preload, gunicorn's main process holds the registration and runs the job.  Each worker has its own flags.
"""

import atexit
import json
import logging
import os
import threading
import time

from actcd import Client
from actcd.client import Put

address = os.environ["ADDRESS"]
client = Client()  # finds the members by $ETCD_ENDPOINTS, or one on this machine
atexit.register(client.close)
flags = client.cache(prefix="/flags/")
client.register(f"/services/web/{address}", f"http://{address}")
election = client.election("/jobs/report")


def report(stop):
    """Write a report each second, until this instance no longer leads."""
    while not stop.wait(1):
        text = json.dumps({"by": address, "at": time.time(), "instances": client.count(prefix="/services/web/")})
        client.txn(when=[election.held], then=[Put("/report", text)])


def stand_for_election():
    """Stay a candidate until the client is closed.  run() outlasts the store's trouble, but raises other errors."""
    while True:
        try:
            return election.run(report, address)
        except Exception:
            logging.getLogger(__name__).exception("the report has failed; another instance may take over")
            time.sleep(5)


threading.Thread(target=stand_for_election, daemon=True).start()


def app(environ, start_response):
    if environ["PATH_INFO"] == "/ready":
        status, body = ("200 OK", "ready") if flags.is_current else ("503 Service Unavailable", "stale flags")
    else:
        status, body = "200 OK", {key.removeprefix("/flags/"): item.json() for key, item in flags.items()}
    start_response(status, [("Content-Type", "application/json"), ("X-Worker", str(os.getpid()))])
    return [json.dumps(body).encode()]

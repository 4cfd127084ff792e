"""A web service with feature flags, a registration, and a job that only one of its instances runs.

Start a member (make run) and, with another port for each instance:

    ADDRESS=127.0.0.1:8000 gunicorn --preload --workers 2 --bind 127.0.0.1:8000 --chdir examples web_service:app
    actcd put /flags/greeting '"hello"'

With --preload, gunicorn's main process holds the registration and runs the job.  Each worker has its own flags.
The service starts and stays ready while the store is down.  It then has the flags that it saw last, or their defaults.
"""

import atexit
import json
import logging
import os
import threading
import time
from contextlib import suppress

from actcd import Client
from actcd.client import Put

DEFAULTS = {"greeting": "welcome"}

address = os.environ["ADDRESS"]
client = Client()  # finds the members by $ETCD_ENDPOINTS, or one on this machine
atexit.register(client.close)
flags = client.cache(prefix="/flags/", wait=False)
client.register(f"/services/web/{address}", f"http://{address}", wait=False)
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


def read_flags():
    """Return all flags.  One that is not JSON keeps its default, so that a typing error fails no request."""
    values = dict(DEFAULTS)
    for key, item in flags.items():
        with suppress(ValueError):
            values[key.removeprefix("/flags/")] = item.json()
    return values


def app(environ, start_response):
    # The probe succeeds with stale flags, too.  Otherwise an outage of the store would take all instances out.
    body = {"flags_are_current": flags.is_current} if environ["PATH_INFO"] == "/ready" else read_flags()
    start_response("200 OK", [("Content-Type", "application/json"), ("X-Worker", str(os.getpid()))])
    return [json.dumps(body).encode()]

"""Clients and nodes that an application creates at its import, under the real uWSGI."""

import json
import os
import signal
import socket
import subprocess
import sys
from contextlib import closing, contextmanager
from http.client import HTTPConnection

import pytest

from actcd import Client
from tests.e2e.harness import ROOT, wait_for

pytestmark = [pytest.mark.e2e, pytest.mark.client]

PROGRAM = (ROOT / "build/green/bin/uwsgi", f"--home={sys.prefix}")
MODULE = ("env", f"PYTHONPATH={ROOT / 'build/pyuwsgi'}", sys.executable, "-c", "import pyuwsgi; pyuwsgi.run()")

WITH_A_CACHE = """
import json, os, threading
from actcd import Client

client = Client(**json.loads(os.environ["OPTIONS"]), timeout=60)
flags = client.cache(prefix="/flags/")

def application(environment, respond):
    flags.wait_for(client.put("/flags/worker", os.getpid()))
    respond("200 OK", [])
    return [flags["/flags/worker"].value]
"""

BUSY = """
def spin(master=os.getpid()):
    while os.getpid() == master:
        pass

threading.Thread(target=spin, daemon=True).start()
"""

MULE = """
import os, time
from app import client

client.put(os.environ["MULE_KEY"], "runs")
time.sleep(600)
"""

WITH_A_NODE = """
import contextlib, json, os, socket
from actcd import Node

node = Node("data").start()

def application(environment, respond):
    ports = []
    for descriptor in range(1024):
        with contextlib.suppress(OSError, IndexError):
            opened = socket.socket(fileno=descriptor)
            address, _ = opened.getsockname(), opened.detach()
            ports.append(address[1])
    respond("200 OK", [])
    return [json.dumps([node.port in ports, int(environment["SERVER_PORT"]) in ports]).encode()]
"""


@contextmanager
def uwsgi(folder, application, arguments, command=PROGRAM, **variables):
    """Run *application*, and yield a function that returns its next response."""
    (folder / "app.py").write_text(application)
    log = folder / "uwsgi.log"
    with socket.create_server(("127.0.0.1", 0)) as listener, log.open("w") as output:

        def get():
            with closing(HTTPConnection(*listener.getsockname(), timeout=30)) as connection:
                connection.request("GET", "/")
                return json.load(connection.getresponse())

        with subprocess.Popen(
            [*command, f"--http-socket=fd://{listener.fileno()}", *arguments.split()],
            cwd=folder,
            env=os.environ | variables,
            pass_fds=[listener.fileno()],
            stdout=output,
            stderr=output,
            start_new_session=True,
        ) as process:
            try:
                yield get
            finally:
                os.killpg(process.pid, signal.SIGKILL)
    assert "Segmentation Fault" not in log.read_text()


@pytest.mark.parametrize(
    ("command", "arguments"),
    [(PROGRAM, ""), (PROGRAM, "--threads=4"), (PROGRAM, "--py-call-uwsgi-fork-hooks"), (MODULE, "")],
    ids=["default", "threads", "hooks", "pyuwsgi"],
)
def test_workers_serve_although_a_thread_of_their_master_is_busy(command, arguments, secure_options, tmp_path):
    arguments = f"--module=app --master {arguments}"
    with uwsgi(tmp_path, WITH_A_CACHE + BUSY, arguments, command, OPTIONS=secure_options) as get:
        workers = []
        for _ in range(3):
            workers.append(get())
            os.kill(workers[-1], signal.SIGKILL)
        assert len(set(workers)) == 3


@pytest.mark.parametrize(
    "arguments",
    [
        "--module=app --processes=2",
        "--module=app --master --lazy-apps",
        "--module=app --master --shared-import=app",
        "--module=app --master --spooler=jobs",
        "--module=app --master --mules=2",
        "--mount=/=app:application --master --manage-script-name",
    ],
)
def test_other_ways_to_run_uwsgi_serve(arguments, secure_options, tmp_path):
    with uwsgi(tmp_path, WITH_A_CACHE, arguments, OPTIONS=secure_options) as get:
        for _ in range(10):
            assert get() > 0


@pytest.mark.parametrize("source", ["argument", "file", "variable"])
def test_a_mule_uses_the_client_of_its_master(source, secure_options, tmp_path):
    (tmp_path / "mule.py").write_text(MULE)
    (tmp_path / "mule.ini").write_text("[uwsgi]\nmule = mule.py\n")
    argument = {"argument": "--mule=mule.py", "file": "--ini=mule.ini"}.get(source, "")
    variables = {"UWSGI_MULE": "mule.py"} if source == "variable" else {}
    key = f"/mules/{source}"
    with (
        Client(**json.loads(secure_options), timeout=60) as client,
        uwsgi(tmp_path, WITH_A_CACHE, f"--module=app {argument}", OPTIONS=secure_options, MULE_KEY=key, **variables),
    ):
        wait_for(lambda: client.get(key), 30, "the mule has written")


def test_a_worker_has_no_port_of_its_masters_node(tmp_path):
    with uwsgi(tmp_path, WITH_A_NODE, "--module=app --master") as get:
        assert get() == [False, True]

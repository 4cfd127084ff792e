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


GREEN = """
from gevent import monkey

monkey.patch_all()
import gevent, uwsgi

uwsgi.post_fork_hook = gevent.reinit  # otherwise gevent's own resolver may hang in a worker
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
        "--module=app --master --lazy-apps --spooler=jobs",
        "--module=app --master --lazy-apps --mules=2",
        "--mount=/=app:application --master --lazy-apps --manage-script-name",
    ],
)
def test_other_ways_to_run_uwsgi_serve(arguments, secure_options, tmp_path):
    with uwsgi(tmp_path, WITH_A_CACHE, arguments, OPTIONS=secure_options) as get:
        for _ in range(10):
            assert get() > 0


@pytest.mark.parametrize(
    ("arguments", "variables"),
    [
        ("--module=app --mules=2", {}),
        ("--module=app --ini=mule.ini", {}),
        ("--module=app", {"UWSGI_MULES": "1"}),
        ("--module=app --spooler=jobs", {}),
        ("--mount=/=app:application", {}),
    ],
)
def test_a_master_with_a_thread_stops_before_it_forks_without_hooks(arguments, variables, secure_options, tmp_path):
    (tmp_path / "mule.ini").write_text("[uwsgi]\nmules = 1\n")
    log = tmp_path / "uwsgi.log"
    with uwsgi(tmp_path, WITH_A_CACHE, f"--master {arguments}", OPTIONS=secure_options, **variables):
        wait_for(lambda: "give uWSGI --lazy-apps" in log.read_text(), 60, "uWSGI has ended")
    assert "spawned" not in log.read_text()


@pytest.mark.parametrize(
    ("at_import", "arguments"),
    [
        ("with client.lock('/migration'): os.wait() if os.fork() else os._exit(0)", "--master"),
        ("registration = client.register('/services/own', ttl=600)", "--master --lazy-apps"),
        ("registration = client.register('/services/first', ttl=600)", ""),
    ],
    ids=["a lock that ends", "lazy", "no master"],
)
def test_green_workers_serve_if_their_master_has_no_lease(at_import, arguments, secure_options, tmp_path):
    application, arguments = GREEN + WITH_A_CACHE + at_import, f"--module=app --gevent=10 --processes=2 {arguments}"
    with uwsgi(tmp_path, application, arguments, OPTIONS=secure_options, PYTHONPATH=str(ROOT / "build/green")) as get:
        for _ in range(10):
            assert get() > 0
    assert not any(text in (tmp_path / "uwsgi.log").read_text() for text in ("stopping uWSGI", "Traceback"))


@pytest.mark.parametrize("at_import", ["register('/services/green', ttl=600)", "lock('/single', ttl=600).acquire()"])
def test_a_green_master_with_a_lease_is_stopped(at_import, secure_options, tmp_path):
    application, log = f"{GREEN}{WITH_A_CACHE}kept = client.{at_import}", tmp_path / "uwsgi.log"
    variables = {"OPTIONS": secure_options, "PYTHONPATH": str(ROOT / "build/green")}
    with uwsgi(tmp_path, application, "--module=app --gevent=10 --master", **variables):
        wait_for(lambda: "goodbye to uWSGI" in log.read_text(), 60, "uWSGI has ended")
    assert "give uWSGI --lazy-apps" in log.read_text()


def test_a_worker_has_no_port_of_its_masters_node(tmp_path):
    with uwsgi(tmp_path, WITH_A_NODE, "--module=app --master") as get:
        assert get() == [False, True]

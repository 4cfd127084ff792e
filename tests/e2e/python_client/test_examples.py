"""The services in examples/ go on while members die."""

import json
import os
import signal
import subprocess
import sys
import threading
from contextlib import ExitStack, closing, contextmanager, suppress
from http.client import HTTPConnection

import pytest

from actcd import Client
from tests.e2e.cluster import cluster_of
from tests.e2e.harness import ROOT, reserve_port, wait_for

pytestmark = pytest.mark.e2e


def numbers_in(lines):
    return [line.split()[4].strip(",") for line in lines if "has done number" in line]


@pytest.mark.long
@pytest.mark.extended
def test_workers_continue_while_members_are_killed(tmp_path):
    """Both workers continue, one leads, and each number is assigned once."""
    with cluster_of(3, tmp_path, {"unsafe-no-fsync": True}) as cluster:
        endpoints = ",".join(member.endpoint for member in cluster.members)
        lines = {"ann": [], "bob": []}
        with Client(endpoints) as client:
            client.put("/config/pause", "0.01")
            workers = [
                subprocess.Popen(
                    [sys.executable, "-W", "error", ROOT / "examples" / program, name],
                    env={**os.environ, "ETCD_ENDPOINTS": endpoints},
                    stdout=subprocess.PIPE,
                    text=True,
                )
                for name, program in (("ann", "worker.py"), ("bob", "worker_asyncio.py"))
            ]
            readers = [
                threading.Thread(target=lambda told=told, worker=worker: told.extend(worker.stdout))
                for told, worker in zip(lines.values(), workers, strict=True)
            ]
            for each in readers:
                each.start()

            def go_on():
                for told in lines.values():
                    goal = len(numbers_in(told)) + 4
                    wait_for(lambda goal=goal, told=told: len(numbers_in(told)) >= goal, 50, f"both work: {lines}")

            try:
                for member in cluster.members:
                    go_on()
                    member.kill()
                    go_on()
                    cluster.restart(member)
                assert client.count(prefix="/services/") == 2
                wait_for(lambda: sum("leads" in told[-1] for told in lines.values()) == 1, 20, "one of them leads")
            finally:
                for worker in workers:
                    worker.kill()
                    worker.wait()
                for reader, worker in zip(readers, workers, strict=True):
                    reader.join()
                    worker.stdout.close()
    numbers = numbers_in(lines["ann"] + lines["bob"])
    assert len(numbers) == len(set(numbers))


def test_the_queue_worker_outlasts_a_bad_job_and_loses_none_at_its_shutdown(member, other):
    naps, variables = other.queue("/naps"), {**os.environ, "ETCD_ENDPOINTS": member.endpoint}
    command = [sys.executable, "-W", "error", ROOT / "examples" / "queue_worker.py"]
    for nap, is_cut_short in (("0.5", False), ("600", True)):
        naps.put("no number"), naps.put(nap)
        with subprocess.Popen(command, env=variables, stderr=subprocess.PIPE, text=True) as worker:
            assert f"beginning {nap}, attempt 1\n" in worker.stderr
            worker.terminate()
            assert "stopping\n" in worker.stderr
            if is_cut_short:
                worker.terminate()
            worker.stderr.read()
        left = {other.get(job.key).text: job.error for jobs in naps.status() for job in jobs}
        assert (worker.returncode, left) == (0, {"no number": "ValueError"} | ({nap: ""} if is_cut_short else {}))
        other.delete(prefix="/naps/")


class Instance:
    """examples/web_service.py under gunicorn, with two workers."""

    def __init__(self, address, process):
        self.address, self.process = address, process

    def get(self, path):
        with closing(HTTPConnection(self.address, timeout=40)) as connection:
            connection.request("GET", path)
            response = connection.getresponse()
            return response.getheader("X-Worker"), response.status, response.read()

    def wait_for(self, path, status, body):
        """Wait until both workers give this answer, and return their ids.  No response may have the status 500."""
        workers = set()

        def both_have_answered():
            with suppress(ConnectionError):
                worker, *answer = self.get(path)
                assert answer[0] != 500
                if answer == [status, json.dumps(body).encode()]:
                    workers.add(worker)
            return len(workers) == 2

        wait_for(both_have_answered, 60, f"{path} is {body}")
        return workers


@contextmanager
def gunicorn(endpoint, folder, options=("--preload",)):
    with closing(reserve_port()) as reservation:
        address = f"127.0.0.1:{reservation.getsockname()[1]}"
        command = [sys.executable, "-m", "gunicorn", *options, "--workers=2", f"--bind={address}"]
        command += [f"--chdir={ROOT / 'examples'}", "web_service:app"]
        variables = {"ADDRESS": address, "ETCD_ENDPOINTS": endpoint, "PYTHONPATH": str(ROOT / "build" / "green")}
        folders = dict.fromkeys(("HOME", "XDG_RUNTIME_DIR"), str(folder))  # for gunicorn's control socket
        folder.mkdir()
        with subprocess.Popen(command, env=os.environ | variables | folders) as process:
            try:
                yield Instance(address, process)
            finally:
                process.terminate()


@pytest.mark.client
def test_the_web_service_works_under_gunicorn_with_preload(member, make_server, tmp_path):
    """Flags reach each worker and outlast an outage.  The job moves on when its instance ends."""
    server = make_server(member.program)
    with Client(server.endpoint, timeout=40) as client, ExitStack() as stack:

        def wait_for_report(by, instances):
            def is_written():
                report = client.get("/report")
                return report and (report.json()["by"], report.json()["instances"]) == (by.address, instances)

            wait_for(is_written, 60, f"a report by {by.address}")

        client.put("/flags/greeting", '"blue"')
        first = stack.enter_context(gunicorn(server.endpoint, tmp_path / "first"))
        wait_for_report(first, 1)
        first.wait_for("/", 200, {"greeting": "blue"})
        second = stack.enter_context(gunicorn(server.endpoint, tmp_path / "second"))
        wait_for_report(first, 2)
        client.put("/flags/greeting", '"green"')
        for instance in (first, second):
            instance.wait_for("/", 200, {"greeting": "green"})
        server.kill()
        second.wait_for("/ready", 200, {"flags_are_current": False})
        second.wait_for("/", 200, {"greeting": "green"})
        server.start()
        second.wait_for("/ready", 200, {"flags_are_current": True})
        first.process.terminate()
        assert first.process.wait(60) == 0
        wait_for_report(second, 1)


@pytest.mark.client
@pytest.mark.parametrize("options", [(), ("--preload",)])
def test_the_web_service_starts_and_replaces_a_worker_during_an_outage(options, member, make_server, tmp_path):
    server = make_server(member.program)
    with Client(server.endpoint, timeout=40) as client:
        for name, value in {"greeting": '"hello"', "unquoted": "hello", "binary": b"\xff"}.items():
            client.put(f"/flags/{name}", value)
        server.kill()
        with gunicorn(server.endpoint, tmp_path / "service", options) as service:
            killed, kept = service.wait_for("/", 200, {"greeting": "welcome"})
            os.kill(int(killed), signal.SIGKILL)
            workers = service.wait_for("/ready", 200, {"flags_are_current": False})
            assert workers & {killed, kept} == {kept}
            server.start()
            assert service.wait_for("/", 200, {"greeting": "hello"}) == workers
            wait_for(lambda: client.count(prefix="/services/web/") and client.get("/report"), 60, "the job runs")

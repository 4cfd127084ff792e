"""Compose reads the Compose file, and its services run as it describes them."""

import json
import re
import shutil
import signal
import time
from contextlib import ExitStack, closing

import pytest

from actcd import Client
from actcd.extensions.archive_start import INSTALLED_VARIABLE
from tests.deploy.machines import IMAGE_ENTRYPOINT, IMAGE_ENVIRONMENT, PATIENCE_S, Machine, run
from tests.e2e.client_writer import ClientWriter
from tests.e2e.harness import ROOT, wait_for

pytestmark = pytest.mark.deploy


def project_in(folder):
    return json.loads(run("docker-compose", "-f", folder / "compose.yaml", "config", "--format=json").stdout)


def test_only_the_step_of_the_installation_declares_the_first_start(tmp_path):
    def declared():
        return {each["environment"][INSTALLED_VARIABLE] for each in project_in(folder)["services"].values()}

    folder = shutil.copytree(ROOT / "deploy/compose", tmp_path / "compose", ignore=shutil.ignore_patterns(".env"))
    assert declared() == {""}
    run("sh", "-c", re.search(r"echo .*", (folder / "compose.yaml").read_text())[0], cwd=folder)
    [installed_at] = declared()
    assert abs(int(installed_at) - time.time()) < PATIENCE_S


def test_the_services_found_a_cluster_and_replace_a_lost_volume(network, tmp_path):
    project = project_in(ROOT / "deploy/compose")
    services, machines = project["services"], {}
    assert len(project["volumes"]) == 2 * len(services) == 6

    def is_healthy(name):
        return machines[name].execute(*services[name]["healthcheck"]["test"][1:], check=False).returncode == 0

    def complete():
        for name in services:
            wait_for(lambda name=name: is_healthy(name), PATIENCE_S, f"{name} is healthy; see {tmp_path}")
        machines["a"].execute("actcd", "cluster", "wait", "--timeout=2m")

    with ExitStack() as stack:
        for name, service in services.items():
            assert (ROOT / "Containerfile").samefile("{context}/{dockerfile}".format(**service["build"]))
            machine = stack.enter_context(closing(Machine(network, service["hostname"], tmp_path / f"{name}.log")))
            machine.environment = {**IMAGE_ENVIRONMENT, **service["environment"]}
            for volume in service["volumes"]:
                (tmp_path / volume["source"]).mkdir(exist_ok=True)  # the source of a bind is absolute
                machine.mounts.append((tmp_path / volume["source"], volume["target"], volume.get("read_only")))
            machines[name] = machine
        network.publish([(machine.address, name) for name, machine in machines.items()])
        machines["a"].start(IMAGE_ENTRYPOINT)
        wait_for(lambda: machines["a"].page(2381, "/livez")[0] == 200, PATIENCE_S, "a runs")
        assert not is_healthy("a")
        for name in "bc":
            machines[name].start(IMAGE_ENTRYPOINT)
        complete()
        assert machines["a"].execute("actcd", "put", "greeting", "hello").stdout == "OK\n"

        endpoints = [f"{machines[name].address}:{services[name]['ports'][0]['target']}" for name in services]
        with ClientWriter(lambda: endpoints, lambda some: Client(some, timeout=30.0)) as writer:
            writer.assert_nothing_is_lost()
            machines["b"].signal(signal.SIGKILL)
            machines["b"].process.wait()
            shutil.rmtree(tmp_path / "data-b")
            (tmp_path / "data-b").mkdir()
            machines["b"].start(IMAGE_ENTRYPOINT)
            complete()
            writer.assert_nothing_is_lost()

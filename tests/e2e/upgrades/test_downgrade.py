"""A downgrade of the cluster: it is validated, enabled, survives a kill, and is cancelled."""

from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Final

import grpc
import pytest

from actcd.proto import rpc_pb2 as pb
from tests.e2e.client import CALL_TIMEOUT_S, Stubs, connect
from tests.e2e.harness import Server, actcd, running, wait_for
from tests.e2e.releases import etcd

pytestmark = pytest.mark.e2e

VALIDATE, ENABLE, CANCEL = pb.DowngradeRequest.VALIDATE, pb.DowngradeRequest.ENABLE, pb.DowngradeRequest.CANCEL
FORMAT: Final = "INVALID_ARGUMENT: etcdserver: wrong downgrade target version format"
TARGET: Final = "INVALID_ARGUMENT: etcdserver: invalid downgrade target version"
UNDER_WAY: Final = "FAILED_PRECONDITION: etcdserver: cluster has a downgrade job in progress"

STEPS: Final = (
    (CANCEL, "", "OK"),
    (VALIDATE, "3.6.0", "OK"),
    (VALIDATE, "3.6", "OK"),
    (VALIDATE, "3.6.5-rc.1", "OK"),
    (VALIDATE, "nonsense", FORMAT),
    (VALIDATE, "v3.6", FORMAT),
    (VALIDATE, "3.7.0", TARGET),
    (VALIDATE, "3.8.0", TARGET),
    (ENABLE, "3.5.0", TARGET),
    (ENABLE, "3.6.0", "OK"),
    (VALIDATE, "3.6.0", UNDER_WAY),
    (ENABLE, "3.6.0", UNDER_WAY),
    (CANCEL, "", "OK"),
    (CANCEL, "", "OK"),
    (VALIDATE, "3.6.0", "OK"),
)
"""Action, target version and result of each step."""


def end(client: Stubs, action: pb.DowngradeRequest.DowngradeAction, version: str) -> str:
    """Send the request and return its result."""
    request = pb.DowngradeRequest(action=action, version=version)
    try:
        client.maintenance.Downgrade(request, timeout=CALL_TIMEOUT_S)
    except grpc.RpcError as error:
        return f"{error.code().name}: {error.details()}"
    return "OK"


@pytest.fixture(params=[actcd, pytest.param(partial(etcd, "3.7"), marks=pytest.mark.reference)], ids=["actcd", "etcd"])
def server(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Server]:
    """One server whose cluster has a version."""
    program = request.param()
    # The version must not fall between two requests, however slow the machine is.
    settings = {"downgrade-check-time": "1h"} if program.name == "actcd" else {}
    with running(Server(program, tmp_path, settings)) as started:
        wait_for(lambda: started.versions()["etcdcluster"] == "3.7.0", 10.0, "the cluster's version")
        yield started


def test_downgrade_requests_have_etcds_results(server: Server) -> None:
    with connect(server.endpoint) as client:
        for number, (action, version, want) in enumerate(STEPS):
            assert end(client, action, version) == want, (number, version)


def test_a_downgrade_survives_a_kill_and_can_be_cancelled(tmp_path: Path) -> None:
    """A downgrade lowers the cluster version for older members, and survives a kill.

    After its end the version rises.
    """
    with running(Server(actcd(), tmp_path, {"downgrade-check-time": "200ms"})) as server:
        wait_for(lambda: server.versions()["etcdcluster"] == "3.7.0", 10.0, "the cluster's version")
        with connect(server.endpoint) as client:
            assert end(client, ENABLE, "3.6.0") == "OK"
        wait_for(lambda: server.versions()["etcdcluster"] == "3.6.0", 20.0, "the fall of the version")
        server.kill()
        server.start()
        with connect(server.endpoint) as client:
            status = client.maintenance.Status(pb.StatusRequest(), timeout=CALL_TIMEOUT_S)
            assert (status.downgradeInfo.enabled, status.downgradeInfo.targetVersion) == (True, "3.6.0")
            assert server.versions()["etcdcluster"] == "3.6.0"
            client.kv.Put(pb.PutRequest(key=b"k", value=b"v"), timeout=CALL_TIMEOUT_S)
            assert end(client, CANCEL, "") == "OK"
            assert not client.maintenance.Status(pb.StatusRequest(), timeout=CALL_TIMEOUT_S).downgradeInfo.enabled
        wait_for(lambda: server.versions()["etcdcluster"] == "3.7.0", 20.0, "the rise of the version")

"""An application and actcd in the same environment do not affect each other."""

from __future__ import annotations

import os
import subprocess
import sys
from typing import TYPE_CHECKING, Final

import pytest

from tests.e2e.harness import ROOT
from tests.e2e.installation.installer import uv

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.e2e

THEIRS: Final = ("aetcd", "etcd3", "google-cloud-secret-manager", "google-cloud-storage", "grpcio-status", "pytest")
"""Other etcd clients have the same messages, proto-plus is the module ``proto``, the rest pins protobuf and grpcio."""

PACKAGES: Final = ("config", "core", "proto", "services")
"""Names of packages in applications that are also names of folders of actcd."""

APPLICATION: Final = """
import asyncio

import aetcd
import config
import core
import grpc
import proto
import services
from google.auth.credentials import AnonymousCredentials
from google.cloud import storage
from google.rpc.status_pb2 import Status
from grpc_status import rpc_status

from actcd import Node


def test_all_that_it_uses_works():
    assert {each.OWNER for each in (config, core, proto, services)} == {"the application"}
    assert storage.Client("project", AnonymousCredentials()).bucket("backups").path == "/b/backups"
    assert rpc_status.to_status(Status(code=5)).code is grpc.StatusCode.NOT_FOUND
    with Node() as node:
        assert asyncio.run(put_and_get(node.endpoint)) == b"hello"


async def put_and_get(endpoint):
    host, _, port = endpoint.rpartition(":")
    async with aetcd.Client(host, int(port)) as client:
        await client.put(b"greeting", b"hello")
        return (await client.get(b"greeting")).value
"""

SECRETS: Final = """
import proto
from google.cloud import secretmanager

from actcd import Node


def test_the_module_proto_is_still_that_of_proto_plus():
    assert issubclass(secretmanager.Secret, proto.Message)
    with Node() as node:
        assert node.endpoint
"""


OLD: Final = """
import etcd3

from actcd import Node


def test_a_client_that_needs_protobuf_without_its_c_code():
    with Node() as node:
        client = etcd3.client(port=node.port)
        client.put("greeting", "hello")
        with client.lock("door"):
            assert client.get("greeting")[0] == b"hello"
"""


def write_application(folder: Path) -> None:
    """Write applications: one has packages with the names of actcd's folders, the others have none."""
    for package in PACKAGES:
        (folder / "own" / package).mkdir(parents=True)
        (folder / "own" / package / "__init__.py").write_text('OWNER = "the application"\n')
    (folder / "own" / "test_application.py").write_text(APPLICATION)
    (folder / "old").mkdir()
    (folder / "old" / "test_old.py").write_text(OLD)
    (folder / "secrets").mkdir()
    (folder / "secrets" / "test_secrets.py").write_text(SECRETS)


@pytest.mark.extended
@pytest.mark.long
def test_an_application_and_actcd_share_an_environment(tmp_path: Path) -> None:
    """Both can use the same versions of protobuf and grpcio, and their files and names do not collide."""
    python = str(tmp_path / "environment" / "bin" / "python")
    made = uv("venv", "--python", sys.executable, str(tmp_path / "environment"))
    assert made.returncode == 0, made.stderr
    if uv("pip", "install", "--dry-run", "--python", python, *THEIRS).returncode:
        pytest.skip(f"{', '.join(THEIRS)} cannot be had here")
    for requirements in (THEIRS, (str(ROOT),)):
        installed = uv("pip", "install", "--python", python, *requirements)
        assert installed.returncode == 0, installed.stderr
    checked = uv("pip", "check", "--python", python)
    assert checked.returncode == 0, checked.stderr
    write_application(tmp_path)
    for folder in ("own", "secrets", "old"):
        command = [python, "-m", "pytest", "-q", "-p", "no:cacheprovider"]
        protobuf = {"PROTOCOL_BUFFERS_PYTHON_IMPLEMENTATION": "python"} if folder == "old" else {}
        environment = {**os.environ, **protobuf}
        tested = subprocess.run(
            command, cwd=tmp_path / folder, env=environment, capture_output=True, text=True, check=False
        )
        assert tested.returncode == 0, tested.stdout

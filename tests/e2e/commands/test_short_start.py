"""A short command loads no large module that it can do without."""

import os
import subprocess
import sys

import pytest

from tests.e2e.harness import ACTCD, LONG_TIMEOUTS, Program, Server, real_etcd, running

pytestmark = pytest.mark.e2e


@pytest.mark.parametrize("program", [lambda: Program("actcd", ACTCD), real_etcd], ids=["actcd", "etcd"])
def test_a_successful_put_needs_no_decoder_of_headers(program, tmp_path):
    """The client knows the usual headers of these two servers, but not those of `engine: grpcio`."""
    with running(Server(program(), tmp_path)) as server:
        command = [sys.executable, "-X", "importtime", "-m", "actcd", "put", "a", "b", "--endpoints", server.endpoint]
        done = subprocess.run(command, env=os.environ | LONG_TIMEOUTS, capture_output=True, text=True, check=True)
    loaded = {line.rpartition("|")[2].strip() for line in done.stderr.splitlines()}
    assert "actcd.client.headers" in loaded
    assert not loaded & {"dataclasses", "hpack", "logging", "pathlib"}

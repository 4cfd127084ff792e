"""A short command loads no large module that it can do without."""

import os
import subprocess
import sys

import pytest

from tests.e2e.harness import LONG_TIMEOUTS, Server, actcd, real_etcd, running

pytestmark = pytest.mark.e2e


@pytest.mark.parametrize("program", [actcd, real_etcd])
def test_a_successful_put_needs_no_decoder_of_headers(program, tmp_path):
    with running(Server(program(), tmp_path)) as server:
        command = [sys.executable, "-X", "importtime", "-m", "actcd", "put", "a", "b", "--endpoints", server.endpoint]
        done = subprocess.run(command, env=os.environ | LONG_TIMEOUTS, capture_output=True, text=True, check=True)
    loaded = {line.rpartition("|")[2].strip() for line in done.stderr.splitlines()}
    assert "actcd.client.headers" in loaded
    assert not loaded & {"dataclasses", "hpack", "logging", "pathlib"}

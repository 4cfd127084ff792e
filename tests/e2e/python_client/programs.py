"""Programs in an interpreter of their own, which also has gevent and the other libraries of `make test-client`."""

import os
import subprocess
import sys

from tests.e2e.harness import ROOT


def output_of(program, *arguments):
    environment = {**os.environ, "PYTHONPATH": str(ROOT / "build" / "green")}
    command = [sys.executable, "-W", "ignore", "-c", program, *arguments]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=200, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout

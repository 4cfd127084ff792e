"""Namespaces of Linux, for tests that need a host of their own."""

import shutil
import subprocess

import pytest


def namespace(*kinds):
    """Return the command that runs a program in new namespaces; skip the test if that is not allowed."""
    command = ("unshare", "--map-root-user", *kinds)
    if not shutil.which("unshare") or subprocess.run([*command, "true"], check=False, capture_output=True).returncode:
        pytest.skip("needs namespaces")
    return command

"""For tests that need /proc, /dev/full, /dev/shm, fallocate, or other loopback addresses than 127.0.0.1."""

import sys

import pytest

needs_linux = pytest.mark.skipif(sys.platform != "linux", reason="needs Linux")

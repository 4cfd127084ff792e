"""A mark for tests that cannot run with ACTCD_TESTS=compiled."""

import os

import pytest

needs_sources = pytest.mark.skipif(
    os.environ.get("ACTCD_TESTS") == "compiled", reason="compiled functions cannot be traced or replaced"
)

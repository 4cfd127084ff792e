"""The hook by which our pytest plugin keeps a test from writing to a real cluster (actcd/testing/real_stores.py)."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.client.endpoints import Endpoint

check_write: Callable[[list[Endpoint], object], None] | None = None
"""Gets the client's endpoints and each request that may write, and may raise.  None outside of tests with a fixture."""

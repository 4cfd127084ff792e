"""The browser."""

from __future__ import annotations

import os
import shutil
from typing import TYPE_CHECKING, Any, Final

import pytest

if TYPE_CHECKING:
    from collections.abc import Iterator

BROWSERS: Final = ("chromium", "google-chrome", "chromium-browser")


@pytest.fixture(scope="module")
def browser() -> Iterator[Any]:
    """Start Chromium. It resolves all names below .example to this machine, as after DNS rebinding."""
    program = next(filter(None, map(shutil.which, BROWSERS)), None)
    arguments = ["--host-resolver-rules=MAP *.example 127.0.0.1", *(["--no-sandbox"] if os.geteuid() == 0 else [])]
    with pytest.importorskip("playwright.sync_api").sync_playwright() as driver:
        started = driver.chromium.launch(executable_path=program, args=arguments)
        yield started
        started.close()

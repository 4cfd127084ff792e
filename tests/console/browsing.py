"""Opens pages in the browser."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from collections.abc import Iterator

playwright: Any = pytest.importorskip("playwright.sync_api")
expect = playwright.expect
expect.set_options(timeout=20_000)


@contextmanager
def visiting(browser: Any, url: str, **options: Any) -> Iterator[Any]:
    """Open *url* in a new browser context. An exception in the page, or a violation of its policy, fails the test."""
    faults: list[str] = []
    with browser.new_context(**options) as context:
        context.set_default_timeout(20_000)
        page = context.new_page()
        page.on("pageerror", lambda error: faults.append(str(error)))
        page.on("console", lambda said: faults.append(said.text) if "Content Security Policy" in said.text else None)
        page.goto(url)
        yield page
    assert faults == []

"""Opens pages in the browser."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, Final

import pytest

if TYPE_CHECKING:
    from collections.abc import Iterator

playwright: Any = pytest.importorskip("playwright.sync_api")
expect = playwright.expect
expect.set_options(timeout=20_000)

CONSOLE: Final = "actcd.extensions.console.actor:ConsoleActor"
PHONE: Final = {"width": 360, "height": 740}
_JSON: Final = {"content-type": "application/json"}


def extension(**options: object) -> dict[str, object]:
    """Return the settings of a member with a console."""
    return {"extensions": [{"actor": CONSOLE, "options": options}], "bcrypt-cost": 4}


def log_in_by_hand(page: Any, name: str, password: str) -> None:
    page.get_by_label("Name").fill(name)
    page.get_by_label("Password").fill(password)
    page.get_by_role("button", name="Log in").click()


def button(within: Any, name: str) -> Any:
    return within.get_by_role("button", name=name, exact=True)


def ask(page: Any, name: str, **question: object) -> tuple[int, Any]:
    """Send a request with the page's session, without the page's own checks; return its status, and JSON or text."""
    response = page.request.post(page.url.partition("#")[0] + f"api/{name}", data=question or "{}", headers=_JSON)
    return response.status, response.json() if response.ok else response.text()


def expect_no_overflow(page: Any) -> None:
    """Neither the page nor a dialog scrolls sideways."""
    boxes = "[document.documentElement, ...document.querySelectorAll('dialog')]"
    assert page.evaluate(f"{boxes}.every((box) => box.scrollWidth <= box.clientWidth)")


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

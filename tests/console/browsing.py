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


def new_tab(context: Any, url: str) -> Any:
    page = context.new_page()
    page.goto(url)
    return page


def set_hidden(page: Any, *, is_hidden: bool) -> None:
    """Imitate a change of the visible tab, because all tabs of a headless browser are visible."""
    script = """(value) => {
        Object.defineProperty(document, "hidden", { value, configurable: true });
        document.dispatchEvent(new Event("visibilitychange"));
    }"""
    page.evaluate(script, is_hidden)


def wait_for_responses(page: Any, name: str) -> None:
    """Wait until the page has handled a response to a request that it repeats, and that it sends from now on."""
    for _ in range(2):
        page.wait_for_event("request", lambda request: request.url.endswith(f"/api/{name}"))


def follow(page: Any) -> None:
    button(page, "Follow live").click()
    expect(page.locator(".live").get_by_role("status")).to_contain_text("newest first")


@contextmanager
def visiting(browser: Any, url: str, **options: Any) -> Iterator[Any]:
    """Open *url* in a new browser context. An exception in the page, or a violation of its policy, fails the test."""
    faults: list[str] = []
    with browser.new_context(**options) as context:
        context.set_default_timeout(20_000)
        context.on("weberror", lambda fault: faults.append(str(fault.error)))
        context.on("console", lambda said: faults.append(said.text) if "Content Security Policy" in said.text else None)
        yield new_tab(context, url)
    assert faults == []

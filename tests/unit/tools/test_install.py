"""Progress messages while pip or uv installs a fresh checkout."""

from __future__ import annotations

import io

import pytest

from tools.install import follow

PIP = (
    "Obtaining file:///src\n",
    "  Installing build dependencies: started\n",
    "Collecting bcrypt==5.0.0 (from actcd==0.1.0)\n",
    "  Downloading bcrypt-5.0.0-cp39-abi3-manylinux_2_34_x86_64.whl.metadata (10 kB)\n",
    "Installing collected packages: sortedcontainers, bcrypt, actcd\n",
)
UV = (
    "Resolved 25 packages in 1.01s\n",
    "   Building actcd @ file:///src\n",
    "Downloading bcrypt (1.3MiB)\n",
    " Downloaded bcrypt\n",
    "Prepared 25 packages in 5s\n",
    " + bcrypt==5.0.0\n",
)
STEPS = ("preparing the build", "fetching bcrypt", "unpacking")


class Terminal(io.StringIO):
    """A stream that claims to be a terminal."""

    def isatty(self) -> bool:
        return True


@pytest.mark.parametrize("lines", [PIP, UV], ids=["pip", "uv"])
@pytest.mark.parametrize("kind", [io.StringIO, Terminal])
def test_each_step_is_shown(kind: type[io.StringIO], lines: tuple[str, ...]) -> None:
    """A terminal shows the current step in a single line, which is cleared at the end. A log has all steps."""
    clock_s, screen = iter(range(10)), kind()
    assert follow(lines, screen, lambda: next(clock_s)) == list(lines)
    shown = [f"{number + 1:4} s  {step}" for number, step in enumerate(STEPS)]
    if screen.isatty():
        assert screen.getvalue().split("\r\x1b[K") == ["", *shown, ""]
    else:
        assert screen.getvalue().splitlines() == shown

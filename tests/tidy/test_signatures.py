"""Programs that were written against the released Python API keep working."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tools.signatures import breaks

RECORDED = Path(__file__).with_name("signatures.txt")


def test_the_released_signatures_are_kept():
    present = subprocess.check_output([sys.executable, "-m", "tools.signatures"], cwd=RECORDED.parents[2], text=True)
    assert list(breaks(RECORDED.read_text().splitlines()[1:], present.splitlines())) == []


def test_the_record_is_of_this_version_or_the_one_before():
    versions = re.findall(r"^## (\d\S*)", (RECORDED.parents[2] / "CHANGELOG.md").read_text(), re.MULTILINE)
    recorded = re.search(r"the API of (\S+)", RECORDED.read_text())[1]
    assert recorded in versions[:2], "record the last release, as CONTRIBUTING.md says"


@pytest.mark.parametrize("new", ["f(a, b=b'', d=1, *, c=0, e=2)", "f(a=1, b=b'', c=0)", "f(a, b=b'', *d, c=0, **e)"])
def test_an_addition_is_no_break(new):
    assert not list(breaks(["f(a, b=b'', *, c=0)"], [new, "g(a)"]))


@pytest.mark.parametrize(
    ("old", "new"),
    [
        *(("f(a, b=b'')", new) for new in ("g(a, b=b'')", "f", "f(a)", "f(a, b)", "f(a, b=None)", "f(c, b=b'')")),
        *(("f(a, b)", new) for new in ("f(b, a)", "f(a, *, b)", "f(a, /, b)", "f(a, b, c)", "f(a, b) -> awaited")),
        ("f(*a)", "f(b=1, *a)"),
        ("f(**a)", "f()"),
    ],
)
def test_a_change_that_fails_a_program_is_a_break(old, new):
    assert list(breaks([old], [new]))

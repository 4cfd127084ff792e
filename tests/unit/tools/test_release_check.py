"""The release check, on a small repository whose targets record their calls."""

import re
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.suites import MARKS
from tools.release_check.__main__ import ROOT, main
from tools.release_check.parts import PARTS, Part
from tools.release_check.results import summary_of

MAKEFILE = """
compiled:
\ttest ! -e build/$@-fails
suite sim docs:
\techo $@ $(ONLY) $(MINUTES) $(FROM) >> build/calls
\ttest ! -e build/$@-fails
"""
SMALL = Part("suite", "suite", 2), Part("sim", "sim", 2, ("MINUTES", 4)), Part("docs", "docs", 2, reads_documents=True)


class Checkout:
    def __init__(self, root):
        self.root = root
        (root / "build").mkdir()
        (root / "Makefile").write_text(MAKEFILE)
        (root / ".gitignore").write_text("build/")
        commit = "git init && git add . && git -c user.name=a -c user.email=a -c commit.gpgsign=false commit -m a"
        subprocess.run(commit, shell=True, cwd=root, check=True, capture_output=True)

    def calls(self):
        return [line.split() for line in (self.root / "build/calls").read_text().splitlines()]

    def check(self, *words):
        """Return the exit code, and the targets that ran."""
        (self.root / "build/calls").write_text("")
        return main(["--processors=1", *words], self.root, SMALL), [call[0] for call in self.calls()]


@pytest.fixture
def checkout(tmp_path):
    return Checkout(tmp_path)


def test_a_result_counts_until_its_source_changes(checkout):
    assert checkout.check("sim") == (0, ["sim"])
    assert checkout.check("--table") == (1, [])
    assert checkout.check() == (0, ["suite", "docs"])
    (checkout.root / "README.md").write_text("new")
    assert checkout.check() == (0, ["docs"])
    (checkout.root / "new.py").write_text("new")
    assert checkout.check("--table") == (1, [])
    assert checkout.check() == (0, ["suite", "sim", "docs"])


def test_a_short_run_does_not_count_as_a_long_one(checkout):
    checkout.check("--scale=0.1")
    _, minutes, seed = checkout.calls()[1]
    assert minutes == "0.4"
    assert checkout.check() == (0, ["sim"])
    assert checkout.calls()[0][2] != seed


def test_a_failed_part_repeats_its_seeds_and_its_failure_stays_visible(checkout, capsys):
    (checkout.root / "build/sim-fails").touch()
    assert checkout.check() == (1, ["suite", "sim", "docs"])
    failed = checkout.calls()[1]
    (checkout.root / "build/sim-fails").unlink()
    assert checkout.check("--scale=0.1") == (0, ["sim"])
    assert checkout.calls() == [failed]
    assert "earlier failures on this source: 1" in capsys.readouterr().out


def test_nothing_passes_if_the_hot_path_does_not_compile(checkout):
    (checkout.root / "build/compiled-fails").touch()
    assert checkout.check("suite") == (1, [])


def test_the_callers_variables_cannot_narrow_a_suite(checkout, monkeypatch):
    monkeypatch.setenv("ONLY", "one")
    monkeypatch.setenv("MAKEFLAGS", "-- ONLY=one")
    checkout.check("suite")
    assert checkout.calls() == [["suite"]]


def test_two_checks_at_once_run_each_part_once(checkout):
    with ThreadPoolExecutor() as pool:
        assert list(pool.map(lambda _: main([], checkout.root, SMALL), range(2))) == [0, 0]
    assert len(checkout.calls()) == len(SMALL)


@pytest.mark.parametrize(
    ("line", "summary"),
    [
        ("=== 1 failed, 2 passed, 9 deselected in 77.01s (0:01:17) ===", "1 failed, 2 passed"),
        ("seats: seeds 5 to 6, 1 passed, 1 failed: 6", "seeds 5 to 6, 1 passed, 1 failed: 6"),
    ],
)
def test_the_counts_are_taken_from_the_log(line, summary):
    assert summary_of(f"3 passed in 1.0s\n{line}\nmake: *** Error 1\n") == summary


def test_every_suite_simulation_and_fuzzer_is_a_part():
    targets = set(re.findall(r"^((?:test-|sim|nemesis|fuzz-)[\w-]*):", (ROOT / "Makefile").read_text(), re.MULTILINE))
    assert {f"test-{name}" for name in MARKS} <= targets
    repetitions = {"test-busy", "test-torchrun"}
    assert targets - {part.arguments.split()[0] for part in PARTS} == repetitions

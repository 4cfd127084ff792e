"""The release check, on a small repository whose targets record their calls."""

import os
import re
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.suites import MARKS
from tools.release_check import runner
from tools.release_check.__main__ import ROOT, main
from tools.release_check.parts import PARTS, Part
from tools.release_check.results import summary_of

MAKEFILE = """
hang:
	exec > build/pipe; echo began; exec sleep 600
edit:
	cp $(FILE) build/kept; echo >> $(FILE); cp build/kept $(FILE)
killed:
	kill -KILL $$PPID
compiled:
\ttest ! -e build/$@-fails
suite sim docs:
\techo $@ $(ONLY) $(PYTHONS) $(DOCKER_IMAGE) $(MINUTES) $(FROM) >> build/calls
\t-cat build/$@-fails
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


def test_a_short_run_does_not_count_as_a_long_one(checkout, capsys):
    checkout.check("--scale=0.1")
    assert "at scale 0.1" in capsys.readouterr().out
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


@pytest.mark.parametrize(
    "replay", ["python -m tests.sim.seeds seats --seed 77", "make nemesis SEED=77 PROGRAMS=etcd-3.7"]
)
def test_a_failed_seed_runs_first_so_that_a_slower_run_reaches_it(checkout, replay):
    (checkout.root / "build/sim-fails").write_text(f"seed 76: ok\nreplay: {replay}\nreplay: make sim SEED=79\n")
    checkout.check("sim")
    checkout.check("sim")
    assert checkout.calls() == [["sim", "4", "77"]]


def test_nothing_passes_if_the_hot_path_does_not_compile(checkout):
    (checkout.root / "build/compiled-fails").touch()
    assert checkout.check("suite") == (1, [])


def test_the_callers_variables_cannot_narrow_a_suite(checkout, monkeypatch):
    for name in ("ONLY", "PYTHONS", "DOCKER_IMAGE", "MAKEFLAGS", "GNUMAKEFLAGS"):
        monkeypatch.setenv(name, "ONLY=one")
    checkout.check("suite")
    assert checkout.calls() == [["suite"]]


@pytest.mark.parametrize(("name", "code"), [("code.py", 1), ("README.md", 0)])
def test_a_run_does_not_count_if_its_source_was_edited_and_put_back(checkout, name, code):
    (checkout.root / name).touch()
    os.utime(checkout.root / name, (0, 0))
    assert main([], checkout.root, [Part("edit", f"edit FILE={name}", 1)]) == code


@pytest.mark.parametrize("content", [b"", b"\xff", b"null", b"[{}]"])
def test_a_damaged_result_is_named_before_anything_runs(checkout, content):
    (checkout.root / runner.FOLDER).mkdir()
    (checkout.root / runner.FOLDER / "sim.json").write_bytes(content)
    with pytest.raises(SystemExit, match=r"sim\.json is damaged"):
        checkout.check()
    assert checkout.calls() == []


def test_a_part_that_is_killed_has_failed(checkout, capsys):
    assert main([], checkout.root, [Part("killed", "killed", 1)]) == 1
    assert "| FAILED" in capsys.readouterr().out


def test_a_part_that_hangs_has_failed(checkout, capsys, monkeypatch):
    monkeypatch.setattr(runner, "TIMEOUT_S", 0.3)
    assert main([], checkout.root, [Part("hang", "hang", 1)]) == 1
    assert re.search(r"\| FAILED .* timed out", capsys.readouterr().out)


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
def test_parts_end_with_the_check_and_leave_no_result(checkout, number, monkeypatch):
    """One part hangs in its prerequisite, and the other waits for its turn to build that.

    The kernel may deliver a signal to any thread. Here it is never the main one, whose wait is thus not interrupted.
    """
    monkeypatch.setenv("TMPDIR", str(checkout.root / "build"))
    os.mkfifo(checkout.root / "build/pipe")
    program = f"""
import os, signal, threading
from tools.release_check.__main__ import Part, Path, main
signal.signal(signal.SIGINT, signal.default_int_handler)
threading.Thread(target=lambda: (os.read(0, 1), signal.raise_signal({number:d})), daemon=True).start()
main([], Path({str(checkout.root)!r}), [Part(name, "suite", 0, needs=("hang",)) for name in "ab"])
"""
    with (
        subprocess.Popen([sys.executable, "-c", program], cwd=ROOT, stdin=subprocess.PIPE) as check,
        (checkout.root / "build/pipe").open() as pipe,
    ):
        assert pipe.readline() == "began\n"
        check.stdin.close()
        try:
            check.wait(60)
        finally:
            check.kill()
        assert pipe.read() == ""
    assert list((checkout.root / runner.FOLDER).glob("*.json")) == []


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
    repetitions = {"test-all", "test-busy", "test-torchrun"}
    assert targets - {part.arguments.split()[0] for part in PARTS} == repetitions

"""Runs parts side by side. Locks on files let several runners share a checkout."""

import fcntl
import os
import random
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from tools.release_check import results
from tools.release_check.parts import Part
from tools.release_check.source import read_source

FOLDER: Final = "build/release-check"
NOT_INHERITED: Final = ("MAKE", "MFLAGS", "ONLY", "SEED", "PROGRAMS", "PYTEST_", "INTEROP_", "ACTCD_")
"""Prefixes of the variables with which a part would test less, or another program."""


@contextmanager
def _locked(path: Path) -> Iterator[None]:
    with path.open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def _say(text: str) -> None:
    print(f"{time.strftime('%X')} {text}\n", end="", flush=True)


def _execute(command: Sequence[str], root: Path, log: Path) -> int:
    environment = {
        name: value
        for name, value in os.environ.items()
        if name == "ACTCD_REFERENCE" or not name.startswith(NOT_INHERITED)
    }
    with log.open("ab") as out:
        return subprocess.call(command, cwd=root, env=environment, stdin=subprocess.DEVNULL, stdout=out, stderr=out)


def run_part(part: Part, root: Path, scale: float) -> None:
    """Run *part* unless it has passed. After a failure, it gets the same seeds again, and at least the same budget."""
    folder = root / FOLDER
    with _locked(folder / f"{part.name}.lock"):
        runs, source = results.load(folder, part), read_source(root)
        if results.verdict(part, runs, source, scale) == results.PASSED:
            return
        seed = random.randrange(1, 10**9)
        if runs and not runs[-1].passed:
            seed, scale = runs[-1].seed, max(scale, runs[-1].scale)
        command, log = part.command(scale, seed), folder / f"{part.name}-{len(runs) + 1}.log"
        log.write_text(" ".join(command) + "\n")
        _say(f"{part.name} starts: {' '.join(command)}")
        with _locked(folder / "prerequisites.lock"):
            code = _execute(["make", "compiled", "MUST_COMPILE=1", *part.needs], root, log)
        scratch = tempfile.mkdtemp(prefix="actcd-")  # runs of pytest delete each other's default folders
        began_s = time.monotonic()
        code = code or _execute([*command, f"PYTEST_OPTIONS=--strict-skips --basetemp={scratch}"], root, log)
        if code <= 0:
            shutil.rmtree(scratch, ignore_errors=True)
        if code >= 0:  # a run that a signal has interrupted proves nothing
            summary = results.summary_of(log.read_text(errors="replace"))
            run = results.Run(source, scale, seed, code == 0, time.monotonic() - began_s, summary)
            results.save(folder, part, [*runs, run])
            _say(f"{part.name} passed" if run.passed else f"{part.name} FAILED: see {log.relative_to(root)}")


def run_parts(parts: Sequence[Part], root: Path, scale: float, processors: float) -> None:
    """Start each of *parts* as soon as enough *processors* are free. A failure does not stop the others."""
    (root / FOLDER).mkdir(parents=True, exist_ok=True)
    waiting = list(parts)
    running: dict[Future[None], float] = {}
    with ThreadPoolExecutor(len(parts)) as pool:
        while waiting or running:
            for part in waiting.copy():
                if not running or sum(running.values()) + part.processors <= processors:
                    waiting.remove(part)
                    running[pool.submit(run_part, part, root, scale)] = part.processors
            for ended in wait(running, return_when=FIRST_COMPLETED).done:
                del running[ended]
                ended.result()

"""Runs parts side by side. Locks on files let several runners share a checkout."""

import fcntl
import random
import shutil
import tempfile
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, CancelledError, Future, ThreadPoolExecutor, wait
from contextlib import contextmanager
from pathlib import Path
from threading import Event
from typing import Final

from tools.release_check import results
from tools.release_check.parts import Part
from tools.release_check.processes import POLL_S, execute
from tools.release_check.source import modification_times, read_source

FOLDER: Final = "build/release-check"
TIMEOUT_S: Final = 90 * 60
"""A part that takes longer hangs. A scale above 1 multiplies this time."""


@contextmanager
def _locked(path: Path, cancelled: Event) -> Iterator[None]:
    with path.open("w") as file:
        while not cancelled.is_set():
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                cancelled.wait(POLL_S)
            else:
                yield
                return
        raise CancelledError


def _say(text: str) -> None:
    print(f"{time.strftime('%X')} {text}\n", end="", flush=True)


def run_part(part: Part, root: Path, scale: float, cancelled: Event) -> None:
    """Run *part* unless it has passed. After a failure, it begins with the failed seed, and no smaller budget."""
    folder = root / FOLDER
    with _locked(folder / f"{part.name}.lock", cancelled):
        times = modification_times(root, with_documents=part.reads_documents)
        runs, source = results.load(folder, part), read_source(root)
        if results.verdict(part, runs, source, scale) == results.PASSED:
            return
        seed = random.randrange(1, 10**9)
        if runs and not runs[-1].passed:
            seed, scale = runs[-1].failed_seed or runs[-1].seed, max(scale, runs[-1].scale)
        command, log = part.command(scale, seed), folder / f"{part.name}-{len(runs) + 1}.log"
        log.write_text(" ".join(command) + "\n")
        _say(f"{part.name} starts: {' '.join(command)}")
        scratch = tempfile.mkdtemp(prefix="actcd-")  # runs of pytest delete each other's default folders
        command.append(f"PYTEST_OPTIONS=--strict-skips --basetemp={scratch}")
        began_s = time.monotonic()
        try:
            with _locked(folder / "prerequisites.lock", cancelled):
                built = execute(["make", "compiled", "MUST_COMPILE=1", *part.needs], root, log, TIMEOUT_S, cancelled)
            began_s = time.monotonic()
            passed = built and execute(command, root, log, TIMEOUT_S * max(1, scale), cancelled)
            summary = results.summary_of(log.read_text(errors="replace"))
        except TimeoutError:
            passed, summary = False, "timed out"
        except CancelledError:
            shutil.rmtree(scratch, ignore_errors=True)
            raise
        if passed:
            shutil.rmtree(scratch, ignore_errors=True)
        if edited := dict(times.items() - modification_times(root, with_documents=True).items()):
            _say(f"{part.name} has to run again: {min(edited)} was edited meanwhile")
            source = source._replace(code="edited during the run")
        failed_seed = results.failed_seed_of(log.read_text(errors="replace"))
        run = results.Run(source, scale, seed, passed, time.monotonic() - began_s, summary, failed_seed)
        results.save(folder, part, [*runs, run])
        _say(f"{part.name} passed" if passed else f"{part.name} FAILED: see {log.relative_to(root)}")


def run_parts(parts: Sequence[Part], root: Path, scale: float, processors: float) -> None:
    """Start each of *parts* as soon as enough *processors* are free. A failure does not stop the others."""
    (root / FOLDER).mkdir(parents=True, exist_ok=True)
    waiting = list(parts)
    running: dict[Future[None], float] = {}
    pool, cancelled = ThreadPoolExecutor(len(parts)), Event()
    try:
        while waiting or running:
            for part in waiting.copy():
                if not running or sum(running.values()) + part.processors <= processors:
                    waiting.remove(part)
                    running[pool.submit(run_part, part, root, scale, cancelled)] = part.processors
            for ended in wait(running, return_when=FIRST_COMPLETED).done:
                del running[ended]
                ended.result()
    finally:
        cancelled.set()
        pool.shutdown()

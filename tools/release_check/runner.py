"""Runs parts side by side. Locks on files let several runners share a checkout."""

import fcntl
import random
import shutil
import tempfile
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import CancelledError, Future, ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from queue import Empty, SimpleQueue
from threading import Event
from typing import Final, NamedTuple

from actcd.waiting import wait_interruptibly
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


class Outcome(NamedTuple):
    passed: bool
    seconds: float
    timed_out: bool


def _make(part: Part, command: list[str], root: Path, log: Path, scale: float, cancelled: Event) -> Outcome:
    """Build what *part* needs, and run its *command*. After a failure, the temporary files of the tests are kept."""
    log.write_text(" ".join(command) + "\n")
    _say(f"{part.name} starts: {' '.join(command)}")
    scratch = tempfile.mkdtemp(prefix="actcd-")  # runs of pytest delete each other's default folders
    options = f"PYTEST_OPTIONS=--strict-skips --basetemp={scratch}"
    began_s = time.monotonic()
    passed = timed_out = False
    try:
        with _locked(root / FOLDER / "prerequisites.lock", cancelled):
            built = execute(["make", "compiled", "MUST_COMPILE=1", *part.needs], root, log, TIMEOUT_S, cancelled)
        began_s = time.monotonic()
        passed = built and execute([*command, options], root, log, TIMEOUT_S * max(1, scale), cancelled)
    except TimeoutError:
        timed_out = True
    finally:
        if passed or cancelled.is_set():
            shutil.rmtree(scratch, ignore_errors=True)
    return Outcome(passed, time.monotonic() - began_s, timed_out)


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
        log = folder / f"{part.name}-{len(runs) + 1}.log"
        passed, seconds, timed_out = _make(part, part.command(scale, seed), root, log, scale, cancelled)
        if edited := dict(times.items() - modification_times(root, with_documents=True).items()):
            _say(f"{part.name} has to run again: {min(edited)} was edited meanwhile")
            source = source._replace(code="edited during the run")
        output = log.read_text(errors="replace")
        summary = "timed out" if timed_out else results.summary_of(output)
        run = results.Run(source, scale, seed, passed, seconds, summary, results.failed_seed_of(output))
        results.save(folder, part, [*runs, run])
        _say(f"{part.name} passed" if passed else f"{part.name} FAILED: see {log.relative_to(root)}")


def run_parts(parts: Sequence[Part], root: Path, scale: float, processors: float) -> None:
    """Start each of *parts* as soon as enough *processors* are free. A failure does not stop the others."""
    (root / FOLDER).mkdir(parents=True, exist_ok=True)
    waiting = list(parts)
    running: dict[Future[None], float] = {}
    ended: SimpleQueue[Future[None]] = SimpleQueue()
    pool, cancelled = ThreadPoolExecutor(len(parts)), Event()
    try:
        while waiting or running:
            for part in waiting.copy():
                if not running or sum(running.values()) + part.processors <= processors:
                    waiting.remove(part)
                    run = pool.submit(run_part, part, root, scale, cancelled)
                    run.add_done_callback(ended.put)
                    running[run] = part.processors
            run = wait_interruptibly(ended.get, Empty)
            del running[run]
            run.result()
    finally:
        cancelled.set()
        pool.shutdown()

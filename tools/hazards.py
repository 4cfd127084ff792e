"""Probes a compiled library for the known ways in which mypyc's code uses freed memory.

    python -m tools.hazards LIBRARY    prints the name of each probe, and ends with an error at one that fails

The code differs between versions of Python, so each build runs this.  Finalizers stand for other threads, which run at
the same places when the release of a file gives up the GIL.
"""

from __future__ import annotations

import gc
import os
import subprocess
import sys
import weakref
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from collections.abc import Callable

ROOT: Final = Path(__file__).resolve().parents[1]
SAMPLES: Final = "tools/hazard_samples.py"


class UnsafeLibraryError(Exception):
    """A probe has failed."""


def probe(library: Path) -> None:
    """Raise UnsafeLibraryError if *library* fails a probe.  They have a process of their own, which they may crash."""
    environment = {**os.environ, "ACTCD_PURE": "1", "PYTHONMALLOC": "debug"}
    command = [sys.executable, "-m", "tools.hazards", str(library.resolve())]
    ended = subprocess.run(command, cwd=ROOT, env=environment, stdout=subprocess.PIPE, text=True, check=False)
    if ended.returncode:
        name = ["loading", *ended.stdout.splitlines()][-1]
        raise UnsafeLibraryError(f"compiled code fails the probe of {name} on Python {sys.version.split()[0]}")


class _Finalized:
    def __init__(self, then: Callable[[], object]) -> None:
        self._then = then

    def __del__(self) -> None:
        self._then()


def replaced_attributes(samples: Any) -> bool:
    """Return whether an attribute has its new value when the old one is released."""
    holder, seen = samples.Holder(), []
    holder.value = _Finalized(lambda: seen.append(type(holder.value)))
    holder.replace("new")
    holder.value = _Finalized(lambda: seen.append(type(holder.value)))
    holder.value = b"new"
    holder.replace_pair(_Finalized(lambda: seen.append(type(holder.pair[1]))))
    holder.replace_pair(1.0)
    return seen == [str, bytes, float]


def weak_references(samples: Any) -> bool:
    """Return whether an object that ends clears its weak references, and does not release them."""
    for has_cycle in (False, True):
        referred, cleared = samples.Referred(), list[object]()
        referred.itself = referred if has_cycle else None
        reference = weakref.ref(referred, cleared.append)
        count = sys.getrefcount(reference)
        del referred
        gc.collect()
        if not cleared or reference() is not None or sys.getrefcount(reference) != count + 1:
            return False
    return True


def reused_generators(samples: Any) -> bool:
    """Return whether a generator or closure keeps its variables if it begins while another one ends."""
    scans, closures = [], []
    next(samples.scan("a", _Finalized(lambda: scans.append(samples.scan("b", "c", "d"))), "e"))
    samples.closure("a", _Finalized(lambda: closures.append(samples.closure("b", "c", "d"))), "e")
    return [*scans[0], closures[0]()] == [None, ["b", "c", "d"], ["b", "c", "d"]]


PROBES: Final = (replaced_attributes, weak_references, reused_generators)

if __name__ == "__main__":
    from actcd.compiled import Compiled

    sys.meta_path.insert(0, Compiled(Path(sys.argv[1])))
    compiled_samples = import_module("tools.hazard_samples")
    assert not hasattr(compiled_samples.scan, "__code__"), "the library lacks the samples"
    for each in PROBES:
        print(each.__name__.replace("_", " "), flush=True)
        if not each(compiled_samples):
            sys.exit(1)

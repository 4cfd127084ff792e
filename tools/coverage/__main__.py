"""Run targets of the Makefile as plain Python, and list the code that none of their processes executed.

    python -m tools.coverage [TARGET...]

The targets run in an environment of their own, whose interpreter loads recorder.py at each start. Runs add up until
a source file changes. A source file must not change during a run.
"""

from __future__ import annotations

import hashlib
import marshal
import os
import shutil
import subprocess
import sys
from itertools import accumulate
from pathlib import Path
from typing import TYPE_CHECKING, Final

from tools.coverage import recorder, report
from tools.pythons import ROOT

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

FOLDER: Final = ROOT / "build" / "coverage"
VENV: Final = FOLDER / "venv"


def make(*arguments: str) -> int:
    """Run make with the environment of the recorder, and return its exit code."""
    command = [os.environ.get("MAKE", "make"), f"VENV={VENV.relative_to(ROOT)}", "--old-file=compiled", "--keep-going"]
    return subprocess.call([*command, *arguments], cwd=ROOT, env={**os.environ, "ACTCD_PURE": "1"})


def read_sources() -> dict[str, str]:
    """Return the text of each module of the package, except those that protoc generates."""
    paths = [Path(folder, name) for folder, _, names in os.walk(ROOT / "actcd", followlinks=True) for name in names]
    modules = sorted(path for path in paths if path.suffix == ".py" and "_pb2" not in path.name)
    return {str(path.relative_to(ROOT)): path.read_text("utf-8") for path in modules}


def install_recorder(offsets: Mapping[str, int], marks: Path) -> None:
    """Create the environment, and make its processes record in *marks*."""
    if failure := make(f"PYTHON={sys.executable}", f"{VENV.relative_to(ROOT)}/dev.stamp"):
        raise SystemExit(failure)
    index = FOLDER / "index"
    roots = (ROOT, ROOT / ".editable")
    index.write_bytes(marshal.dumps({str(root / name): at for name, at in offsets.items() for root in roots}))
    (packages,) = VENV.glob("lib/*/site-packages")
    shutil.copy(recorder.__file__, packages / "line_recorder.py")
    (packages / "line_recorder.pth").write_text(f"import line_recorder; line_recorder.start{str(index), str(marks)}\n")


def main(targets: Sequence[str]) -> int:
    """Run the *targets*, and report even if they fail. Return the exit code of make."""
    sources = read_sources()
    sizes = {name: text.count("\n") + 2 for name, text in sources.items()}
    offsets = dict(zip(sizes, accumulate(sizes.values(), initial=0), strict=False))
    marks = FOLDER / f"{hashlib.sha256(repr(sources).encode()).hexdigest()[:16]}.marks"
    install_recorder(offsets, marks)
    if not marks.exists():
        for outdated in FOLDER.glob("*.marks"):
            outdated.unlink()
        marks.write_bytes(bytes(sum(sizes.values())))
    exit_code = make(*targets) if targets else 0
    executed = marks.read_bytes()
    found: list[report.Place] = []
    for name, text in sources.items():
        found += report.places(name, text, {line for line in range(sizes[name]) if executed[offsets[name] + line]})
    print(report.table(found))
    for kind in report.KINDS:
        listing = FOLDER / f"{kind}.txt"
        listing.write_text(report.missed(found, kind), "utf-8")
        print(f"{listing.relative_to(ROOT)} lists the {kind}")
    return exit_code


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

"""Generate the blocking client, client/blocking/, from the asyncio client, client/aio/.

    python -m tools.genclient            write the modules
    python -m tools.genclient --check    fail if they are out of date

client/drivers/ has the parts that differ, under the same names.
"""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path
from typing import Final

from tools.generated_text import notice

ROOT: Final = Path(__file__).resolve().parents[1]
SOURCE: Final = ROOT / "actcd" / "client" / "aio"
MADE: Final = ROOT / "actcd" / "client" / "blocking"

RULES: Final = [
    (re.compile(pattern), replacement)
    for pattern, replacement in (
        (r"\bactcd\.client\.aio\b", "actcd.client.blocking"),
        (r"\bactcd\.client\.drivers\.aio\b", "actcd.client.drivers.blocking"),
        (r"\bawait ", ""),
        (r"\basynccontextmanager\b", "contextmanager"),
        (r"\ba(?=(next|closing)\b)", ""),
        (r"\basync (?=def |with |for )", ""),
        (r"``async with``", "``with``"),
        (r"\b__a(enter|exit|iter|next)__\b", r"__\1__"),
        (r"\bStopAsyncIteration\b", "StopIteration"),
        (r"\b(?:Awaitable\[|Coroutine\[Any, Any, )((?:[^\[\]]|\[[^\[\]]*\])*)\]", r"\1"),
        (r"\bAsync(?=[A-Z])", ""),
        (r"\btask(?=s?\b)", "thread"),
    )
]
"""In this order."""


def blocking(source: str) -> str:
    """Return the blocking form of a module."""
    for pattern, replacement in RULES:
        source = pattern.sub(replacement, source)
    return source


def made() -> dict[str, str]:
    """Return the modules of the blocking client, by name."""
    paths = [path for path in sorted(SOURCE.glob("*.py")) if path.name != "__init__.py"]
    return {path.name: _module_from(path) for path in paths}


def _module_from(path: Path) -> str:
    first_line = notice(f"actcd/client/aio/{path.name}")
    return _tidied(path.name, f"# {first_line}\n{blocking(path.read_text())}")


def _tidied(name: str, text: str) -> str:
    """Lines have other lengths, and names another order."""
    ruff = str(Path(sys.executable).with_name("ruff"))
    place = f"--stdin-filename={MADE / name}"
    for arguments in (
        ["check", "--quiet", "--fix", "--exit-zero", "--select", "I,F401,TC,RUF022", place, "-"],
        ["format", "--quiet", place, "-"],
    ):
        text = subprocess.run([ruff, *arguments], input=text, capture_output=True, text=True, check=True).stdout
    return text


def main() -> None:
    """Write or check; see above."""
    wanted = made()
    there = {path.name: path.read_text() for path in MADE.glob("*.py") if path.name != "__init__.py"}
    if "--check" in sys.argv[1:]:
        sys.exit("actcd/client/blocking/ is out of date: run make generate" if wanted != there else 0)
    for name in there.keys() - wanted.keys():
        (MADE / name).unlink()
    for name, text in wanted.items():
        (MADE / name).write_text(text)


if __name__ == "__main__":
    main()

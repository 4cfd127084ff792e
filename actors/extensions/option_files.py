"""Records the files that an extension's options read, and their warnings, while an entry is loaded."""

from __future__ import annotations

from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from actcd.files.status import is_file
from actcd.inputs.files import DATA_BYTES_MAX, read_bytes

if TYPE_CHECKING:
    from collections.abc import Iterator


class Recorded(NamedTuple):
    files: dict[Path, bytes]
    warnings: list[str]
    working_dir: str


_recorded: ContextVar[Recorded | None] = ContextVar("recorded", default=None)


@contextmanager
def recording(working_dir: str = "") -> Iterator[Recorded]:
    token = _recorded.set(recorded := Recorded({}, [], working_dir))
    try:
        yield recorded
    finally:
        _recorded.reset(token)


def read_option_file(path: str | Path) -> bytes:
    """Return the content of a file of at most 256 MiB, or raise ValueError.

    If ``Options.__post_init__`` calls this, the member loads the entry again whenever the content changes.
    """
    try:
        content = read_bytes(path, DATA_BYTES_MAX)
    except OSError as error:
        raise ValueError(f"cannot read {path}: {error.strerror}") from None
    if (recorded := _recorded.get()) is not None and is_file(Path(path)):  # a pipe can be read only once
        recorded.files.setdefault(Path(path), content)
    return content


def options_working_dir() -> str:
    """Return the folder in which the entry's relative paths are resolved; empty while no entry is loaded."""
    return "" if (recorded := _recorded.get()) is None else recorded.working_dir


def warn_of_option(reason: str) -> None:
    """In ``Options.__post_init__``: report a probable mistake. It is logged, and fails ``check-config --strict``."""
    if (recorded := _recorded.get()) is not None:
        recorded.warnings.append(str(reason))

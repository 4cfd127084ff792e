"""The place to which `actcd snapshot save` writes: a file that it replaces, or a stream."""

from __future__ import annotations

import os
import shutil
import stat
import sys
from contextlib import contextmanager
from pathlib import Path
from tempfile import gettempdir
from typing import TYPE_CHECKING, BinaryIO, Final, NamedTuple

from actcd.cli.client.errors import CommandError
from actcd.cli.image.snapshot_folder import located
from actcd.files.datasync import full_sync
from actcd.files.replace import expect_replaceable
from actcd.files.status import exists, is_link, is_pipe_or_device
from actcd.files.streams import open_file
from actcd.files.unfinished import unfinished_folder

if TYPE_CHECKING:
    from collections.abc import Iterator

_STANDARD_OUTPUT: Final = "-"
_DESCRIPTORS: Final = Path("/dev/fd")


class Target(NamedTuple):
    name: str
    stream: BinaryIO | None = None
    """None for a file."""
    gets_standard_error: bool = False
    """Whether a message would become a part of the snapshot, as after `2>&1`."""


@contextmanager
def opened_target(word: str) -> Iterator[Target]:
    """Provide the target that *word* names. After this context, a stream has all its bytes. Raises CommandError."""
    name = word if word == _STANDARD_OUTPUT else located(word, is_new=True)
    try:
        descriptor = _open_stream(name)
        if descriptor is None:
            expect_replaceable(Path(name))
            yield Target(name)
            return
        with os.fdopen(descriptor, "wb") as stream:
            if stream.isatty():
                raise CommandError(f"{name} is a terminal: name a file, or redirect the output")
            yield Target(name, stream, os.path.sameopenfile(descriptor, sys.stderr.fileno()))
            stream.flush()
            if stat.S_ISREG(os.fstat(descriptor).st_mode):
                full_sync(descriptor)
    except OSError as error:
        raise CommandError(f"{error.filename or name}: {error.strerror}") from error
    except KeyboardInterrupt:
        raise CommandError("interrupted") from None


@contextmanager
def file_for(target: Target) -> Iterator[Path]:
    """Provide the path for a writer that needs a file. A stream gets a copy of it at the end. Raises OSError."""
    if target.stream is None:
        yield Path(target.name)
        return
    with unfinished_folder(Path(gettempdir())) as folder:
        yield folder / "snapshot"
        file = open_file(folder / "snapshot")
    with file:  # whose name is gone by now, because SIGPIPE would leave it behind
        shutil.copyfileobj(file, target.stream)


def _open_stream(name: str) -> int | None:
    """Return a new descriptor for standard output, another open descriptor, a pipe or a character device."""
    if name == _STANDARD_OUTPUT:
        return _duplicate(sys.stdout.fileno())
    path = Path(name)
    if not exists(path):
        return None
    if (inherited := _descriptor_named(path)) is not None:
        return _duplicate(inherited)  # opening it again would fail for a socket, and lose the position in a file
    if is_pipe_or_device(path):
        return os.open(path, os.O_WRONLY | os.O_NOCTTY)
    return None


def _duplicate(descriptor: int) -> int:
    if descriptor == 1 and sys.__stdout__ is None:  # cli/process.py has put /dev/null there
        raise CommandError("standard output is closed: name a file, or redirect the output")
    return os.dup(descriptor)


def _descriptor_named(path: Path) -> int | None:
    """Return the descriptor that an existing *path* stands for, such as 1 for /dev/stdout."""
    while path.parent.resolve() != _DESCRIPTORS.resolve():
        if not is_link(path):
            return None
        path = path.parent / path.readlink()
    return int(path.name) if path.name.isdigit() else None

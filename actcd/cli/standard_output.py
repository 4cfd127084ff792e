"""The output of the process: a command that cannot write all of it fails, unless its reader has left."""

from __future__ import annotations

import os
import sys
from contextlib import suppress
from io import RawIOBase
from typing import Final

EXIT_BROKEN_PIPE: Final = 141
"""What a shell reports for a program that SIGPIPE has ended, as it ends the client commands."""


def buffer_output() -> None:
    """Buffer lines under PYTHONUNBUFFERED. Without a buffer, Python drops the rest of a short write silently."""
    out = sys.stdout
    if isinstance(getattr(out, "buffer", None), RawIOBase):
        sys.stdout = os.fdopen(out.fileno(), "w", buffering=1, encoding=out.encoding, errors=out.errors, closefd=False)


def end_output(exit_code: int, *lines: str) -> int:
    """Write the last *lines*, and flush the output. Return *exit_code*, or a failure if output was lost."""
    try:
        sys.stdout.writelines(f"{line}\n" for line in lines)
        sys.stdout.flush()
    except BrokenPipeError:
        give_up_output()
    except OSError as error:
        with suppress(OSError):
            sys.stderr.write(f"Error: cannot write the output: {error.strerror}\n")
        give_up_output()
        return exit_code or 1
    return exit_code


def give_up_output() -> None:
    """Keep the interpreter's last flush from failing, and from changing the exit code."""
    for stream in (sys.stdout, sys.stderr):
        try:
            stream.flush()
        except OSError:
            os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())

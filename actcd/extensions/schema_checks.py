"""Checks values against a schema, in a process of its own unless the work is certain to be short.

The library holds the GIL, and cannot be interrupted. It bounds backtracking, but seconds are still possible: with
look-ahead in a long text, uniqueItems of huge numbers, or the error of a recursive anyOf. A process can be ended.
"""

from __future__ import annotations

import json
import select
import signal
import subprocess
import sys
from contextlib import closing, suppress
from functools import lru_cache
from multiprocessing.connection import Connection, Pipe
from typing import TYPE_CHECKING, Any, Final

from actcd.core.secret import shown_part
from actcd.extensions.documents import read_json, read_yaml

try:
    from jsonschema_rs import FancyRegexOptions, RegexOptions, ValidationError, validator_for
except ImportError as missing:
    raise ImportError("schemas need the library jsonschema-rs: install actcd with the extra [schemas]") from missing

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

SHORT_CHARACTERS_MAX: Final = 2048
SHORT_WORK_MAX: Final = 1 << 18
"""Limits for a check inside the member: of the value's length, and of its product with the schema's."""
CHECK_S: Final = 0.5
CHECK_CHARACTERS: Final = 64 * 1024
"""A value gets CHECK_S of processor time, and a longer one more in proportion. Other users wait meanwhile."""
READ_FACTOR: Final = 10
"""Parsing gets this many times as long, because ordinary YAML needs all of CHECK_S on a slow processor."""
REASON_CHARACTERS_MAX: Final = 300
MISMATCH: Final = "the value does not match the schema"
READ: Final = "the value is read"
READERS: Final = {"json": read_json, "yaml": read_yaml}

_ALL_PATTERNS: Final = FancyRegexOptions(size_limit=1 << 28, syntax="engine")
_LINEAR_PATTERNS: Final = RegexOptions(size_limit=1 << 18, syntax="engine")


class _PatternError(ValueError):
    """A pattern is invalid, or exceeds the options."""


class Checker:
    """Checks the values of one schema, for one thread."""

    def __init__(self, schema: dict[str, Any], kind: str) -> None:
        self._schema = schema
        self._kind = kind
        self._child: tuple[subprocess.Popen[bytes], Connection] | None = None
        self._is_ready = self._was_used = False
        source = json.dumps(schema)
        has_references = any(f'"${name}"' in source for name in ("ref", "dynamicRef", "recursiveRef"))
        self._short_characters = -1 if has_references else min(SHORT_CHARACTERS_MAX, SHORT_WORK_MAX // len(source))
        self._simple: Any = None
        """The validator, if all patterns are small, and match in linear time."""
        with suppress(_PatternError):
            self._simple = validator_of(schema, _LINEAR_PATTERNS)

    def schema_fault(self) -> str:
        """Return why the patterns are unusable. Compiling large ones would hold the member's GIL for seconds."""
        if self._simple is not None:
            return ""
        with closing(self):
            return self._running()[1].recv_bytes().decode()

    def fault(self, text: str, is_wanted: Callable[[], bool]) -> str:
        """Return why *text* is refused; empty if it is accepted. Raises OSError if two processes fail."""
        if self._simple is not None and len(text) <= self._short_characters:
            with suppress(ValueError, OverflowError, RecursionError):
                if self._simple.is_valid(READERS[self._kind](text)):
                    return ""
        for _ in range(2):
            with suppress(EOFError, ConnectionError):
                return self._ask(text, is_wanted)
            self.close()
        raise OSError("the process that checks values has ended twice")

    def _ask(self, text: str, is_wanted: Callable[[], bool]) -> str:
        process, line = self._running()
        reason = f"checking the value takes more than {_limit_s(text):.1f} s"
        if not self._is_ready and _received(line, is_wanted) is None:
            return reason  # the start goes on, for the next call
        self._is_ready = True
        line.send_bytes(text.encode())
        try:
            while (verdict := _received(line, is_wanted)) is not None:
                if (reason := verdict) != MISMATCH:
                    return reason
        except EOFError:
            if process.wait() != -signal.SIGPROF:
                raise
        self.close()
        return reason

    def tend(self) -> None:
        """Keep a process ready if its start may take long. End another one if it was not used since the last call."""
        if self._simple is None:
            self._running()
        elif not self._was_used:
            self.close()
        self._was_used = False

    def close(self) -> None:
        if self._child is not None:
            (process, line), self._child = self._child, None
            process.kill()
            process.wait()
            line.close()

    def _running(self) -> tuple[subprocess.Popen[bytes], Connection]:
        self._was_used = True
        if self._child is None or self._child[0].poll() is not None:
            self.close()
            self._is_ready = False
            ours, its = Pipe()
            with its:  # in a session of its own, so that Ctrl-C reaches only the member
                command = [sys.executable, "-P", "-m", __name__]
                self._child = subprocess.Popen(command, stdin=its.fileno(), start_new_session=True), ours  # noqa: S603 - this module
            ours.send((self._schema, self._kind, self._simple is not None))
        return self._child


def _received(line: Connection, is_wanted: Callable[[], bool]) -> str | None:
    readable = select.poll()  # several times as fast as line.poll
    readable.register(line, select.POLLIN)
    while not readable.poll(1000 * CHECK_S):
        if not is_wanted():
            return None
    return line.recv_bytes().decode()


@lru_cache(maxsize=64)  # a refused file is loaded again and again
def schema_fault(source: str) -> str:
    """Return why the schema with this JSON text is unusable; empty if it is valid."""
    try:
        return Checker(json.loads(source), "json").schema_fault()
    except ValueError as error:
        return str(error)


def validator_of(schema: dict[str, Any], patterns: FancyRegexOptions | RegexOptions = _ALL_PATTERNS) -> Any:
    """Return the library's validator, which reads no other document. Raises ValueError."""
    try:
        return validator_for(schema, offline=True, validate_formats=False, pattern_options=patterns)
    except ValidationError as error:
        if error.kind.name == "$ref":
            raise ValueError(f"{error.message}; other documents are not loaded") from None
        raise (_PatternError if error.kind.name == "format" else ValueError)(_described(error)) from None


def verdicts(validator: Any, kind: str, text: str) -> Iterator[str]:
    """Yield the fault of *text*, or an empty one. READ and MISMATCH precede the steps that can take long."""
    try:
        document = READERS[kind](text)
        yield READ
        if validator.is_valid(document):
            yield ""
            return
        yield MISMATCH
        validator.validate(document)
    except ValidationError as error:
        yield _described(error)
    except RecursionError:
        yield "the value is nested too deeply"
    except (ValueError, OverflowError) as fault:
        yield f"the value is not valid {kind.upper()}: {fault}"


def _described(error: ValidationError) -> str:
    # Of the alternatives of anyOf and oneOf, the one that has matched furthest was probably meant.
    branches: Sequence[Sequence[ValidationError]] = getattr(error.kind, "context", ())
    inner = [branch[0] for branch in branches if branch and len(branch[0].instance_path) > len(error.instance_path)]
    if len(inner) == 1 and all(branches):
        return _described(inner[0])
    path = "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in error.instance_path)
    reason = error.message
    if len(reason) > REASON_CHARACTERS_MAX:  # it begins with the wrong value
        reason = f"...{shown_part(reason, len(reason) - REASON_CHARACTERS_MAX, len(reason))}"
    return f"${path}: {reason}"


def _limit_s(text: str) -> float:
    return CHECK_S * max(1, len(text) / CHECK_CHARACTERS)


def _serve(line: Connection) -> None:
    schema, kind, is_linear = line.recv()
    try:
        validator = validator_of(schema, _LINEAR_PATTERNS if is_linear else _ALL_PATTERNS)
    except ValueError as error:
        line.send_bytes(str(error).encode())
        return
    line.send_bytes(b"")
    while True:
        text = line.recv_bytes().decode()
        signal.setitimer(signal.ITIMER_PROF, READ_FACTOR * _limit_s(text))  # its signal ends the process
        for verdict in verdicts(validator, kind, text):
            if verdict == READ:
                signal.setitimer(signal.ITIMER_PROF, _limit_s(text))
            else:
                line.send_bytes(verdict.encode("utf-8", "backslashreplace"))
        signal.setitimer(signal.ITIMER_PROF, 0)


if __name__ == "__main__":
    with suppress(EOFError, OSError):  # the member has ended
        _serve(Connection(0))

"""Messages between a member's extension and the process that records the member (child_process.py).

The extension sends Start, and then lists of Answer and Ended; the process sends the others, and its Status.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from actcd.archive.writing.options import Options


class Start(NamedTuple):
    """The first message to the process: what to record."""

    url: str
    options: Options


class Call(NamedTuple):
    """Call a method with a single response."""

    token: int
    method: str
    request: bytes


class Open(NamedTuple):
    """Call a method with several responses."""

    token: int
    method: str
    request: bytes
    last: bool


class Close(NamedTuple):
    """End a call with several responses."""

    token: int


class Log(NamedTuple):
    """Write a line to the member's log."""

    level: str
    fields: dict[str, Any]


class Failed(NamedTuple):
    """The archive cannot be written, and repeating the attempt does not help."""

    reason: str


class Answer(NamedTuple):
    """A response."""

    token: int
    response: bytes


class Ended(NamedTuple):
    """A call has ended, with gRPC's status code."""

    token: int
    code: int
    text: str

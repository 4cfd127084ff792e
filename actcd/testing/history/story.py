"""Formats the events that led to a failure, for people."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.proto.kv_pb2 import KeyValue

if TYPE_CHECKING:
    from actcd.testing.history.revisions import Change

TEXT_LENGTH_MAX: Final = 60


def shown(data: bytes) -> str:
    """Return a key or a value as text, shortened to TEXT_LENGTH_MAX."""
    text = data.decode("utf-8", "backslashreplace")
    return text if len(text) <= TEXT_LENGTH_MAX else f"{text[:TEXT_LENGTH_MAX]}..."


def value_of(kv: bytes | None) -> str:
    """Return the value of a key as text."""
    return "nothing" if kv is None else repr(shown(KeyValue.FromString(kv).value))


def done(revision: int, change: Change) -> str:
    """Return a description of a change."""
    key = shown(change.key)
    what = f"deleted {key}" if change.tombstone else f"put {value_of(change.kv)} to {key}"
    return f"{what} (revision {revision})"


def story(title: str, *steps: tuple[float, str]) -> str:
    """Return *title*, followed by the steps with their times in seconds."""
    return "\n".join([title, *(f"  {moment_s:7.3f} s  {what}" for moment_s, what in steps)])

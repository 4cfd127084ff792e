"""Turns the changes of a revision, or the keys of a reload, into messages of a limited size. Without I/O."""

from __future__ import annotations

import json
from base64 import b64encode
from hashlib import sha256
from typing import TYPE_CHECKING, Any, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Container, Iterable, Iterator

    from actcd.client import Event

CHANGED: Final = "keys.changed"
RELOADED: Final = "keys.reloaded"
ENVELOPE_BYTES: Final = 300
"""The most that a body has beside its prefix and its changes."""

_encode: Final = json.JSONEncoder(ensure_ascii=False).encode


class Subject(NamedTuple):
    """A revision or a reload. The same subject with the same changes has the same ids at every member."""

    kind: str
    prefix: str
    revision: int
    history_id: int


class Limits(NamedTuple):
    bytes_max: int
    skips_oversized: bool = False
    skipped_revisions: Container[int] = ()


class Message(NamedTuple):
    id: str
    kind: str
    data: dict[str, Any]
    revisions: frozenset[int]
    """Those that have made its changes."""

    @property
    def is_only_notice(self) -> bool:
        """Whether it only names the skipped changes of a revision."""
        return self.data.get("page", {}).get("of", self.kind) == CHANGED and not self.data["changes"]

    def body(self, timestamp: str) -> bytes:
        return _encoded({"type": self.kind, "timestamp": timestamp, "data": self.data})


def messages(subject: Subject, events: Iterable[Event], limits: Limits) -> Iterator[Message]:
    """Yield one message, or else pages. A change that fits into none is alone in its message, unless it is skipped."""
    room_bytes = limits.bytes_max - ENVELOPE_BYTES - len(_encoded(subject.prefix))
    content: dict[str, Any] = {"changes": []}
    revisions: set[int] = set()
    size_bytes, number = 0, 1

    def page(*, is_last: bool) -> Message:
        # Never of the type RELOADED: a receiver that knows no pages would delete the keys of all others.
        place = {"of": subject.kind, "id": digest(json.dumps(subject)), "number": number, "last": is_last}
        return message(subject._replace(kind=CHANGED), {"page": place, **content}, revisions)

    for event in events:
        field, item, item_bytes = _item(event, limits, room_bytes)
        if size_bytes and size_bytes + item_bytes > room_bytes:
            yield page(is_last=False)
            content, revisions, size_bytes, number = {"changes": []}, set(), 0, number + 1
        content.setdefault(field, []).append(item)
        revisions.add(event.revision)
        size_bytes += item_bytes
    yield message(subject, content, revisions) if number == 1 else page(is_last=True)


def message(subject: Subject, content: dict[str, Any], revisions: Iterable[int] = ()) -> Message:
    data = {"prefix": subject.prefix, "revision": subject.revision, **content}
    history = f"_{subject.history_id:x}" if subject.history_id else ""  # an upgrade keeps the ids of repeated requests
    message_id = f"msg_{subject.revision}_{digest(json.dumps([subject.kind, data]))}{history}"
    return Message(message_id, subject.kind, data, frozenset(revisions))


def digest(text: str) -> str:
    return sha256(text.encode()).hexdigest()[:16]


def _item(event: Event, limits: Limits, room_bytes: int) -> tuple[str, dict[str, Any], int]:
    """Return the name of the list for *event*, its item there, and the size of that with a separator."""
    head = {
        "type": "delete" if event.is_delete else "put",
        **_field("key", event.key.encode("utf-8", "surrogateescape")),
    }
    change = head if event.is_delete else head | _field("value", event.value)
    size_bytes = len(_encoded(change)) + 2
    if event.revision in limits.skipped_revisions or (limits.skips_oversized and size_bytes > room_bytes):
        notice = {**head, "revision": event.revision}
        return "skipped", notice, len(_encoded(notice)) + 2
    return "changes", change, size_bytes


def _field(name: str, content: bytes) -> dict[str, str]:
    try:
        return {name: content.decode()}
    except UnicodeDecodeError:
        return {f"{name}_base64": b64encode(content).decode()}


def _encoded(data: object) -> bytes:
    return _encode(data).encode("utf-8", "backslashreplace")

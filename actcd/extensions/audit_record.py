"""The audit log's record of a call: user, address, request and result.

Only the fields in SHOWN are read from a request, by name: keys, ids, names, and the messages that contain them.  None
of them contains values, passwords or tokens.  A field of a later version is not recorded until it is listed here.
"""

from __future__ import annotations

from datetime import UTC, datetime
from functools import cache
from itertools import takewhile
from typing import TYPE_CHECKING, Any, Final

from google.protobuf.message import DecodeError
from google.protobuf.message_factory import GetMessageClass

import actcd.proto.election_pb2
import actcd.proto.lock_pb2
import actcd.proto.rpc_pb2  # noqa: F401 - importing it registers the descriptors that are used here
from actcd.client.methods import READ_PATHS
from actcd.core.errors import NoSpace, RequestTimeout, Stopped
from actcd.net.rpc import Code
from actcd.proto.descriptor_pool import find
from actcd.proto.paths import PATHS
from actcd.proto.rpc_pb2 import ResponseHeader

if TYPE_CHECKING:
    from collections.abc import Mapping

    from google.protobuf.message import Message

    from actcd.services.interceptors.audit import AuditEvent

SHOWN: Final = frozenset(
    (
        *("key", "range_end", "revision", "start_revision", "limit", "serializable", "physical"),
        *("compare", "success", "failure", "request_range", "request_put", "request_delete_range", "request_txn"),
        *("create_request", "lease", "ID", "TTL", "keys"),
        *("name", "user", "role", "perm", "permType", "options", "no_password"),
        *("peerURLs", "isLearner", "targetID", "memberID", "alarm", "action", "version"),
        *("leader", "rev"),
    )
)
"""Names of the recorded request fields."""

KEY_CHARACTERS_MAX: Final = 1024
"""Longer keys, names and errors are cut."""
REQUEST_CHARACTERS_MAX: Final = 1 << 19
"""Approximate size of a recorded request.  Three lists of 128 operations with the longest keys fit."""
REFUSED_CHARACTERS_MAX: Final = 1024
"""The size for a refused request. It is small, because any client could push other records out of the files."""
_FIELD_CHARACTERS: Final = 16
"""Counted for each field besides its text."""

READS: Final = READ_PATHS - {PATHS["Authenticate"], PATHS["LeaseKeepAlive"], PATHS["Snapshot"]}
"""Methods that neither change anything, nor grant permissions, nor copy the whole store."""

DENIED: Final = frozenset((Code.PERMISSION_DENIED, Code.UNAUTHENTICATED))
_MAY_HAVE_AN_EFFECT: Final = (RequestTimeout.text, NoSpace.text, Stopped.text)
"""Beginnings of the errors that a write can get after it was proposed."""
_AUTHENTICATE: Final = PATHS["Authenticate"]


def is_wanted(seen: AuditEvent, *, reads: bool) -> bool:
    """Whether the audit log records *seen*.  Denied calls are always recorded."""
    return reads or seen.method not in READS or seen.status.code in DENIED


def record(seen: AuditEvent, member: str) -> dict[str, Any]:
    """Return the record of a call, ready to be encoded as JSON."""
    has_effect = seen.status.code is Code.OK or seen.status.message.startswith(_MAY_HAVE_AN_EFFECT)
    request = described(seen.method, seen.request, REQUEST_CHARACTERS_MAX if has_effect else REFUSED_CHARACTERS_MAX)
    line: dict[str, Any] = {
        "ts": datetime.fromtimestamp(seen.ended_s, UTC).isoformat(timespec="milliseconds"),
        "member": member,
        "method": seen.method,
        # A client that authenticates has no user yet, only the name in its request.
        "user": request.get("name", "") if seen.method == _AUTHENTICATE else _cut(seen.user),
        "peer": seen.peer,
        "code": seen.status.code.name,
        "took_ms": round(seen.took_s * 1000, 3),
        "request": request,
    }
    if seen.common_name:
        line["common_name"] = _cut(seen.common_name)
    if seen.by_gateway:
        line["gateway"] = True
    if seen.status.message:
        line["error"] = _cut(seen.status.message)
    revision = revision_in(seen.answer)
    if revision:
        line["revision"] = revision
    if seen.client_left:
        line["client_left"] = True
    return line


def described(method: str, payload: bytes, characters_max: int = REQUEST_CHARACTERS_MAX) -> dict[str, Any]:
    """Return the recorded fields of a request; empty for an unknown method or a malformed message."""
    if not payload:
        return {}  # also for unknown methods, whose types must not be looked up
    kind = _request_of(method)
    if kind is None:
        return {}
    fields = _Fields(characters_max)
    try:
        return fields.of(kind.FromString(payload)) | ({"truncated": True} if fields.is_cut else {})
    except DecodeError:
        return {}


@cache
def _request_of(method: str) -> type[Message] | None:
    """Return the message type of a method's requests.  The cache stays small, because only served methods get here."""
    service, _, name = method.removeprefix("/").partition("/")
    try:
        found = find(lambda pool: pool.FindMethodByName(f"{service}.{name}"))
    except KeyError:
        return None
    kind: type[Message] = GetMessageClass(found.input_type)
    return kind


class _Fields:
    """Converts the fields that are in SHOWN.  After *characters_max*, lists get no further items."""

    def __init__(self, characters_max: int) -> None:
        self._room = characters_max
        self.is_cut = False

    def of(self, message: Message) -> dict[str, Any]:
        return {
            field.name: self._list(field, value) if field.is_repeated else self._single(field, value)
            for field, value in message.ListFields()
            if field.name in SHOWN
        }

    def _list(self, field: Any, values: Any) -> list[Any]:
        items = [self._single(field, each) for each in takewhile(lambda _: self._room > 0, values)]
        self.is_cut |= len(items) < len(values)
        return items

    def _single(self, field: Any, value: Any) -> Any:
        self._room -= _FIELD_CHARACTERS
        if field.message_type is not None:
            return self.of(value)
        if field.enum_type is not None:
            named: Mapping[int, Any] = field.enum_type.values_by_number
            return named[value].name if value in named else value
        if isinstance(value, bytes):
            value = value[: KEY_CHARACTERS_MAX * 4].decode("utf-8", "backslashreplace")
        if isinstance(value, str):
            value = _cut(value)
            self._room -= len(value)
        return value


def _cut(text: str) -> str:
    return text if len(text) <= KEY_CHARACTERS_MAX else text[:KEY_CHARACTERS_MAX] + "..."


def revision_in(answer: bytes) -> int:
    """Return the revision in the header at the beginning of a response; 0 if there is none."""
    if len(answer) < 2 or answer[0] != 0x0A or answer[1] >= 0x80:
        return 0
    try:
        return ResponseHeader.FromString(answer[2 : 2 + answer[1]]).revision
    except DecodeError:
        return 0

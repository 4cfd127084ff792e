"""The arguments and results of an extension's routes, guards and followers."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, Any, NamedTuple

from actcd.net.rpc import Code

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from actcd.client import Client, Event


class Refused(Exception):
    """Refuses a request or a write. The client sees *message* and *code*; over HTTP, the status that matches it."""

    def __init__(self, message: object, code: Code = Code.INVALID_ARGUMENT) -> None:
        super().__init__(str(message))
        self.code = Code(code)
        if not self.code:
            raise ValueError("OK is no refusal")


@dataclass
class Request:
    """A client's request for a page, or its call of a gRPC method."""

    path: str
    body: bytes
    user: str
    """Empty for an anonymous client, and while authentication is off."""
    peer: str
    """The client's address."""
    _connect: Callable[[], Client] = field(repr=False)
    method: str = "POST"
    query: Mapping[str, str] = field(default_factory=dict)
    """The parameters of a page. Looking up a missing one with brackets refuses the request."""
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The HTTP headers of a page's request, by lower-case names. Look-ups ignore case."""
    message: Any = None
    """The decoded request of a gRPC method that declares its type."""

    @cached_property
    def client(self) -> Client:
        """A client with the caller's permissions, whose writes all guards check. It is closed after the response."""
        return self._connect()

    def json(self) -> Any:
        """Return the decoded body. Raises Refused if it is not JSON."""
        return _json(self.body, "the body")


class Response(NamedTuple):
    """The result of a page that needs a status or headers."""

    body: object = b""
    """Text and bytes are sent as they are, anything else as JSON."""
    status: int = 200
    headers: Mapping[str, str] = {}


class Write(NamedTuple):
    """A put or deletion below a guard's prefix. In a transaction, its branch may never run."""

    key: str
    """For the deletion of a range: the start of its part below the prefix."""
    value: bytes = b""
    is_delete: bool = False
    end: str | None = None
    """For the deletion of a range: the key after its part below the prefix; empty if it has no end."""
    lease: int = 0
    keeps_value: bool = False
    """Whether a put changes only the lease. Its *value* is empty then."""
    user: str = ""
    """Empty while authentication is off."""
    peer: str = ""

    @property
    def text(self) -> str:
        """The value as text. Raises Refused if it is not UTF-8."""
        try:
            return self.value.decode()
        except UnicodeDecodeError:
            raise Refused("the value is not UTF-8 text") from None

    def json(self) -> Any:
        """Return the decoded value. Raises Refused if it is not JSON."""
        return _json(self.text, "the value")

    def covers(self, key: str) -> bool:
        """Whether this write would change *key*, also as a part of a range."""
        if self.end is None:
            return key == self.key
        start, asked, end = (each.encode("utf-8", "surrogateescape") for each in (self.key, key, self.end))
        return start <= asked and (not end or asked < end)


class Changes(NamedTuple):
    """The changes of one revision below a followed prefix."""

    revision: int
    events: Sequence[Event]
    is_reload: bool = False
    """Whether the history is unknown. *events* then has a put for each key at *revision*; other keys do not exist."""


def _json(data: str | bytes, what: str) -> Any:
    def refuse_constant(name: str) -> None:
        raise ValueError(f"{name} is not a number")

    try:
        return json.loads(data, parse_constant=refuse_constant)
    except (ValueError, RecursionError) as error:
        raise Refused(f"{what} is not JSON: {error}") from None

"""Requests of pages as coroutines, which are suspended until the node responds."""

from __future__ import annotations

from base64 import b64decode
from types import coroutine
from typing import TYPE_CHECKING, Any, NamedTuple, cast

from actcd.extension import (
    OK,
    Caller,
    CallResult,
    PageRequest,
    TooManyRequests,
)
from actcd.extensions.console.access import NOT_PERMITTED, Denied
from actcd.extensions.console.refusals import refusal

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine, Generator, Mapping

    from google.protobuf.message import Message

    from actcd.core.auth.permissions import KeyRanges
    from actcd.extension import NodeApi

    Answer = Mapping[str, object]
    Question = dict[str, Any]


class Visitor(NamedTuple):
    """The user of a request."""

    asked: PageRequest
    caller: Caller

    @property
    def is_root(self) -> bool:
        """Whether the visitor may do everything, as everybody may while authentication is off."""
        return not self.asked.rules.enabled or self.asked.rules.is_root(self.caller.identity)

    def check_root(self) -> None:
        """Raise Denied unless the visitor is root."""
        if not self.is_root:
            raise Denied(403, NOT_PERMITTED)

    def permitted(self, access: int) -> KeyRanges:
        """Return the keys that the visitor may READ or WRITE."""
        return self.asked.rules.permitted(self.caller.identity, access)


class Timeout(NamedTuple):
    """Sent to ConsoleActor by a timer: the request that waits for *token* has reached its time limit."""

    token: int


def binary(question: Question, field: str) -> bytes:
    """Return bytes that the page has sent in base64.  Raises Denied."""
    try:
        return b64decode(question.get(field, ""), validate=True)
    except (TypeError, ValueError) as error:
        raise Denied(400, f"{field} is not in base64") from error


def whole(question: Question, field: str) -> int:
    """Return a number that the page has sent as text.  Raises Denied."""
    text = question.get(field, "0")
    if not isinstance(text, str) or not text.isdecimal() or len(text) > 18:
        raise Denied(400, f"{field} is not a number")
    return int(text)


@coroutine
def reply_to(token: int) -> Generator[int, Any, Any]:
    """Wait for the reply to *token*."""
    return (yield token)


class PendingRequests:
    """The suspended coroutines, by the token of the reply that each waits for."""

    def __init__(self, node: NodeApi) -> None:
        self._node = node
        self.waiting: dict[int, Coroutine[int, Any, None]] = {}

    def run(self, request: Coroutine[int, Any, None], reply: object = None) -> None:
        """Run *request* until it ends or waits for a reply."""
        try:
            token = request.send(reply)
        except StopIteration:
            return
        self.waiting[token] = request

    def resume(self, token: int, reply: object) -> None:
        """Continue the request that waits for *token*, unless it has ended."""
        request = self.waiting.pop(token, None)
        if request is not None:
            self.run(request, reply)

    async def call[R: Message](self, path: str, request: Message, response: type[R], caller: Caller | None = None) -> R:
        """Return the node's response.  Raises Denied if it is an error."""
        token = self.ask(lambda: self._node.call(path, request, response, caller=caller))
        result = cast("CallResult", await reply_to(token))
        if result.status != OK:
            raise refusal(result.status)
        return cast("R", result.response)

    def ask(self, ask: Callable[[], int]) -> int:
        """Call *ask*, which sends a request to the node, and return its token.

        Raises Denied if too many are pending.
        """
        try:
            return ask()
        except TooManyRequests as error:
            raise Denied(429, "The console is busy. Please try again.") from error

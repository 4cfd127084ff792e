"""Requests of pages as coroutines, which are suspended until the node responds."""

from __future__ import annotations

from base64 import b64decode
from types import coroutine
from typing import TYPE_CHECKING, Any, Final, NamedTuple, cast

from actcd.extension import (
    OK,
    Caller,
    CallResult,
    Code,
    PageRequest,
    TooManyRequests,
)
from actcd.extensions.console.access import Denied

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine, Generator, Mapping

    from google.protobuf.message import Message

    from actcd.extension import NodeApi

    Answer = Mapping[str, object]
    Question = dict[str, Any]


STATUSES: Final = {
    Code.INVALID_ARGUMENT: 400,
    Code.OUT_OF_RANGE: 400,
    Code.FAILED_PRECONDITION: 400,
    Code.UNAUTHENTICATED: 401,
    Code.PERMISSION_DENIED: 403,
    Code.NOT_FOUND: 404,
    Code.RESOURCE_EXHAUSTED: 429,
}
"""HTTP statuses by gRPC code.  All other codes become 503."""


class Visitor(NamedTuple):
    """The user of a request."""

    asked: PageRequest
    caller: Caller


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
            raise Denied(STATUSES.get(result.status.code, 503), result.status.message)
        return cast("R", result.response)

    def ask(self, ask: Callable[[], int]) -> int:
        """Call *ask*, which sends a request to the node, and return its token.

        Raises Denied if too many are pending.
        """
        try:
            return ask()
        except TooManyRequests as error:
            raise Denied(429, str(error)) from error

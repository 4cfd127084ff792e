# Generated from actcd/client/aio/stream.py by `make generate`; do not edit.
"""A call of any method with several responses."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Self

from actcd.client.drivers.blocking import Lock, Startable
from actcd.client.errors import Closed
from actcd.client.forks import note_fork, notice_fork
from actcd.client.outcome import DEADLINE_EXCEEDED, Outcome

if TYPE_CHECKING:
    from google.protobuf.message import Message

    from actcd.client.blocking.caller import Caller
    from actcd.client.blocking.line import Exchange, Line
    from actcd.client.durations import Duration
    from actcd.client.methods import Method


class Stream(Startable):
    """An iterator over the responses of one call, until the server ends it or close() is called.

    A repeatable call is made again, at another member or with a new token, only before its first response.
    """

    def __init__(self, caller: Caller, method: Method, request: Message, timeout_s: Duration | None) -> None:
        self._caller = caller
        self._method = method
        self._request = request
        self._deadline_s = None if timeout_s is None else caller.deadline(timeout_s)
        self._opening_deadline_s = caller.deadline(timeout_s)
        self._call: tuple[Line, Exchange] | None = None
        self._may_repeat = True
        self._is_closed = False
        self.after_fork()
        note_fork(self)

    def after_fork(self) -> None:
        """Start without the locks of the parent's threads.  In the child, the call has lost its connection."""
        self._starting, self._reading = Lock(), Lock()

    def start(self) -> None:
        """Send the first request, unless that has happened."""
        notice_fork()
        with self._starting:
            if self._call is None and not self._is_closed:
                method = self._method
                self._call = self._caller.open(
                    method, self._request, self._opening_deadline_s, method.verb, last=not method.has_request_stream
                )
            if self._is_closed:  # perhaps by another thread meanwhile
                self.close()

    def send(self, request: Message) -> None:
        """Send a further request, if the method has a stream of them."""
        if not self._method.has_request_stream:
            raise TypeError(f"{self._method.verb} has a single request")
        self.start()
        if (call := self._call) is None or self._is_closed:
            raise Closed("the stream is closed")
        self._may_repeat = False
        call[1].send(request)

    def close(self) -> None:
        """End the call, and the iteration over it."""
        notice_fork()
        self._is_closed = True
        if (call := self._call) is not None:
            call[1].cancel()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Any:  # of the method's type
        notice_fork()
        with self._reading:
            return self._receive()

    def _receive(self) -> Any:
        failures_count, method = 0, self._method
        while True:
            self.start()
            if self._call is None or self._is_closed:
                raise StopIteration
            line, exchange = self._call
            try:
                answer = exchange.receive(self._deadline_s)
            except TimeoutError:
                exchange.cancel()
                outcome = Outcome(DEADLINE_EXCEEDED, "no answer within the time for the call")
            else:
                if answer is not None:
                    self._may_repeat = False
                    return method.response.FromString(answer)
                outcome = exchange.outcome
                if not outcome.code:
                    self._is_closed = True
            if not self._is_closed:
                failures_count += 1
                deadline_s = self._opening_deadline_s if self._may_repeat else 0.0
                self._caller.recover(outcome, line, failures_count, deadline_s, method.verb, method.repeatable)
                self._call = None

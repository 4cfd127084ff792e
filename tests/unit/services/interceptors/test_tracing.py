"""Spans begin and end once with their calls, however these end. Only sampled calls are traced."""

from __future__ import annotations

from contextlib import ExitStack
from typing import TYPE_CHECKING, Any

import pytest

from actcd.config.schema import Config, Tracing
from actcd.daemon.process.tracing import MISSING
from actcd.daemon.server import StartError, tracing_of
from actcd.net.rpc import OK, Code, Routes, Status
from actcd.services.interceptors.tracing import tracing_interceptor
from tests.support.fakes import FakeCall, FakeStream

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from actcd.net.rpc import Call


class Spans:
    """Records the start and the end of each span."""

    def __init__(self) -> None:
        self.sampled = True
        self.begun: list[str] = []
        self.ended: list[Code] = []

    def __call__(self, method: str, metadata: Mapping[str, Sequence[str]]) -> Spans | None:
        assert metadata == {}
        self.begun.append(method)
        return self if self.sampled else None

    def end(self, code: Code) -> None:
        self.ended.append(code)


def calls_of(spans: Spans) -> tuple[list[Call], Routes]:
    """Return traced routes, and the list of calls that reach them."""
    arrived: list[Call] = []
    return arrived, tracing_interceptor(
        Routes({"/s/M": lambda call, _: arrived.append(call)}, {"/s/S": Handler}), spans
    )


class Handler:
    """A stream's handler that ignores all events."""

    def __init__(self, _stream: object) -> None:
        self.on_message = self.on_half_close = self.on_drained = self.on_closed = self._nothing

    def _nothing(self, *_anything: object) -> None:
        """Do nothing."""


def test_a_call_is_one_span() -> None:
    """The span has the code of the first end, whether by a response, an error or the client."""
    spans = Spans()
    arrived, routes = calls_of(spans)
    ends: list[tuple[Any, Code]] = [
        (lambda call, _: call.reply(b"m"), Code.OK),
        (lambda call, _: call.fail(Status(Code.NOT_FOUND)), Code.NOT_FOUND),
        (lambda _, client: client.leave(), Code.CANCELLED),
    ]
    for end, code in ends:
        client = FakeCall()
        told: list[bool] = []
        routes.unary["/s/M"](client, b"")
        call = arrived.pop()
        call.when_cancelled(lambda told=told: told.append(True))
        end(call, client)
        call.reply(b"late")
        assert spans.ended == [code]
        assert bool(told) is (code is Code.CANCELLED)
        spans.ended.clear()
    assert spans.begun == ["/s/M"] * 3


def test_a_stream_is_one_span() -> None:
    """It lasts from the opening to the end."""
    spans = Spans()
    _, routes = calls_of(spans)
    handler = routes.streams["/s/S"](FakeStream())
    handler.on_message(b"")
    assert (spans.begun, spans.ended) == (["/s/S"], [])
    handler.on_closed(OK)
    assert spans.ended == [Code.OK]


def test_a_call_that_is_not_sampled_is_unchanged() -> None:
    """The service gets the original call."""
    spans = Spans()
    spans.sampled = False
    arrived, routes = calls_of(spans)
    client = FakeCall()
    routes.unary["/s/M"](client, b"")
    assert arrived == [client]


def test_missing_packages_are_named(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise the member would start without the requested traces."""
    monkeypatch.setitem(__import__("sys").modules, "opentelemetry", None)
    with pytest.raises(StartError, match="pip install") as refused:
        tracing_of(Config(tracing=Tracing(enable_distributed_tracing=True)), ExitStack())
    assert str(refused.value) == MISSING

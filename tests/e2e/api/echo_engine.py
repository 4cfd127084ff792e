"""An engine of either kind with a small echo service, on an event loop in a thread of this process."""

from __future__ import annotations

import asyncio
import json
import socket
import threading
import time
from functools import partial
from pathlib import Path
from queue import SimpleQueue
from typing import TYPE_CHECKING, Any

import grpc
import pytest
import structlog

from actcd.net import supervision
from actcd.net.grpcio.listener import GrpcioListener
from actcd.net.grpcio.port import GrpcioPort
from actcd.net.listener import NativeListener
from actcd.net.rpc import Call, Code, HttpRequest, HttpResponder, Limits, Routes, Status, Stream

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

WAIT_S = 20.0
MEBIBYTE = 1024 * 1024


class EchoService:
    """Answers calls in every possible way. *ends* has the final status of each stream."""

    def __init__(self) -> None:
        self.ends: SimpleQueue[Status] = SimpleQueue()
        self.held: list[Call] = []
        self.unsent_bytes_seen = 0
        self._later: list[tuple[Call, bytes]] = []

    def routes(self) -> Routes:
        return Routes(
            unary={
                "/test.Echo/Echo": lambda call, message: call.reply(message),
                "/test.Echo/Later": lambda call, message: self._later.append((call, message)),
                "/test.Echo/Never": lambda call, message: self.held.append(call),
                "/test.Echo/Fail": _fail,
                "/test.Echo/Describe": _describe,
                "/test.Echo/Twice": _twice,
                "/test.Echo/Raise": _raise,
            },
            streams={
                "/test.Echo/Bidi": lambda stream: Bidi(self, stream),
                "/test.Echo/Open": lambda stream: Open(self, stream),
                "/test.Echo/Count": lambda stream: Count(self, stream),
                "/test.Echo/Sum": lambda stream: Sum(self, stream),
                "/test.Echo/Paused": lambda stream: Paused(self, stream),
            },
        )

    def on_batch_end(self) -> None:
        later, self._later = self._later, []
        for call, message in later:
            call.reply(message)


def _fail(call: Call, message: bytes) -> None:
    code, text = json.loads(message)
    call.fail(Status(Code(code), text))


def _describe(call: Call, _message: bytes) -> None:
    metadata = {name: list(values) for name, values in call.metadata.items()}
    has_deadline = call.deadline_s is not None
    described = {"method": call.method, "metadata": metadata, "peer": call.peer, "deadline": has_deadline}
    call.reply(json.dumps(described).encode())


def _twice(call: Call, message: bytes) -> None:
    call.reply(message)
    call.reply(b"again")
    call.fail(Status(Code.INTERNAL, "too late"))


def _raise(call: Call, message: bytes) -> None:
    raise ZeroDivisionError(message.decode())


class Bidi:
    """Echoes each message, and finishes at the half close."""

    def __init__(self, service: EchoService, stream: Stream) -> None:
        self.service = service
        self.stream = stream

    def on_message(self, message: bytes) -> None:
        self.stream.send(message)

    def on_half_close(self) -> None:
        self.stream.finish()

    def on_drained(self) -> None:
        pass

    def on_closed(self, status: Status) -> None:
        self.service.ends.put(status)


class Open(Bidi):
    """Echoes each message, but does not finish at a half close."""

    def on_half_close(self) -> None:
        pass


class Count(Bidi):
    """Sends the requested number of messages of the requested size, no faster than the client reads them."""

    def on_message(self, message: bytes) -> None:
        self.left, self.size = json.loads(message)
        self.on_drained()

    def on_half_close(self) -> None:
        pass

    def on_drained(self) -> None:
        while self.left and self.stream.unsent_bytes < MEBIBYTE:
            self.left -= 1
            self.stream.send(bytes(self.size))
            self.service.unsent_bytes_seen = max(self.service.unsent_bytes_seen, self.stream.unsent_bytes)
        if not self.left:
            self.stream.finish()


class Sum(Bidi):
    """Adds up the sizes of the client's messages, and answers at the half close."""

    total = 0

    def on_message(self, message: bytes) -> None:
        self.total += len(message)

    def on_half_close(self) -> None:
        self.stream.send(str(self.total).encode())
        self.stream.finish()


class Paused(Bidi):
    """Pauses reading after each message until the loop's next turn. Messages must still arrive one by one."""

    def on_message(self, message: bytes) -> None:
        self.stream.send(message)
        self.stream.pause_reading()
        asyncio.get_running_loop().call_soon(self.stream.resume_reading)


def answer_http(request: HttpRequest, responder: HttpResponder) -> None:
    """Answer with a description of the request."""
    described = {"method": request.method, "path": request.path, "query": request.query, "size": len(request.body)}
    responder.reply(200, [("content-type", "application/json")], json.dumps(described).encode())


class Engine:
    """A running listener and its event loop."""

    def __init__(self, kind: str, limits: Limits | None = None) -> None:
        self.kind = kind
        self.service = EchoService()
        self.faults: SimpleQueue[BaseException] = SimpleQueue()
        self.loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self.loop.run_forever)
        self._thread.start()
        self.loop.call_soon_threadsafe(supervision.set_supervisor, self.faults.put)
        routes, limits, on_batch_end = self.service.routes(), limits or Limits(), self.service.on_batch_end
        bound = socket.create_server(("127.0.0.1", 0))
        self.port = bound.getsockname()[1]

        async def start():
            new = partial(GrpcioListener, GrpcioPort(limits, Path())) if kind == "grpcio" else NativeListener
            log = structlog.get_logger()
            self.listener = new(routes, answer_http, limits, log, fatal=self.faults.put, on_batch_end=on_batch_end)
            await self.listener.start([bound])

        self.run(start())

    def run[T](self, work: Coroutine[Any, Any, T]) -> T:
        return asyncio.run_coroutine_threadsafe(work, self.loop).result(WAIT_S)

    def stop(self) -> None:
        self.run(self.listener.close())
        self.loop.call_soon_threadsafe(self.loop.stop)
        self._thread.join(WAIT_S)
        self.loop.close()

    def channel(self, **options: int) -> grpc.Channel:
        arguments = [(f"grpc.{name}", value) for name, value in options.items()]
        unlimited = [("grpc.max_receive_message_length", -1), ("grpc.use_local_subchannel_pool", 1)]
        return grpc.insecure_channel(f"127.0.0.1:{self.port}", options=[*unlimited, *arguments])


def unary_unary(channel: grpc.Channel, method: str) -> grpc.UnaryUnaryMultiCallable[bytes, bytes]:
    return channel.unary_unary(f"/test.Echo/{method}", None, None)


def unary_stream(channel: grpc.Channel, method: str) -> grpc.UnaryStreamMultiCallable[bytes, bytes]:
    return channel.unary_stream(f"/test.Echo/{method}", None, None)


def stream_unary(channel: grpc.Channel, method: str) -> grpc.StreamUnaryMultiCallable[bytes, bytes]:
    return channel.stream_unary(f"/test.Echo/{method}", None, None)


def stream_stream(channel: grpc.Channel, method: str) -> grpc.StreamStreamMultiCallable[bytes, bytes]:
    return channel.stream_stream(f"/test.Echo/{method}", None, None)


def error_of(action: Callable[[], object]) -> tuple[Code, str]:
    """Return the status that *action* fails with."""
    with pytest.raises(grpc.RpcError) as caught:
        action()
    error: Any = caught.value
    return Code(error.code().value[0]), error.details() or ""


def eventually(condition: Callable[[], bool]) -> None:
    """Wait until *condition* is true."""
    deadline = time.monotonic() + WAIT_S
    while not condition():
        assert time.monotonic() < deadline, "did not come about in time"
        time.sleep(0.01)

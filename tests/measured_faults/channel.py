"""A small gRPC channel on one thread and without retries.  That of grpcio would use more processor than the members."""

import asyncio
import struct
from urllib.parse import unquote

import hpack
from grpc import StatusCode

CODES = {str(code.value[0]): code.name for code in StatusCode}
DATA, HEADERS, RESET, SETTINGS, PING, GO_AWAY, WINDOW = 0, 1, 3, 4, 6, 7, 8
LARGE = 1 << 30


class RpcError(Exception):
    pass


class _Connection(asyncio.Protocol):
    def connection_made(self, transport):
        self.transport = transport
        self.buffer = bytearray()
        self.decoder = hpack.Decoder()
        self.streams = {}
        self.last = -1  # the number of the newest stream
        self.window = 65535
        self.initial = 65535  # the window of a new stream
        self.widened = asyncio.Event()
        self.usable = True
        transport.write(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0, struct.pack(">HI", 4, LARGE)))
        self.send(frame(WINDOW, 0, 0, LARGE.to_bytes(4)))

    def send(self, data):
        if not self.transport.is_closing():
            self.transport.write(data)

    def connection_lost(self, _):
        self.refuse(0, "connection lost")

    def refuse(self, after, why):
        self.usable = False
        for number, stream in self.streams.items():
            if number > after:
                stream.answers.put_nowait(RpcError(f"UNAVAILABLE: {why}"))

    def data_received(self, data):
        self.buffer += data
        while len(self.buffer) >= (end := 9 + int.from_bytes(self.buffer[:3])):
            kind, flags, number = struct.unpack_from(">BBI", self.buffer, 3)
            body, stream = bytes(self.buffer[9:end]), self.streams.get(number)
            del self.buffer[:end]
            if kind == HEADERS:
                fields = dict(self.decoder.decode(body))
                if stream and flags & 1:
                    words = f"{CODES.get(fields.get('grpc-status'))}: {unquote(fields.get('grpc-message', ''))}"
                    stream.answers.put_nowait(RpcError(words))
            elif kind == DATA and stream:
                stream.received(body)
            elif kind == RESET and stream:
                stream.answers.put_nowait(RpcError("UNAVAILABLE: stream reset"))
            elif kind == SETTINGS and not flags:
                self.initial = dict(struct.iter_unpack(">HI", body)).get(4, self.initial)
                self.send(frame(SETTINGS, 1, 0))
            elif kind == PING and not flags:
                self.send(frame(PING, 1, 0, body))
            elif kind == GO_AWAY:
                self.refuse(int.from_bytes(body[:4]), "cannot connect")  # the server has not seen these
            elif kind == WINDOW and (stream or not number):
                (stream or self).window += int.from_bytes(body)
        self.widened.set()


class _Stream:
    def __init__(self, connection, head, decode):
        self.connection = connection
        self.decode = decode
        self.answers = asyncio.Queue()
        self.buffer = bytearray()
        self.window = 0  # in addition to the connection's initial window
        self.number = connection.last = connection.last + 2
        connection.streams[self.number] = self
        self.unsent = frame(HEADERS, 4, self.number, head)

    def received(self, data):
        self.buffer += data
        while len(self.buffer) >= (end := 5 + int.from_bytes(self.buffer[1:5])):
            self.answers.put_nowait(self.decode(bytes(self.buffer[5:end])))
            del self.buffer[:end]

    async def write(self, message, last=False):
        connection, data = self.connection, message.ByteSize().to_bytes(5) + message.SerializeToString()
        while data:
            if (size := min(len(data), 16384, connection.window, connection.initial + self.window)) > 0:
                self.unsent += frame(DATA, last and size == len(data), self.number, data[:size])
                data = data[size:]
                self.window -= size
                connection.window -= size
            connection.send(self.unsent)
            self.unsent = b""
            if size <= 0:
                connection.widened.clear()
                await connection.widened.wait()

    async def read(self):
        """Return the next message.  Any end of the stream raises RpcError."""
        if isinstance(answer := await self.answers.get(), RpcError):
            raise answer
        return answer


class Channel:
    """For generated stubs.  Streams require a leader."""

    def __init__(self, host, port):
        self.address = (host, port)
        self.connection = None
        self.connecting = asyncio.Lock()

    async def _open(self, path, decode, **more):
        async with self.connecting:
            if not (self.connection and self.connection.usable):
                try:
                    _, self.connection = await asyncio.get_running_loop().create_connection(_Connection, *self.address)
                except OSError:
                    raise RpcError("UNAVAILABLE: cannot connect") from None
        fields = {":method": "POST", ":scheme": "http", ":path": path, ":authority": self.address[0]}
        fields |= {"content-type": "application/grpc", "te": "trailers", **more}
        head = "".join(f"\0{len(name):c}{name}{len(value):c}{value}" for name, value in fields.items())
        return _Stream(self.connection, head.encode(), decode)

    def unary_unary(self, path, response_deserializer, **_):
        async def call(request, timeout=10):  # noqa: ASYNC109 - as in grpcio
            stream = None
            try:
                async with asyncio.timeout(timeout):
                    stream = await self._open(path, response_deserializer)
                    await stream.write(request, last=True)
                    return await stream.read()
            except TimeoutError:
                if stream:
                    stream.connection.send(frame(RESET, 0, stream.number, (8).to_bytes(4)))
                raise RpcError("no answer") from None
            finally:
                if stream:
                    del stream.connection.streams[stream.number]

        return call

    def stream_stream(self, path, response_deserializer, **_):
        return lambda: self._open(path, response_deserializer, hasleader="true")

    unary_stream = stream_stream


def frame(kind, flags, number, body=b""):
    return len(body).to_bytes(3) + struct.pack(">BBI", kind, flags, number) + body

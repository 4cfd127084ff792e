"""Calls of every route in every protocol, which end in every way. The clients are plain sockets on loopback."""

import json
import socket
import ssl
import struct
from contextlib import closing, suppress
from http.client import HTTPConnection
from typing import NamedTuple

from google.protobuf.json_format import MessageToJson
from google.protobuf.message_factory import GetMessageClass

from actcd.net.http1.chunks import chunk
from actcd.net.http2 import frames
from actcd.net.http2.headers import encode_literal
from tests.fuzz.odd.surface import JSON_PATHS, METHODS
from tests.fuzz.odd.wire import head

PATIENCE_S = 60
LEASE, OTHER_LEASE = 7, 8
ALL = {"key": b"k", "range_end": b"l"}
WAITING = {"name": b"held", "lease": OTHER_LEASE}
"""A bid that is never answered."""
REQUESTS = {
    "Range": [{"key": b"k1"}, ALL, {**ALL, "revision": 1 << 60}],
    "RangeStream": [ALL, {**ALL, "revision": 1 << 60}],
    "Put": [{"key": b"k"}, {"key": b"large", "value": bytes(60_000)}, {"key": b"k", "lease": 404}],
    "DeleteRange": [{"key": b"x", "range_end": b"y"}],
    "Txn": [{"success": [{"request_range": ALL}]}, {"success": [{"request_put": {"key": b"t"}}]}],
    "Watch": [{"create_request": ALL}, {"create_request": {"key": b"k1", "start_revision": 1}}],
    "LeaseGrant": [{"TTL": 1}],
    "LeaseKeepAlive": [{"ID": LEASE}],
    "LeaseTimeToLive": [{"ID": LEASE, "keys": True}],
    "Authenticate": [{"name": "root", "password": "wrong"}],
    "Lock": [{"name": b"free", "lease": LEASE}, WAITING],
    "Campaign": [{"name": b"free", "lease": LEASE}, WAITING],
    "Leader": [{"name": b"held"}, {"name": b"none"}],
    "Observe": [{"name": b"held"}],
    "Top": [{"duration_s": 0.01}],
}
"""All other methods get an empty request."""

ENDS = ("answer", "no login", "bad message", "deadline", "cancel", "close", "reset", "half a request")
OPENING = b"".join(
    (
        frames.PREFACE,
        frames.frame(frames.SETTINGS, 0, 0, b""),
        frames.frame(frames.SETTINGS, 1, 0, b""),
        frames.window_update_frame(0, 1 << 30),
    )
)


class Target(NamedTuple):
    port: int
    tls: ssl.SSLContext | None = None
    token: str = ""
    grpc_port: int = 0
    """0 if `port` also serves gRPC."""

    @classmethod
    def of(cls, server, tls=None):
        return cls(server.client_port, tls)

    def connect(self, *, for_grpc=False):
        link = socket.create_connection(("127.0.0.1", (for_grpc and self.grpc_port) or self.port), PATIENCE_S)
        link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return link if self.tls is None else self.tls.wrap_socket(link, server_hostname="localhost")

    @property
    def login(self):
        return {"authorization": self.token} if self.token else {}

    def fetch(self, path, body=None):
        with closing(HTTPConnection("localhost")) as connection:
            connection.sock = self.connect()
            connection.request("GET" if body is None else "POST", path, body, self.login)
            return connection.getresponse().read()

    def post(self, path, **fields):
        return json.loads(self.fetch(f"/v3/{path}", json.dumps(fields)))

    def as_root(self, password):
        return self._replace(token=self.post("auth/authenticate", name="root", password=password)["token"])


def trusting(authority):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(authority)
    context.set_alpn_protocols(["h2", "http/1.1"])
    return context


def prepare(target):
    """Create the keys, leases and the held lock that the requests refer to."""
    answers = [target.post("lease/grant", ID=lease, TTL=1_000_000) for lease in (LEASE, OTHER_LEASE)]
    answers += [target.post("kv/put", key=key, value="A" * 40_000) for key in ("azE=", "azI=", "azM=")]  # k1 to k3
    answers.append(target.post("lock/lock", name="aGVsZA==", lease=LEASE))
    assert all("header" in each for each in answers), answers


# -- protocols: each returns the bytes of a request --------------------------------------------------------------------


def header_block(path, headers):
    fields = {":method": "POST", ":scheme": "http", ":path": path, ":authority": "localhost", **headers}
    return b"".join([encode_literal(name.encode(), value.encode()) for name, value in fields.items()])


def http2_stream(number, block, body, *, is_open):
    starts = range(0, len(body), 16384)
    return frames.frame(frames.HEADERS, frames.END_HEADERS, number, block) + b"".join(
        frames.frame(frames.DATA, int(at == starts[-1] and not is_open), number, body[at : at + 16384]) for at in starts
    )


def grpc_block(path, headers):
    return header_block(path, {"content-type": "application/grpc", "te": "trailers", **headers})


def prefixed(message):
    return struct.pack(">BI", 0, len(message)) + message


def grpc(path, headers, body, is_open):
    return OPENING + http2_stream(1, grpc_block(path, headers), prefixed(body), is_open=is_open)


def json_http2(path, headers, body, is_open):
    return OPENING + http2_stream(1, header_block(path, headers), body[:60_000], is_open=is_open)  # one window


def json_http1(path, headers, body, is_open):
    framing = {"transfer-encoding": "chunked"} if is_open else {"content-length": str(len(body))}
    return head("POST", path, {"host": "localhost", **headers, **framing}) + (chunk(body) if is_open else body)


def websocket(path, headers, body, is_open):
    upgrade = {"connection": "upgrade", "upgrade": "websocket", "sec-websocket-version": "13"}
    fields = {"host": "localhost", **headers, **upgrade, "sec-websocket-key": "A" * 22 + "=="}
    texts = [body, b"no JSON"] if is_open else [body]
    return head("GET", path, fields) + b"".join(struct.pack(">BBQI", 0x81, 0xFF, len(it), 0) + it for it in texts)


def page(path, headers, _body, _is_open):
    return head("GET", path, {"host": "localhost", **headers})


def read_frame(reader):
    """Return the type, stream and payload of the next frame."""
    start = reader.read(9)
    if len(start) < 9:
        raise ConnectionResetError
    return start[3], int.from_bytes(start[5:]), reader.read(int.from_bytes(start[:3]))


class Call(NamedTuple):
    protocol: object
    path: str
    body: bytes = b""
    is_open: bool = False
    is_answered: bool = True
    """Whether an answer must come. Otherwise the client leaves after a moment."""

    def make(self, target, end):
        """Make the call on a new connection, and end it in one of the ways of ENDS."""
        headers = {} if end == "no login" else target.login
        headers["grpc-timeout"] = "2m" if end == "deadline" else "24H"
        request = self.protocol(self.path, headers, b"\xff" if end == "bad message" else self.body, self.is_open)
        is_http2 = request.startswith(OPENING)
        impatience = () if self.is_answered else (TimeoutError,)
        with (
            target.connect(for_grpc=self.protocol is grpc) as link,
            suppress(ConnectionError, ssl.SSLError, *impatience),
        ):
            link.sendall(request[:-1] if end == "half a request" else request)
            link.settimeout(PATIENCE_S if self.is_answered else 0.05)
            if end == "reset":
                link.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            elif end == "cancel" and is_http2:
                link.sendall(frames.reset_frame(1, frames.ErrorCode.CANCEL))
                link.recv(1000)
            elif end == "cancel":
                with suppress(OSError):  # the server was faster
                    link.shutdown(socket.SHUT_WR)
                while link.recv(1 << 16):
                    pass
            elif end not in {"close", "half a request"}:
                self._await_answer(link, is_http2)

    def _await_answer(self, link, is_http2):
        with link.makefile("rb") as reader:
            if is_http2:
                while read_frame(reader)[0] not in {frames.HEADERS, frames.RST_STREAM}:
                    pass
            else:
                while reader.readline().strip():
                    pass
                reader.read(self.protocol is websocket)


def calls_of(path):
    """Yield the calls of one gRPC method, in each protocol that has it."""
    method = METHODS[path]
    for fields in [{}] if "health" in path else REQUESTS.get(method.name, [{}]):
        request = GetMessageClass(method.input_type)(**fields)
        for is_open in {False, method.client_streaming}:
            yield Call(grpc, path, request.SerializeToString(), is_open, fields is not WAITING)
            for protocol in (json_http1, json_http2, websocket) if path in JSON_PATHS else ():
                yield Call(protocol, JSON_PATHS[path], MessageToJson(request).encode(), is_open, fields is not WAITING)


ROUTES = [call for path in sorted(METHODS) if "AuthDisable" not in path for call in calls_of(path)]


def fail_handshakes(port):
    """Leave a TLS port without a word, within the first message, without TLS, and for an unknown authority."""
    for data in (b"", b"\x16\x03\x01", b"\x16\x03\x01\x00\x04junk", b"GET / HTTP/1.0\r\n\r\n"):
        with Target(port).connect() as link, suppress(ConnectionError):
            link.sendall(data)
    with suppress(OSError):
        Target(port, ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)).connect().close()

"""Clients of HTTP/1.1 and HTTP/2 on loopback that send exactly the bytes that they are given."""

import contextlib
import json
import socket
import struct
import time

import hpack


def raw(text):
    return text if isinstance(text, bytes) else text.encode("utf-8", "surrogateescape")


def exchange(port, data, timeout_s=5.0):
    """Send bytes, and return all that comes back until the end or the timeout."""
    got, end_s = b"", time.monotonic() + timeout_s
    with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), 5) as link:
        with contextlib.suppress(OSError):
            link.sendall(data)
        link.settimeout(timeout_s)
        while (piece := link.recv(1 << 20)) and len(got) < 1 << 26:
            got += piece
            if time.monotonic() > end_s:
                break
    return got


def head(method, path, headers):
    fields = b"".join(raw(name) + b": " + raw(value) + b"\r\n" for name, value in headers.items())
    return raw(method) + b" " + raw(path) + b" HTTP/1.1\r\n" + fields + b"\r\n"


def http(port, path, body=None, headers=(), timeout_s=5.0, method=None):
    """Return status and body; the status is 0 without a response."""
    method = method or ("GET" if body is None else "POST")
    body = raw(json.dumps(body) if isinstance(body, dict) else body or b"")
    fields = {"host": "127.0.0.1", "connection": "close", "content-length": str(len(body)), **dict(headers)}
    got = exchange(port, head(method, path, fields) + body, timeout_s)
    return int(got[9:12]) if got.startswith(b"HTTP/") else 0, got.partition(b"\r\n\r\n")[2]


def _frame(kind, flags, stream, payload=b""):
    return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload


def http2(port, path, body=b"", headers=(), timeout_s=5.0):
    """One request on a new connection, without flow control. Return the fields of the response, and its body."""
    blocks, data = header_blocks(port, path, body, headers, timeout_s)
    return {name: value for block in blocks for name, value in block}, data


def header_blocks(port, path, body=b"", headers=(), timeout_s=5.0):
    """Like http2(), with the list of fields of each HEADERS frame."""
    fields = {":method": "POST", ":scheme": "http", ":path": path, ":authority": "127.0.0.1", **dict(headers)}
    block = hpack.Encoder().encode([(raw(name), raw(value)) for name, value in fields.items()], huffman=False)
    out = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + _frame(4, 0, 0, struct.pack(">HI", 4, 1 << 30))
    out += _frame(8, 0, 0, struct.pack(">I", 1 << 30))
    for at in range(0, len(block), 16384):
        out += _frame(9 if at else 1, 4 if at + 16384 >= len(block) else 0, 1, block[at : at + 16384])
    out += b"".join(_frame(0, 0, 1, body[at : at + 16384]) for at in range(0, len(body), 16384)) + _frame(0, 1, 1)
    answer, data, decoder = [], [], hpack.Decoder()
    with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), 5) as link:
        link.sendall(out)
        link.settimeout(timeout_s)
        with link.makefile("rb") as reader:
            for _ in range(20_000):
                if len(start := reader.read(9)) < 9:
                    break
                kind, flags, payload = start[3], start[4], reader.read(int.from_bytes(start[:3], "big"))
                if kind == 1:
                    answer.append(decoder.decode(payload, raw=True))
                elif kind == 0:
                    data.append(payload)
                if kind in (3, 7) or (kind in (0, 1) and flags & 1):
                    break
    return answer, b"".join(data)


def call(port, path, messages, headers=(), timeout_s=5.0, flag=0):
    """A gRPC call. Return its status (-1 without one), the text of that, and the first message."""
    body = b"".join(struct.pack(">BI", flag, len(each)) + each for each in messages)
    fields = {"content-type": "application/grpc", "te": "trailers", **dict(headers)}
    fields = dict(sorted(fields.items(), key=lambda pair: not pair[0].startswith(":")))
    answer, data = http2(port, path, body, fields, timeout_s)
    first = data[5 : 5 + int.from_bytes(data[1:5], "big")]
    return int(answer.get(b"grpc-status", -1)), answer.get(b"grpc-message", b"").decode(), first

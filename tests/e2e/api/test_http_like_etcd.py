"""Handwritten HTTP/1.1 next to the real etcd 3.5.1: request lines, versions, targets, headers and bodies of every size.

These are requests that no library sends. Each row goes to both servers byte by byte. The status line, the important
headers, the body, and whether the connection stays open must be the same. OWN lists the exceptions with actcd's answer
and the reason.
"""

import re
import socket
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple

import grpc
import pytest

from actcd.proto import rpc_pb2 as pb
from tests.e2e.bad_callers import alive
from tests.e2e.client import CALL_TIMEOUT_S, Stubs, connect
from tests.e2e.harness import Server

pytestmark = pytest.mark.e2e

ANSWER_S: Final = 20.0
SHOWN_HEADERS: Final = ("location", "allow", "connection", "content-type")
RANGE: Final = b'{"key":"Zm9v"}'
IDS: Final = re.compile(rb'"(cluster_id|member_id|raft_term|revision)":"\d+"')

CHUNK_SIZE: Final = re.compile(rb"\A[0-9a-f]+\r\n")


def request(line: str, *headers: str, body: bytes = b"") -> bytes:
    """A request with a Host header, and with a length if it has a body."""
    length = (f"Content-Length: {len(body)}",) if body else ()
    return "\r\n".join([line, "Host: x", *headers, *length, "", ""]).encode() + body


def get(path: str, *headers: str, version: str = "1.1") -> bytes:
    return request(f"GET {path} HTTP/{version}", *headers)


def post(path: str, *headers: str, body: bytes = RANGE, version: str = "1.1") -> bytes:
    return request(f"POST {path} HTTP/{version}", *headers, body=body)


def padded(size_bytes: int) -> bytes:
    """A body with a large unknown field and a small message."""
    return b'{"key":"Zm9v","no":"' + b"x" * size_bytes + b'"}'


CLEAN: Final = (
    *("/v3//kv/range", "/v3/./kv/range", "/v3/../v3/kv/range?x=y", "//v3/kv/range", "/v3//kv/range/", "/health//"),
    *("//health?a=b%20c", "/v3/%2e%2e/health", "/v3//kv/%2frange", "/v3//k%C3%A9", "/x/..", "/..", '/v3//a"b<c', "/v3"),
    *("/v3?x=y", "/v3beta//kv/range", "/nope//x", "/v3/kv/range/", "/.health", "/v3/...", "/v3/x/.?y//z"),
)
SAME: Final[dict[str, bytes]] = {
    **{f"POST {path}": post(path) for path in CLEAN},
    **{f"GET {path}": get(path) for path in CLEAN},
    **{
        f"{method} {path}": request(f"{method} {path} HTTP/1.1") for path in CLEAN[:2] for method in ("CONNECT", "BREW")
    },
    **{
        f"{method} {path}": request(f"{method} {path} HTTP/1.1")
        for path in ("/health", "/version", "/nope", "/v3/nope", "/debug/vars")
        for method in ("BREW", "PATCH", "TRACE", "CONNECT", "PUT")
    },
    "OPTIONS *": request("OPTIONS * HTTP/1.1"),
    "CONNECT to a host": request("CONNECT a.b:80 HTTP/1.1"),
    "a whole URL": get("http://other/health"),
    "1.0": get("/health", version="1.0"),
    "1.0 without a host": b"GET /health HTTP/1.0\r\n\r\n",
    "1.0 kept alive": get("/health", "Connection: keep-alive", version="1.0"),
    "1.0 post": post("/v3/kv/range", version="1.0"),
    "1.0 kept post": post("/v3/kv/range", "Connection: keep-alive", version="1.0"),
    "1.0 redirected": post("/v3//kv/range", version="1.0"),
    "1.0 stream": post("/v3/lease/keepalive", body=b'{"ID":"5"}', version="1.0"),
    "1.0 stream kept": post("/v3/lease/keepalive", "Connection: keep-alive", body=b'{"ID":"5"}', version="1.0"),
    "bare line feeds": b"GET /health HTTP/1.1\nHost: x\n\n",
    "1.0 with bare line feeds": b"GET /health HTTP/1.0\n\n",
    "folded line": get("/health", "A: b", " c"),
    "the same length twice": post("/v3/kv/range", f"Content-Length: {len(RANGE)}"),
    "padded chunk size": request("POST /v3/kv/range HTTP/1.1", "Transfer-Encoding: chunked")
    + b"%016x\r\n%b\r\n0 \r\n\r\n" % (len(RANGE), RANGE),
    "a URL of another scheme": get("ws://other/health"),
    "1.2": get("/health", version="1.2"),
    "closed": get("/health", "Connection: close"),
    "no host": b"GET /health HTTP/1.1\r\n\r\n",
    "two hosts": get("/health", "Host: y"),
    "bad host": b"GET /health HTTP/1.1\r\nHost: x y\r\n\r\n",
    "odd host": b"GET /health HTTP/1.1\r\nHost: a!$%&'()*+,-.:;=[]_~\r\n\r\n",
    "worse host": b"GET /health HTTP/1.1\r\nHost: a/b\r\n\r\n",
    "no target": get("health"),
    "bad method": request("G@T /health HTTP/1.1"),
    "bad escape": get("/health%zz"),
    "name with a space": get("/health", "A B: c"),
    "space before the colon": get("/health", "A : b"),
    "control in a value": get("/health", "A: \x01"),
    "no colon": get("/health", "abc"),
    "length that is none": get("/health", "Content-Length: x"),
    "negative length": get("/health", "Content-Length: -1"),
    "two lengths": get("/health", "Content-Length: 5", "Content-Length: 6"),
    "length above all numbers": get("/health", "Content-Length: 99999999999999999999"),
    "other coding": post("/v3/kv/range", "Transfer-Encoding: gzip", body=b""),
    "coded twice": post("/v3/kv/range", "Transfer-Encoding: chunked", "Transfer-Encoding: chunked", body=b""),
    "expectation": post("/v3/kv/range", "Expect: tea"),
    "headers of 9 KB": get("/health", "A: " + "y" * 9_000),
    "headers of 64 KB": get("/health", "A: " + "y" * 64_000),
    "headers of a megabyte": get("/health", "A: " + "y" * 1_048_000),
    "headers above a megabyte": get("/health", "A: " + "y" * 1_060_000),
    "many headers": get("/health", *(f"A{number}: {'y' * 500}" for number in range(1900))),
    "post with headers above a megabyte": post("/v3/kv/range", "A: " + "y" * 1_060_000),
    "a cookie of 100 KB": post("/v3/kv/range", "Cookie: " + "y" * 100_000),
    "body of 2 MB": post("/v3/kv/range", body=padded(2_000_000)),
    "body of 4 MB": post("/v3/kv/range", body=padded(4_000_000)),
    "message at the limit of a request": post("/v3/kv/range", body=b'{"key":"%b"}' % (b"YWFh" * 524_286)),
    "message above the limit of gRPC": post("/v3/kv/range", body=b'{"key":"%b"}' % (b"YWFh" * 700_000)),
    "put above the limit of a request": post("/v3/kv/put", body=b'{"key":"YQ==","value":"%b"}' % (b"YWFh" * 600_000)),
    "put above the limit of gRPC": post("/v3/kv/put", body=b'{"key":"YQ==","value":"%b"}' % (b"YWFh" * 700_000)),
    "keepalive with much beside it": post("/v3/lease/keepalive", body=b'{"ID":"5","no":"%b"}' % (b"1" * 3_000_000)),
}
LARGE_PUT: Final = b'{"key":"YQ==","value":"' + b"YWFh" * 700_000
MALFORMED: Final[dict[str, tuple[bytes, bytes]]] = {
    "no JSON of 3 MB": (post("/v3/kv/range", body=b"x" * 3_000_000), b"invalid JSON: Expecting value"),
    "JSON cut off after 3 MB": (post("/v3/kv/put", body=LARGE_PUT), b"invalid JSON: Unterminated string"),
    "JSON broken after 3 MB": (post("/v3/kv/put", body=LARGE_PUT + b'"]'), b"invalid JSON: Expecting ',' delimiter"),
    "bad base64 of 3 MB": (post("/v3/kv/put", body=LARGE_PUT + b'!"}'), b"illegal base64 data: Only base64 data"),
}
"""Requests whose responses differ only in the parser's text, and how actcd's text begins."""
ERROR_TEXT: Final = re.compile(rb'"(error|message)":"[^"]*"')


class Own(NamedTuple):
    """A request that actcd answers differently from etcd, with this status and body."""

    sent: bytes
    status: int
    body: bytes
    why: str


TOO_LONG: Final = b"413 Request Entity Too Large"
REFUSED: Final = b"400 Bad Request"
_SILENT: Final = "etcd closes the connection without a response"
_SMUGGLED: Final = "Go accepts this, which has allowed request smuggling through proxies that parse it differently"
OWN: Final[dict[str, Own]] = {
    "version 2 in text": Own(get("/health", version="2.0"), 505, b"505 HTTP Version Not Supported", _SILENT),
    "version 0.9": Own(get("/health", version="0.9"), 505, b"505 HTTP Version Not Supported", "as above"),
    "no version": Own(b"GET /health\r\n\r\n", 400, REFUSED, "as above"),
    "chunks of 1.0": Own(
        request("POST /v3/kv/range HTTP/1.0", "Transfer-Encoding: chunked") + b"0\r\n\r\n", 400, REFUSED, _SMUGGLED
    ),
    "bad chunk": Own(
        request("POST /v3/kv/range HTTP/1.1", "Transfer-Encoding: chunked") + b"zz\r\n",
        400,
        REFUSED,
        "etcd reports malformed JSON; actcd reads the whole body before it parses the JSON",
    ),
    "GET *": Own(get("*"), 400, REFUSED, "etcd's response has no body"),
    "2001 headers": Own(
        get("/health", *(f"A{number}: y" for number in range(2000))),
        431,
        b"431 Request Header Fields Too Large",
        "a header uses more memory than its bytes; etcd limits only the bytes",
    ),
    "body of 5 MB": Own(
        post("/v3/kv/range", body=padded(5_000_000)),
        413,
        TOO_LONG,
        "etcd limits only the message, actcd also the part of the body that it keeps",
    ),
    "message of 6 MB": Own(
        post("/v3/kv/put", body=b'{"key":"YQ==","value":"%b"}' % (b"YWFh" * 2_000_000)), 413, TOO_LONG, "as above (429)"
    ),
    "PUT to a route": Own(
        request("PUT /v3/kv/range HTTP/1.1"),
        501,
        b'{"error":"Method Not Allowed","code":12,"message":"Method Not Allowed"}',
        "grpc-gateway answers 501 since its second version, which etcd 3.6 has; 405 before",
    ),
}


class Answer(NamedTuple):
    """A response: its important headers, and whether the connection accepts another request."""

    line: str
    headers: dict[str, str]
    body: bytes
    open: bool


def ask(server: Server, sent: bytes) -> Answer | None:
    """Send exactly these bytes and read one response; None if there is none. Then try a second request."""
    with socket.create_connection(("127.0.0.1", server.client_port), ANSWER_S) as connection:
        with suppress(OSError):  # rejected before everything was sent; the response can still be read
            connection.sendall(sent)
        received, is_open = b"", False
        while piece := receive(connection):
            received += piece
            head, found, rest = received.partition(b"\r\n\r\n")
            if found and is_whole(head, rest):
                with suppress(OSError):
                    connection.sendall(get("/version"))
                is_open = receive(connection).startswith(b"HTTP/1.1 200 OK")
                break
        # 3.7 redirects with another status, after which clients repeat a POST as a POST.
        received = received.replace(b"301 Moved Permanently", b"307 Temporary Redirect")
        received = received.replace(b">Moved Permanently<", b">Temporary Redirect<")
        return None if not received else answer_in(received, is_open=is_open)


def receive(connection: socket.socket) -> bytes:
    """Return the next bytes; none at the end of the connection, whatever ended it."""
    try:
        return connection.recv(1 << 20)
    except ConnectionError:
        return b""


def is_whole(head: bytes, rest: bytes) -> bool:
    """Whether *rest* is the complete body that *head* announces.

    Without a length, the connection's end ends the body.
    """
    if b"transfer-encoding: chunked" in head.lower():
        return rest.endswith(b"0\r\n\r\n")
    length = re.search(rb"(?i)\r\ncontent-length: (\d+)", head)
    return length is not None and len(rest) >= int(length[1])


def answer_in(received: bytes, *, is_open: bool) -> Answer:
    head, _, body = received.partition(b"\r\n\r\n")
    line, *lines = head.decode().split("\r\n")
    headers = {name.lower(): value for name, _, value in (line.partition(": ") for line in lines)}
    shown: dict[str, str] = {name: headers[name] for name in SHOWN_HEADERS if name in headers}
    version, code, phrase = line.split(" ", 2)
    bare = CHUNK_SIZE.sub(b"", IDS.sub(rb'"\1":0', body))
    return Answer(f"{version} {code} {phrase.partition(':')[0]}", shown, bare, is_open)


def test_handwritten_requests_get_etcds_answers(server: Server, etcd: Server) -> None:
    """Requests of scripts, probes and proxies get the same responses from both servers, however unusual they are."""
    different = []
    for name, sent in SAME.items():
        theirs, ours = ask(etcd, sent), ask(server, sent)
        if theirs != ours:
            different.append(f"{name}\n  etcd:  {str(theirs)[:500]}\n  actcd: {str(ours)[:500]}")
    assert not different, "\n".join(different)
    alive(server)


def test_malformed_bodies_get_etcds_answers_with_pythons_texts(server: Server, etcd: Server) -> None:
    for name, (sent, text) in MALFORMED.items():
        theirs, ours = ask(etcd, sent), ask(server, sent)
        assert theirs is not None, name
        assert ours is not None, name
        assert ours.body.startswith(b'{"error":"' + text), name
        bare = [each._replace(body=ERROR_TEXT.sub(rb'"\1"', each.body)) for each in (theirs, ours)]
        assert bare[0] == bare[1], name
    alive(server)


def test_different_answers_are_intended(server: Server, etcd: Server) -> None:
    """Each different answer has a reason. A row whose answers have become equal belongs in SAME."""
    wrong = []
    for name, row in OWN.items():
        theirs, ours = ask(etcd, row.sent), ask(server, row.sent)
        if ours is None or (int(ours.line.split()[1]), ours.body) != (row.status, row.body) or ours == theirs:
            wrong.append(f"{name}\n  etcd:  {str(theirs)[:300]}\n  actcd: {str(ours)[:300]}")
    assert not wrong, "\n".join(wrong)
    alive(server)


# -- requests over gRPC ------------------------------------------------------------------------------------------------

SIZED: Final[Mapping[str, Callable[[Stubs, int], tuple[Any, Any]]]] = {
    "Put": lambda client, size: (client.kv.Put, pb.PutRequest(key=b"a", value=bytes(size))),
    "Range": lambda client, size: (client.kv.Range, pb.RangeRequest(key=b"a" * size)),
    "Txn": lambda client, size: (client.kv.Txn, pb.TxnRequest(compare=[pb.Compare(key=b"a" * size)])),
    "Watch": lambda client, size: (
        lambda request, **options: next(client.watch.Watch(iter((request,)), **options)),
        pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"a" * size)),
    ),
    # Not RoleAdd: bbolt panics on the key, and 3.5.1 ends.
    "RoleGet": lambda client, size: (client.auth.RoleGet, pb.AuthRoleGetRequest(role="a" * size)),
    "Authenticate": lambda client, size: (client.auth.Authenticate, pb.AuthenticateRequest(name="a" * size)),
    "MemberAdd": lambda client, size: (client.cluster.MemberAdd, pb.MemberAddRequest(peerURLs=["a" * size])),
}
REQUEST_BYTES: Final = 1_572_864
MESSAGE_BYTES: Final = REQUEST_BYTES + 512 * 1024
SIZES: Final = (REQUEST_BYTES - 100, REQUEST_BYTES, MESSAGE_BYTES - 20, MESSAGE_BYTES, 8_000_000)
COMPRESSED: Final = "grpc: received message after decompression larger than max 2097152"
"""Error of later releases of grpc-go. The release in 3.5.1 used the text for uncompressed messages."""


def end_of(call: Any, request: Any, **options: Any) -> tuple[str, str]:
    """Return the status code and text of a call."""
    try:
        call(request, timeout=CALL_TIMEOUT_S, **options)
    except grpc.RpcError as error:
        return error.code().name, str(error.details())
    return "OK", ""


def test_messages_and_metadata_of_every_size_get_etcds_results(server: Server, etcd: Server) -> None:
    """Messages near etcd's limit and gRPC's limit, and very large metadata, get the same results for every method."""
    different = []
    with connect(server.endpoint) as ours, connect(etcd.endpoint) as theirs:

        def compare(what: str, ask: Callable[[Stubs], tuple[str, str]]) -> None:
            got, wanted = ask(ours), ask(theirs)
            if got != wanted and not ("gzip" in what and got == (wanted[0], COMPRESSED)):
                different.append(f"{what}: etcd {wanted}, actcd {got}")

        for name, make in SIZED.items():
            for size in SIZES:
                for way in (grpc.Compression.NoCompression, grpc.Compression.Gzip):
                    compare(
                        f"{name} of {size}, {'gzip' if way is grpc.Compression.Gzip else 'plain'}",
                        lambda client, make=make, size=size, way=way: end_of(*make(client, size), compression=way),
                    )
        for size in (9_000, 20_000, 60_000):
            small = pb.RangeRequest(key=b"a")
            compare(
                f"metadata of {size}",
                lambda client, size=size: end_of(client.kv.Range, small, metadata=(("x", "y" * size),)),  # noqa: B023
            )
        # Above that, etcd accepts up to 16 MiB. Decoding so much with the standard codecs would block other clients in
        # actcd.
        code, text = end_of(ours.kv.Range, pb.RangeRequest(key=b"a"), metadata=(("x", "y" * 100_000),))
        assert (code, text) == ("UNKNOWN", "Received http2 header with status: 431")
        spaced = (("x", " y"),)  # malformed by RFC 9113, section 8.2.1, which Go does not enforce
        compare("a space before a value", lambda client: end_of(client.kv.Range, small, metadata=spaced))
    assert not different, "\n".join(different)
    alive(server)

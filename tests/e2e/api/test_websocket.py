"""The gateway over WebSocket next to the real etcd 3.5.1's: sessions as browsers have them, message by message."""

import http.client
import json
import os
import socket
from base64 import b64decode, b64encode
from collections.abc import Iterator
from contextlib import closing
from hashlib import sha256
from typing import Final

import pytest

from actcd.net.rpc import Limits
from actcd.proto import rpc_pb2
from tests.e2e.auth_client import CHEAP, PASSWORD, AuthClient
from tests.e2e.client import connect
from tests.e2e.conftest import MakeServer
from tests.e2e.harness import Server, actcd, real_etcd, running
from tests.e2e.web_socket import CLOSE, PING, PONG, TEXT, Socket, opened
from tests.support.linux import needs_linux

pytestmark = pytest.mark.e2e

LARGE_MIB: Final = 32


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Server, Server]]:
    """The server under test, and the reference."""
    directories = (tmp_path_factory.mktemp(name) for name in ("actcd", "etcd"))
    with (
        running(Server(actcd(), next(directories))) as subject,
        running(Server(real_etcd(), next(directories))) as reference,
    ):
        yield subject, reference


def put(server: Server, value: bytes) -> None:
    with connect(server.endpoint) as client:
        client.kv.Put(rpc_pb2.PutRequest(key=b"a", value=value))


def revision(server: Server) -> int:
    with connect(server.endpoint) as client:
        return int(client.kv.Range(rpc_pb2.RangeRequest(key=b"a")).header.revision)


def level(servers: tuple[Server, Server]) -> None:
    """Delete the key on both servers and bring them to the same revision, whatever other tests have written."""
    for server in servers:
        with connect(server.endpoint) as client:
            client.kv.DeleteRange(rpc_pb2.DeleteRangeRequest(key=b"a"))
    highest = max(revision(server) for server in servers)
    for server in servers:
        with connect(server.endpoint) as client:
            for _ in range(highest - revision(server)):
                client.kv.Put(rpc_pb2.PutRequest(key=b"level"))


def story(server: Server) -> list[object]:
    """Watches that are created and cancelled, lease renewals, and an error."""
    told: list[object] = []
    with opened(server, "/v3/watch") as client:
        client.send(b'{"create_request":{"key":"YQ==","watch_id":"7"}}')
        told.append(client.json())
        put(server, b"one")
        told.append(client.json())
        client.send(b'{"create_request":{"key":"YQ==",', last=False)
        client.send(b'"watch_id":8}}', 0)
        told.append(client.json())
        client.send(b'{"create_request":')
        client.send(b"")
        client.send(b'{"key":"Yg==","watch_id":9}} {"cancel_request"')
        told.append(client.json())
        client.send(b':{"watch_id":9}}')
        told.append(client.json())
        client.send(b"hello", PING)
        assert client.receive() == (PONG, b"hello")
        client.send(b'{"cancel_request":{"watch_id":7}}')
        told.append(client.json())
        put(server, b"two")
        told.append(client.json())
    with opened(server, "/v3/watch") as client:
        client.send(b"nonsense")
        error = client.json()
        assert error["error"] == error["message"] != ""
        told.append(error | {"error": "", "message": ""})  # each server has the texts of its own parser
    with connect(server.endpoint) as client_of_all:
        client_of_all.lease.LeaseGrant(rpc_pb2.LeaseGrantRequest(ID=5, TTL=100))
    with opened(server, "/v3/lease/keepalive") as client:
        for _ in range(2):
            client.send(b'{"ID":"5"}')
            told.append(client.json())
    return told


def test_sessions_equal_etcds(servers: tuple[Server, Server]) -> None:
    """Every message of every session equals etcd's, field by field."""
    level(servers)
    subject, reference = (story(server) for server in servers)
    for number, (ours, theirs) in enumerate(zip(subject, reference, strict=True)):
        assert ours == theirs, number


def test_a_unary_call_closes_its_session(servers: tuple[Server, Server]) -> None:
    """A unary call is answered and its session closed.

    etcd's gateway waits for the end of the request instead, which a WebSocket does not have.
    """
    for server in servers:
        put(server, b"one")
    for path, text, code in (
        ("/v3/kv/range", b'{"key":"YQ=="}', None),
        ("/v3/kv/put", b"{}", 3),
        ("/v3/kv/range", b'{"key":5}', 3),
    ):
        with opened(servers[0], path) as client:
            client.send(text)
            answer = client.json()
            assert isinstance(answer, dict)
            assert answer.get("code") == code
            assert client.receive() == (CLOSE, b"\x03\xe8")
    with opened(servers[0], "/v3/nothing") as client:
        assert client.receive() == (TEXT, b"Not Found")


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({"Sec-WebSocket-Key": ""}, 400),
        ({"Sec-WebSocket-Version": "8"}, 400),
        ({"Sec-WebSocket-Protocol": "Bearer, x"}, 101),
    ],
)
def test_handshakes_are_checked_as_in_etcd(
    servers: tuple[Server, Server], headers: dict[str, str], status: int
) -> None:
    """Invalid handshakes fail with etcd's statuses, and the subprotocol is returned as in etcd."""
    answers = []
    for server in servers:
        with socket.create_connection(("127.0.0.1", server.client_port), 10.0) as connection:
            got, answer = Socket(connection).shake("/v3/watch", **headers)
            answers.append((got, answer.get("sec-websocket-protocol")))
    assert answers[0] == answers[1]
    assert answers[0][0] == status


def test_a_protocol_error_ends_the_session(servers: tuple[Server, Server]) -> None:
    """A protocol error closes the session with the matching code, and does not affect other clients."""
    for piece, code in ((b"\x81\x01a", 1002), (b"\xf1\x80abcd", 1002), (b"\x81\xff" + b"\x7f" * 12, 1009)):
        with opened(servers[0], "/v3/watch") as client:
            client._connection.sendall(piece)
            kind, payload = client.receive()
            assert (kind, int.from_bytes(payload[:2], "big")) == (CLOSE, code)
    with opened(servers[0], "/v3/watch") as client:
        client.send(b"\x03\xe8", CLOSE)
        assert client.receive() == (CLOSE, b"\x03\xe8")
    for server in servers:
        put(server, b"still there")


def test_a_token_can_be_sent_as_a_subprotocol(make_server: MakeServer) -> None:
    """A token can be sent as a subprotocol, because browsers cannot set other headers.

    With a list of origins, pages of other origins are rejected.
    """
    server = make_server(settings={**CHEAP, "cors": "https://ours.example"})
    with connect(server.endpoint) as stubs:
        client = AuthClient(server, stubs)
        client.set_up()
        token = client.log_in("user", PASSWORD)
    for protocol, created in ((f"Bearer, {token}", True), ("Bearer, nonsense", False), ("other", False)):
        with opened(server, "/v3/watch", **{"Sec-WebSocket-Protocol": protocol}) as session:
            session.send(b'{"create_request":{"key":"%b"}}' % b64encode(b"k/1"))
            answer = session.json()
            assert isinstance(answer, dict)
            assert ("cancel_reason" not in answer["result"]) is created, answer
    for origin, status in (("https://ours.example", 101), ("https://theirs.example", 403)):
        with socket.create_connection(("127.0.0.1", server.client_port), 10.0) as connection:
            assert Socket(connection).shake("/v3/watch", Origin=origin)[0] == status


@pytest.mark.parametrize("cors", ["*", "https://ours.example"])
def test_a_cookie_has_the_token_unless_any_site_could_use_it(make_server, cors):
    server = make_server(settings={**CHEAP, "cors": cors})
    with connect(server.endpoint) as stubs:
        client = AuthClient(server, stubs)
        client.set_up()
        token = client.log_in("user", PASSWORD)

    def is_served(cookie, **headers):
        with opened(server, "/v3/kv/range", Cookie=cookie, **headers) as session:
            session.send(b'{"key":"%b"}' % b64encode(b"k/1"))
            return "header" in session.json()

    assert is_served(f'a=b; token="{token}"; c=d')
    assert not is_served(f"my-token={token}")
    assert is_served(f"token={token}", Origin="http://localhost")
    assert is_served(f"token={token}", Origin="https://ours.example") is (cors != "*")
    assert is_served("token=other", Origin="https://ours.example", **{"Sec-WebSocket-Protocol": f"Bearer, {token}"})
    if cors == "*":
        assert not is_served(f"token={token}", Origin="http://localhost:8080")
        assert not is_served(f"token={token}", Origin="http://theirs.example", Host="theirs.example")
    with closing(http.client.HTTPConnection(server.endpoint, timeout=30)) as connection:  # only for WebSocket
        connection.request("POST", "/v3/kv/range", '{"key":"ay8x"}', {"Cookie": f"token={token}"})
        assert connection.getresponse().status != 200


def test_a_value_in_many_messages_has_the_limit_of_one(make_server):
    server, spaces = make_server(), b" " * 60_000
    with opened(server, "/v3/kv/range") as client:
        for text in (b"{", spaces, spaces, b'"key":"YQ=="}'):
            client.send(text)
        assert "header" in client.json()
    with opened(server, "/v3/kv/range") as client:
        for text in (b"{", *[spaces] * (Limits().http_body_bytes_max // len(spaces) + 1)):
            client.send(text)
        kind, payload = client.receive()
        assert (kind, int.from_bytes(payload[:2])) == (CLOSE, 1009)


def snapshot_in(texts: Iterator[bytes]) -> int:
    """Return the size of the snapshot in these lines, which must end with its digest."""
    digest, size, last = sha256(), 0, b""
    for text in texts:
        result = json.loads(text)["result"]
        digest.update(last)
        size += len(last)
        last = b64decode(result["blob"])
    assert "remaining_bytes" not in result
    assert digest.digest() == last
    return size


@needs_linux
def test_a_slow_snapshot_is_complete_and_uses_little_memory(servers: tuple[Server, Server]) -> None:
    """A slow client gets a complete snapshot. What it has not read stays in the file, not in the server's memory."""
    subject, _ = servers
    with connect(subject.endpoint) as client:
        for number in range(LARGE_MIB):
            request = rpc_pb2.PutRequest(key=b"large/%d" % number, value=os.urandom(1 << 20))
            client.kv.Put(request, timeout=10.0)

        def texts(socket: Socket) -> Iterator[bytes]:
            while True:
                kind, payload = socket.receive()
                if kind == CLOSE:
                    return
                yield payload

        before = subject.memory_bytes("RssAnon")
        with opened(subject, "/v3/maintenance/snapshot") as socket:
            socket.send(b"{}")
            socket.receive()  # and stop reading for now
            for _ in range(20):
                client.kv.Put(rpc_pb2.PutRequest(key=b"beside", value=b"it"), timeout=10.0)
            grown = subject.memory_bytes("RssAnon") - before
            assert grown < (LARGE_MIB << 20) // 2
        with opened(subject, "/v3/maintenance/snapshot") as socket:
            socket.send(b"{}")
            by_websocket = snapshot_in(texts(socket))
        connection = http.client.HTTPConnection("127.0.0.1", subject.client_port, timeout=30.0)
        connection.request("POST", "/v3/maintenance/snapshot", "{}")
        by_http = snapshot_in(iter(connection.getresponse()))
        connection.close()
        assert min(by_websocket, by_http) > LARGE_MIB << 20
        assert subject.memory_bytes("RssAnon") - before < (LARGE_MIB << 20) // 2

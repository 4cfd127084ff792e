"""Loads of many connections, or of large JSON responses. Each gets a Door, and runs in a process of its own."""

import json
import selectors
import socket
import ssl
from base64 import b64encode
from contextlib import closing, suppress
from functools import cached_property
from http.client import HTTPConnection

from actcd.daemon.process.rlimit import raise_limit_to
from tests.e2e.neighbours.clients import PATIENCE_S
from tests.e2e.web_socket import Socket

KEYS_COUNT = 100_000
FLEET_COUNT = 4000


def prefix(text):
    return {"key": b64encode(text).decode(), "range_end": b64encode(text + b"\xff").decode()}


class Door:
    """A port on loopback. With a *certificate*, it has TLS."""

    def __init__(self, port, certificate):
        self.address, self.certificate = ("127.0.0.1", port), certificate

    @cached_property
    def context(self):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # to be faster than the server
        context.load_cert_chain(self.certificate.pem, self.certificate.key)
        return context

    def connect(self):
        plain = socket.create_connection(self.address, PATIENCE_S)
        return self.context.wrap_socket(plain) if self.certificate else plain

    def post(self, path, request, **headers):
        connection = HTTPConnection(*self.address)
        with closing(self.connect()) as connection.sock:  # the response keeps it open
            connection.request("POST", f"/v3/{path}", json.dumps(request), headers)
            return connection.getresponse()

    def watch(self, request):
        """Return a function that reads the next message."""
        read = self.post("watch", {"create_request": request}).readline
        assert json.loads(read())["result"]["created"]
        return read


class _Newcomer:
    """A client with one request. It prepares its first bytes, so that a fleet arrives faster than it is served."""

    def __init__(self, door):
        self.link, self.incoming, self.outgoing = socket.socket(), ssl.MemoryBIO(), ssl.MemoryBIO()
        self._session = door.certificate and door.context.wrap_bio(self.incoming, self.outgoing)
        self._has_asked = False
        self.advance()

    def advance(self):
        """Return whether the response has come."""
        with suppress(ssl.SSLWantReadError):
            if not self._has_asked:
                (self._session or self.outgoing).write(b"GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n")
                self._has_asked = True
            return (self._session or self.incoming).read().startswith(b"HTTP/1.1 ")
        return False


def fleet(door):
    raise_limit_to(2 * FLEET_COUNT)
    ready, clients = selectors.DefaultSelector(), [_Newcomer(door) for _ in range(FLEET_COUNT)]
    for client in clients:
        client.link.connect(door.address)
        client.link.sendall(client.outgoing.read())
        ready.register(client.link, selectors.EVENT_READ, client)
    while ready.get_map():
        for (link, _, _, client), _ in ready.select():
            assert client.incoming.write(link.recv(1 << 16)), "the server has closed a connection"
            if client.advance():
                ready.unregister(link)
            link.sendall(client.outgoing.read())


def json_list(door):
    assert len(json.load(door.post("kv/range", prefix(b"data/")))["kvs"]) == KEYS_COUNT


def json_transaction(door):
    inner = {"request_txn": {"success": [{"request_range": prefix(b"data/")}]}}
    assert door.post("kv/txn", {"success": [inner, inner]}).read().count(b'"value"') == 2 * KEYS_COUNT


def large_event(door):
    read = door.watch({**prefix(b"data/"), "prev_kv": True})
    door.post("kv/deleterange", prefix(b"data/"))
    assert len(json.loads(read())["result"]["events"]) == KEYS_COUNT


def large_event_over_websocket(door):
    client = Socket(door.connect())
    client.shake("/v3/watch")
    client.send(json.dumps({"create_request": {**prefix(b"data/"), "prev_kv": True}}).encode())
    assert client.json()["result"]["created"]
    door.post("kv/deleterange", prefix(b"data/"))
    assert len(client.json()["result"]["events"]) == KEYS_COUNT


def many_watchers(door):
    """Half of them have ids of their own, and so get different messages."""
    readers = [door.watch({**prefix(b"data/"), "watch_id": number % 2 * number}) for number in range(600)]
    door.post("kv/deleterange", prefix(b"data/10"))
    assert {read().count(b"DELETE") for read in readers} == {1111}


JSON_LOADS = (json_list, json_transaction, large_event, large_event_over_websocket, many_watchers)

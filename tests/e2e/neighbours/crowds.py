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
from tests.e2e.api.test_websocket import Socket
from tests.e2e.neighbours.clients import PATIENCE_S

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

    def connect(self, *, shakes_hands=True):
        plain = socket.create_connection(self.address, PATIENCE_S)
        return self.context.wrap_socket(plain, do_handshake_on_connect=shakes_hands) if self.certificate else plain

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


def fleet(door):
    """Each client makes one request, and stays connected."""
    raise_limit_to(2 * FLEET_COUNT)
    ready, links, asking = selectors.DefaultSelector(), [], set()

    def advance(link):
        with suppress(ssl.SSLWantReadError, BlockingIOError):
            if link not in asking:
                link.send(b"GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n")
                asking.add(link)
            assert link.recv(1000).startswith(b"HTTP/1.1 ")
            ready.unregister(link)

    for _ in range(FLEET_COUNT):
        links.append(link := door.connect(shakes_hands=False))
        link.setblocking(False)
        ready.register(link, selectors.EVENT_READ)
        advance(link)
    while ready.get_map():
        for key, _ in ready.select():
            advance(key.fileobj)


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

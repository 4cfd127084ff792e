"""An extension that runs a test's functions, and a receiver of webhooks."""

import hashlib
import hmac
import json
import threading
from base64 import b64encode
from concurrent.futures import Future
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import ClassVar

from actcd.extension import ExtensionActor

WAIT_S = 60.0
KEY = b"the key of the webhooks in tests"


class Puppet(ExtensionActor):
    lives: ClassVar[dict] = {}
    """The newest object, by class and member."""

    def setup(self):
        self.ended = threading.Event()
        self.lives[type(self), self.node.member_name] = self

    def teardown(self):
        self.ended.set()

    def handle(self, message):
        if callable(message):
            message()

    @classmethod
    def at(cls, node):
        return cls.lives[cls, node.name]

    def run(self, function):
        """Return the result of *function* on the extension's thread."""
        result = Future()

        def call():
            try:
                result.set_result(function())
            except Exception as error:  # noqa: BLE001 - raised on the test's thread
                result.set_exception(error)

        self.actor_ref.tell(call)
        return result.result(WAIT_S)

    @contextmanager
    def blocked(self):
        began, over = threading.Event(), threading.Event()
        self.actor_ref.tell(lambda: (began.set(), over.wait(WAIT_S)))
        assert began.wait(WAIT_S)
        try:
            yield
        finally:
            over.set()


def entry(kind, **more):
    return {"actor": f"{kind.__module__}:{kind.__name__}", **{key.replace("_", "-"): of for key, of in more.items()}}


def ask(node, path, method="GET", body=None, token=None):
    with closing(HTTPConnection(node.endpoint, timeout=WAIT_S)) as connection:
        connection.request(method, path, body, {"authorization": token} if token else {})
        response = connection.getresponse()
        return response.status, response.read().decode()


def logged(node, event):
    return [line for line in node.log.since(0) if f"event={event}" in line]


class _Hook(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        body = self.rfile.read(size := int(self.headers.get("content-length", 1)))
        if len(body) < size:  # the sender was killed
            return
        signed = f"{self.headers['webhook-id']}.{self.headers['webhook-timestamp']}.".encode() + body
        expected = "v1," + b64encode(hmac.new(KEY, signed, hashlib.sha256).digest()).decode()
        status = self.server.status() if expected in self.headers["webhook-signature"].split() else 401
        (self.server.accepted if status == 200 else self.server.refused).append(
            {"id": self.headers["webhook-id"], "port": self.client_address[1], **json.loads(body)}
        )
        self.send_response(status)
        self.send_header("location", "/elsewhere")
        for name, value in {"content-length": "0", **self.server.headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.close_connection = self.server.hangs_up

    def log_message(self, *_):
        pass


@contextmanager
def receiving(directory, prefix, host="127.0.0.1"):
    """Yield a receiver. It has the `entry` of a webhook for *prefix*, and responds with `status()`."""
    (directory / "secret").write_text(f"whsec_{b64encode(KEY).decode()}\n")
    with ThreadingHTTPServer((host, 0), _Hook) as server:
        server.accepted, server.refused, server.status = [], [], lambda: 200
        server.headers, server.hangs_up = {}, False
        url = f"http://{host}:{server.server_port}/hook"
        keys = {"prefix": prefix} if prefix else {"all-keys": True}
        options = {**keys, "url": url, "secret-file": str(directory / "secret")}
        server.entry = {"actor": "actcd.extensions.webhook:WebhookActor", "options": options}
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()

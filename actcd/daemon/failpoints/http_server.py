"""HTTP API of the failpoints, as in gofail: GET / lists them; GET, PUT and DELETE /NAME show, set and disable one."""

from __future__ import annotations

import threading
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import TYPE_CHECKING, Final

from actcd.daemon.failpoints.registry import UnknownFailpointError, parse
from actcd.daemon.failpoints.terms import FailpointTermsError

if TYPE_CHECKING:
    from actcd.daemon.failpoints.registry import Failpoints

DISABLED: Final = "failpoint: failpoint is disabled"
SEVERAL: Final = "failpoints"
"""Path at which several failpoints are set together."""
COUNT: Final = "/count"


def serve(points: Failpoints, address: str) -> ThreadingHTTPServer:
    """Serve *points* at *address*, ``host:port``, on threads that end with the process.

    Raises OSError or ValueError.
    """
    host, _, port = address.rpartition(":")
    server = ThreadingHTTPServer((host, int(port)), lambda *connection: _Handler(points, *connection))
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, name="failpoints", daemon=True).start()
    return server


class _Handler(BaseHTTPRequestHandler):
    """One request.  No failpoint ends the process before the response is sent."""

    def __init__(self, points: Failpoints, *connection: object) -> None:
        self._points = points
        super().__init__(*connection)  # type: ignore[arg-type]  # the arguments of socketserver

    def do_GET(self) -> None:
        """Return the terms of one failpoint, its number of hits (/NAME/count), or all that are set."""
        with self._points.answering:
            name = self.path[1:]
            if not name:
                lines = [f"{each}={terms}" for each, terms in self._points.all().items()]
                self._answer(HTTPStatus.OK, "\n".join(lines) + "\n")
                return
            try:
                terms = self._points.find(name.removesuffix(COUNT))
            except UnknownFailpointError as error:
                self._answer(HTTPStatus.NOT_FOUND, f"failed to GET: {error}\n")
                return
            if terms is None:
                missing = HTTPStatus.INTERNAL_SERVER_ERROR if name.endswith(COUNT) else HTTPStatus.NOT_FOUND
                self._answer(missing, f"failed to GET: {DISABLED}\n")
            else:
                self._answer(HTTPStatus.OK, str(terms.count) if name.endswith(COUNT) else terms.text + "\n")

    def do_PUT(self) -> None:
        """Set one failpoint to the terms in the body, or several, given as NAME=TERMS;NAME=TERMS."""
        with self._points.answering:
            name = self.path[1:]
            text = self.rfile.read(int(self.headers.get("content-length") or 0)).decode(errors="replace")
            try:
                for each, terms in (parse(text) if name == SEVERAL else {name: text}).items():
                    self._points.enable(each, terms)
            except (UnknownFailpointError, FailpointTermsError) as error:
                self._answer(HTTPStatus.BAD_REQUEST, f"fail to set failpoint: {error}\n")
            else:
                self._answer(HTTPStatus.NO_CONTENT)

    def do_DELETE(self) -> None:
        """Disable one failpoint.  Respond with 400 if it was not set."""
        with self._points.answering:
            try:
                ended = self._points.disable(self.path[1:])
            except UnknownFailpointError as error:
                self._answer(HTTPStatus.BAD_REQUEST, f"failed to delete failpoint {error}\n")
                return
            if ended:
                self._answer(HTTPStatus.NO_CONTENT)
            else:
                self._answer(HTTPStatus.BAD_REQUEST, f"failed to delete failpoint {DISABLED}\n")

    def log_message(self, format: str, *arguments: object) -> None:  # noqa: A002 - http.server's name for it
        """Log nothing: the tests control the failpoints, and know the requests."""

    def _answer(self, status: HTTPStatus, text: str = "") -> None:
        self.send_response(status)
        if status is not HTTPStatus.NO_CONTENT:
            self.send_header("content-type", "text/plain; charset=utf-8")
            self.send_header("content-length", str(len(text.encode())))
        self.end_headers()
        self.wfile.write(text.encode())
        self.wfile.flush()

"""The processor time of work that uses a new connection each time: handshakes, probes, scrapes and commands."""

import socket
import ssl
import subprocess
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from functools import partial
from http import HTTPStatus
from http.client import HTTPConnection, HTTPSConnection
from itertools import cycle, islice
from typing import Final

from actcd.net.ports import reserve_port
from tests.e2e import releases
from tests.e2e.harness import ACTCD, Server, running
from tests.support.pki import Authority
from tools.bench.processor_time import children_s, processor_s
from tools.bench.rows import Bench, Row

REQUESTS_COUNT: Final = 250
COMMANDS_COUNT: Final = 10
HANDSHAKES: Final = {
    f"CPU time of a connection with {curve}, {count} client certificates": (curve, count)
    for curve, count in (("secp384r1", 25), ("secp384r1", 250), ("prime256v1", 250))
}
PAGES: Final = {f"CPU time of {path}": path for path in ("/metrics", "/health")}
COMMAND: Final = "CPU time of the command get"


def row() -> Row:
    return Row("new connections", dict.fromkeys([*HANDSHAKES, *PAGES, COMMAND], "ms"), _measure)


def _measure(bench: Bench) -> Mapping[str, float]:
    authority = Authority(bench.directory / "certificates")
    with reserve_port() as reservation, running(_server(bench, authority, reservation)) as server:
        figures = {}
        for name, (curve, count) in HANDSHAKES.items():
            contexts = [_context(authority, f"client-{number}", curve) for number in range(count)]
            clients = [partial(HTTPSConnection, *reservation.getsockname(), context=each) for each in contexts]
            figures[name] = _request_ms(server, clients, "/version")
        for name, path in PAGES.items():
            figures[name] = _request_ms(server, [partial(HTTPConnection, server.endpoint)], path)
        return figures | {COMMAND: _command_ms(server)}


def _server(bench: Bench, authority: Authority, reservation: socket.socket) -> Server:
    """Return a server with a second listener, which requires a client certificate."""
    server, issued = Server(bench.server.program, bench.directory / "connections"), authority.issue("server")
    server.settings = {
        "listen-client-urls": f"http://{server.endpoint},https://{server.address}:{reservation.getsockname()[1]}",
        "client-transport-security": {
            "cert-file": str(issued.pem),
            "key-file": str(issued.key),
            "trusted-ca-file": str(authority.pem),
            "client-cert-auth": True,
        },
    }
    return server


def _context(authority: Authority, name: str, curve: str) -> ssl.SSLContext:
    issued, context = authority.issue(name), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(authority.pem)
    context.load_cert_chain(issued.pem, issued.key)
    context.set_ecdh_curve(curve)
    return context


def _request_ms(server: Server, clients: Sequence[Callable[[], HTTPConnection]], path: str) -> float:
    """Return the server's time for a request, while the *clients* take turns."""
    before_s = processor_s(server.pid)
    for connect in islice(cycle(clients), REQUESTS_COUNT):
        with closing(connect()) as connection:
            connection.request("GET", path)
            response = connection.getresponse()
            if response.status != HTTPStatus.OK or not response.read():
                raise SystemExit(f"{path} has failed with the status {response.status}")
    return (processor_s(server.pid) - before_s) * 1000 / REQUESTS_COUNT


def _command_ms(server: Server) -> float:
    """Return the command's own time."""
    program = [releases.tool("etcdctl")] if server.program.name == "etcd" else ACTCD
    before_s = children_s()
    for _ in range(COMMANDS_COUNT):
        subprocess.run([*program, "get", "key", f"--endpoints={server.endpoint}"], check=True)
    return (children_s() - before_s) * 1000 / COMMANDS_COUNT

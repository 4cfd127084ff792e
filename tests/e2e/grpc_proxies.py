"""Proxies as processes, actcd's and etcd's, in front of the harness's servers."""

import json
import signal
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path
from typing import ClassVar

from tests.e2e.harness import (
    ACTCD,
    Process,
    Program,
    Server,
    etcd_tool,
)
from tests.fuzz.odd import wire


def actcd_proxy() -> Program:
    """The proxy under test."""
    return Program("actcd", (*ACTCD, "grpc-proxy", "start"))


def etcd_proxy() -> Program:
    """The reference: the proxy of etcd 3.5.1."""
    return Program("etcd", (etcd_tool("etcd"), "grpc-proxy", "start"))


@dataclass
class GrpcProxy(Server):
    """A proxy, which clients use like any server."""

    behind: Sequence[str] = ()
    """Endpoints of the members."""
    flags: Sequence[str] = ()
    metrics_path: ClassVar = "/proxy/metrics"

    def launch(self) -> Process:
        """Start the process without waiting for it to serve."""
        self.directory.mkdir(parents=True, exist_ok=True)
        self.process = self._run(f"--listen-addr={self.endpoint}", f"--endpoints={','.join(self.behind)}", *self.flags)
        return self.process

    def is_ready(self) -> bool:
        """Whether its own page answers, regardless of the members."""
        return self.page(self.metrics_path)[0] == HTTPStatus.OK

    def end(self) -> int:
        """Stop the process with SIGTERM and return its exit code."""
        return self.stop(signal.SIGTERM)


class TcpGateway(GrpcProxy):
    """It has no page of its own, so it is ready when a member answers."""

    def is_ready(self) -> bool:
        return wire.call(self.client_port, "/etcdserverpb.Maintenance/Status", [b""])[0] >= 0


def proxy_of(server: Program, command: str = "grpc-proxy") -> Program:
    """The proxy that comes with *server*; *command* is grpc-proxy or gateway."""
    return Program(server.name, (*server.command, command, "start"))


@contextmanager
def proxying(program: Program, directory: Path, servers: Sequence[Server], *flags: str) -> Iterator[GrpcProxy]:
    """Run a proxy in front of *servers*, and kill it at the end."""
    kind = TcpGateway if "gateway" in program.command else GrpcProxy
    proxy = kind(program, directory, behind=[server.endpoint for server in servers], flags=flags)
    try:
        proxy.start()
        yield proxy
    finally:
        proxy.close()


class OldProxy(Server):
    def arguments(self):
        flags = {"proxy": "on", "listen-client-urls": f"http://{self.endpoint}", **self.settings}
        return [f"--{name}={value}" for name, value in flags.items()]

    @contextmanager
    def posting(self, path, body, **headers):
        with closing(HTTPConnection(self.endpoint, timeout=30)) as connection:
            connection.request("POST", f"/v3/{path}", json.dumps(body), headers)
            with connection.getresponse() as response:
                yield response

    def post(self, path, body, **headers):
        with self.posting(path, body, **headers) as response:
            return response.status, response.read()

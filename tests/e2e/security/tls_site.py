"""Servers with certificates."""

from __future__ import annotations

import http.client
import os
import socket
import ssl
import subprocess
from typing import TYPE_CHECKING

from actcd.net.tls.context import trusting_context
from tests.e2e.harness import Program, Server, etcd_tool, reserve_port, wait_for
from tests.support.pki import Authority, Issued

if TYPE_CHECKING:
    from contextlib import ExitStack
    from pathlib import Path


class Site:
    """A folder with authorities and certificates, free ports, and servers that are killed at the end."""

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        self.folder = folder
        self.authority, self.other = Authority(folder), Authority(folder, "other")
        self.server = self.authority.issue("server")
        self.root = self.authority.issue("root")
        self.crl = self.authority.revoke(folder / "crl")
        self._stack = stack

    def port(self) -> int:
        """Reserve a port until a server listens on it."""
        return int(self._stack.enter_context(reserve_port()).getsockname()[1])

    def section(self, issued: Issued, **more: object) -> dict[str, object]:
        """Half of a security section, with the files of *issued* and of the authority."""
        named = {"cert-file": str(issued.pem), "key-file": str(issued.key), "trusted-ca-file": str(self.authority.pem)}
        return {**named, "client-cert-auth": True, **{name.replace("_", "-"): value for name, value in more.items()}}

    def launch(self, name: str, program: Program, **settings: object) -> Server:
        """Start a server without waiting until it is ready."""
        given = {key.replace("_", "-"): value for key, value in settings.items()}
        server = Server(program, self.folder / name, settings={"log-level": "info", **given}, name=name)
        self._stack.callback(server.close)
        server.launch()
        return server

    def context(self, certificate: Issued | None) -> ssl.SSLContext:
        """The TLS context of a client that trusts the authority."""
        context = trusting_context(self.authority.pem)
        if certificate is not None:
            context.load_cert_chain(certificate.pem, certificate.key)
        return context

    def get(self, port: int, certificate: Issued | None, path: str = "/version") -> int | None:
        """The status of a page over TLS; None if the server rejects the connection."""
        connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=10.0, context=self.context(certificate))
        try:
            connection.request("GET", path)
            return connection.getresponse().status
        except OSError, http.client.HTTPException:
            return None
        finally:
            connection.close()

    def shown(self, port: int) -> bytes:
        """The certificate of the server at *port*."""
        context = self.context(self.root)
        with socket.create_connection(("127.0.0.1", port), timeout=10.0) as plain:
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
            with context.wrap_socket(plain) as secured:
                return secured.getpeercert(binary_form=True) or b""

    def etcdctl(self, endpoint: str, *arguments: str, certificate: Issued | None = None) -> str:
        """The output of etcdctl, whether it succeeds or fails."""
        shown = [f"--cert={certificate.pem}", f"--key={certificate.key}"] if certificate is not None else []
        secure = [f"--cacert={self.authority.pem}", *shown] if "s://" in endpoint else []
        done = subprocess.run(
            [etcd_tool("etcdctl"), f"--endpoints={endpoint}", "--dial-timeout=10s", *secure, *arguments],
            env={"ETCDCTL_API": "3", "PATH": os.environ["PATH"], "HOME": str(self.folder)},
            cwd=self.folder,
            capture_output=True,
            encoding="utf-8",
            timeout=60.0,
            check=False,
        )
        return (done.stdout + done.stderr).strip()


def wait_until_up(server: Server, port: int, path: str = "/health") -> None:
    """Wait until the listener without TLS at *port* reports a healthy server."""

    def healthy() -> bool:
        assert server.process is not None, "not launched"
        assert server.process.poll() is None, server.log_tail()
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=5.0)
        try:
            connection.request("GET", path)
            return connection.getresponse().status == http.HTTPStatus.OK
        except OSError, http.client.HTTPException:
            return False
        finally:
            connection.close()

    try:
        wait_for(healthy, 60.0, f"{server.name} is up")
    except AssertionError as late:
        raise AssertionError(f"{late}\n{server.log_tail()}") from None

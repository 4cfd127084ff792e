"""Load balancers: nginx, HAProxy and nghttpx with their default limits, and a TCP relay with faults."""

import os
import select
import shutil
import socket
import subprocess
import threading
import time
from collections import deque
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path

import pytest

from tests.e2e.harness import reserve_port, wait_for

IP_MINTTL = 21


def _nginx(folder, port, targets, idle_s):
    temporary = "".join(f"{kind}_temp_path {folder};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    (folder / "conf").write_text(
        f"daemon off; master_process off; pid {folder}/pid; error_log {folder}/log; events {{}}\n"
        f"http {{ access_log off; {temporary} grpc_read_timeout {idle_s}s;\n"
        f"upstream etcd {{ {''.join(f'server {each};' for each in targets)} keepalive 4; }}\n"
        f"server {{ listen 127.0.0.1:{port} http2 reuseport; location / {{ grpc_pass grpc://etcd; }} }} }}\n"
    )
    return ["-e", f"{folder}/log", "-c", f"{folder}/conf"]


def _haproxy(folder, port, targets, idle_s, mode="http"):
    protocol = " proto h2" if mode == "http" else ""
    reuse = " http-reuse always\n" if mode == "http" else ""
    (folder / "conf").write_text(
        f"global\n maxconn 400\ndefaults\n mode {mode}\n timeout connect 5s\n timeout client {idle_s}s\n"
        f" timeout server {idle_s}s\n option redispatch 1\n{reuse}listen etcd\n bind 127.0.0.1:{port}{protocol}\n"
        + "".join(f" server m{number} {each}{protocol}\n" for number, each in enumerate(targets))
    )
    return ["-db", "-f", f"{folder}/conf"]


def _nghttpx(folder, port, targets):
    listeners = [f"--frontend=127.0.0.1,{port};no-tls"]
    listeners += [f"--backend={each.replace(':', ',')};;proto=h2" for each in targets]
    return ["--conf=/dev/null", "--single-process", f"--errorlog-file={folder}/log", *listeners]


@contextmanager
def balancer(kind, folder, targets, idle_s=60, flags=()):
    """Run nginx, nghttpx, haproxy or haproxy-tcp in front of *targets*, and yield its endpoint."""
    name, _, mode = kind.partition("-")
    program = shutil.which(name, path=f"{os.environ['PATH']}:/usr/sbin")
    if program is None:
        pytest.skip(f"needs Debian's package {name.replace('nghttpx', 'nghttp2-proxy')}")
    with closing(reserve_port()) as reservation:
        port = reservation.getsockname()[1]
        if name == "nginx":
            arguments = _nginx(folder, port, targets, idle_s)
        elif name == "nghttpx":
            arguments = _nghttpx(folder, port, targets)
        else:
            arguments = _haproxy(folder, port, targets, idle_s, mode or "http")
        with subprocess.Popen([program, *arguments, *flags], stdout=subprocess.DEVNULL) as process:

            def listens():
                assert process.poll() is None, f"{name} has ended"
                with suppress(OSError), socket.create_connection(("127.0.0.1", port)):
                    return True

            try:
                wait_for(listens, 30, f"{name} listens")
                yield f"127.0.0.1:{port}"
            finally:
                process.kill()


class Relay:
    """A second endpoint of a member, whose connections can be slow, or fall silent as behind a firewall."""

    def __init__(self, member):
        self.target = member
        """The member of new connections."""
        self.cuts_answer_to = None
        """A connection ends instead of forwarding the first answer after a request with these bytes."""
        self.delay_s = 0.0
        """The time for which the member's bytes are held back."""
        self.greeting_delay_s = 0.0
        """The time after which a new connection begins to forward the member's bytes."""
        self._unread_until_s = {}
        self._held = deque()
        self._fars = set()
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.endpoint = f"127.0.0.1:{self._listener.getsockname()[1]}"
        self._partners = {}
        self._doomed = set()
        self._is_over = False
        self._thread = threading.Thread(target=self._run)
        self._thread.start()

    def silence(self):
        """Forward nothing more on the present connections, and keep them open."""
        self._partners.clear()

    @contextmanager
    def dropping_packets(self):
        """The kernel ignores all packets of clients, as in an outage of the network. Needs Linux, but not root."""
        self._require_ttl(255)
        yield
        self._require_ttl(0)

    def _require_ttl(self, hops_count):
        for each in (self._listener, *self._partners.copy().keys() - self._fars):
            each.setsockopt(socket.IPPROTO_IP, IP_MINTTL, hops_count)

    def undelivered(self):
        """The bytes that the kernel still tries to deliver for each client's socket, and whether that is closed."""
        port = f":{self._listener.getsockname()[1]:04X}"
        rows = map(str.split, Path("/proc/net/tcp").read_text().splitlines())
        return [(int(row[4][:8], 16), row[9] == "0") for row in rows if row[2].endswith(port)]

    def cut(self):
        """End the present connections."""
        for each in self._partners.copy():
            with suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)

    def close(self):
        self._is_over = True
        self._thread.join()

    def _run(self):
        with self._listener, ExitStack() as sockets:
            while not self._is_over:
                while self._held and self._held[0][0] <= time.monotonic():
                    _, sink, data = self._held.popleft()
                    with suppress(OSError):
                        sink.sendall(data)
                ends = {each.fileno(): each for each in (self._listener, *self._partners.copy())}
                poll = select.poll()
                for number, end in ends.items():
                    if self._unread_until_s.get(end, 0) <= time.monotonic():
                        poll.register(number, select.POLLIN)
                for number, _ in poll.poll(10):
                    if ends[number] is self._listener:
                        host, port = self.target.endpoint.split(":")
                        near = sockets.enter_context(self._listener.accept()[0])
                        far = sockets.enter_context(socket.create_connection((host, int(port))))
                        for each in (near, far):
                            each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                        self._fars.add(far)
                        self._unread_until_s[far] = time.monotonic() + self.greeting_delay_s
                        self._partners.update({near: far, far: near})
                    else:
                        self._forward(ends[number])

    def _forward(self, source):
        with suppress(OSError, KeyError):
            data, sink = source.recv(65_536), self._partners[source]
            if source in self._doomed and _has_headers(data):
                sink.shutdown(socket.SHUT_RDWR)
            elif data:
                if self.cuts_answer_to is not None and self.cuts_answer_to in data:
                    self.cuts_answer_to = None
                    self._doomed.add(sink)
                if source in self._fars and (self.delay_s or self._held):
                    self._held.append((time.monotonic() + self.delay_s, sink, data))
                else:
                    sink.sendall(data)
                return
        self._partners.pop(source, None)


def _has_headers(data):
    """Whether the HTTP/2 frames in *data* begin or end a response."""
    while len(data) >= 9 and data[3] != 1:
        data = data[9 + int.from_bytes(data[:3]) :]
    return len(data) >= 9

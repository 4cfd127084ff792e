"""A name server on loopback that returns records over UDP, or fails."""

from __future__ import annotations

import os
import socket
import threading
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import dns.flags
import dns.message
import dns.rcode
import dns.resolver
import dns.rrset

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    import pytest


FAILS, SILENT = "SERVFAIL", "silence"


@contextmanager
def serving(records: Mapping[str, list[str] | str], port: int = 0) -> Iterator[tuple[str, int]]:
    """Serve *records*, which may change meanwhile. Yield the server's address and port.

    A key is a name, or a name and a type: ``a.test AAAA``.  A value is FAILS, SILENT, or a list of texts such as
    ``0 0 2380 host.``.  Other names do not exist.
    """
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind(("127.0.0.1", port))
    thread = threading.Thread(target=_serve, args=(server, records))
    thread.start()
    try:
        yield server.getsockname()
    finally:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as last:
            last.sendto(b"", server.getsockname())
        thread.join()
        server.close()


def use(address: tuple[str, int], monkeypatch: pytest.MonkeyPatch, resolv_conf: Path = Path(os.devnull)) -> None:
    """Let actcd's own questions go to this server.  resolv.conf cannot name a port."""
    reset = dns.resolver.Resolver.reset

    def reset_to_this_port(resolver: dns.resolver.Resolver) -> None:
        reset(resolver)
        resolver.port = address[1]

    monkeypatch.setattr(dns.resolver.Resolver, "reset", reset_to_this_port)
    monkeypatch.setattr("actcd.net.dns_query.RESOLV_CONF", resolv_conf)


def _serve(server: socket.socket, records: Mapping[str, list[str] | str]) -> None:
    while True:
        data, client = server.recvfrom(4096)
        if not data:
            return
        query = dns.message.from_wire(data)
        answer = dns.message.make_response(query, recursion_available=True)
        answer.flags |= dns.flags.AA
        question = query.question[0]
        name = question.name.to_text(omit_final_dot=True)
        texts = records.get(f"{name} {question.rdtype.name}", records.get(name))
        if texts == SILENT:
            continue
        if texts in (None, FAILS):
            answer.set_rcode(dns.rcode.SERVFAIL if texts else dns.rcode.NXDOMAIN)
        elif texts:
            answer.answer.append(dns.rrset.from_text_list(question.name, 60, "IN", question.rdtype, texts))
        server.sendto(answer.to_wire(), client)

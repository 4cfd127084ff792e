"""The table of tests/support/certificates.py next to the real etcd: it accepts and rejects the same clients."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.e2e import releases
from tests.e2e.harness import Server, reserve_port, running
from tests.support.certificates import ROWS, is_accepted, make, showing
from tests.support.pki import Authority

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = [pytest.mark.e2e, pytest.mark.reference]


def test_etcd_accepts_the_clients_of_the_table(tmp_path: Path) -> None:
    own = Authority(tmp_path)
    served = own.issue("server")
    table = [(row, make(row)) for row in ROWS]
    authorities = tmp_path / "all.pem"
    authorities.write_bytes(own.pem.read_bytes() + b"".join(made.authorities for _, made in table))
    with reserve_port() as reservation:
        port = reservation.getsockname()[1]
        server = Server(releases.etcd(), tmp_path / "etcd")
        server.settings = {
            "listen-client-urls": f"http://{server.endpoint},https://127.0.0.1:{port}",
            "client-transport-security": {
                "cert-file": str(served.pem),
                "key-file": str(served.key),
                "trusted-ca-file": str(authorities),
                "client-cert-auth": True,
            },
        }
        with running(server):
            found = {row.title: is_accepted(showing(made, tmp_path), port) for row, made in table}
    assert found == {row.title: row.accepted for row, _ in table}

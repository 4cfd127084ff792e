"""A fixture of a member with TLS."""

from collections.abc import Iterator
from contextlib import closing
from typing import NamedTuple

import pytest

from tests.e2e.harness import Server, actcd, reserve_port, running
from tests.support.pki import Authority


class Secured(NamedTuple):
    """A member with a plain address and one that wants certificates."""

    server: Server
    plain: str
    endpoint: str
    authority: Authority


@pytest.fixture(scope="module")
def secured(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Secured]:
    """Its certificate is for encipherment alone, as the Kubernetes documentation has it."""
    folder = tmp_path_factory.mktemp("secured")
    authority = Authority(folder)
    member = authority.issue("member", for_encipherment=True)
    with closing(reserve_port()) as reservation:
        server = Server(actcd(), folder / "data")
        url = f"https://127.0.0.1:{reservation.getsockname()[1]}"
        files = {"cert-file": str(member.pem), "key-file": str(member.key), "trusted-ca-file": str(authority.pem)}
        server.settings = {
            "listen-client-urls": f"http://{server.endpoint},{url}",
            "advertise-client-urls": url,
            "client-transport-security": {**files, "client-cert-auth": True},
        }
        with running(server):
            yield Secured(server, server.endpoint, url, authority)

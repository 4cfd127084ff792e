"""Fixtures of members with TLS."""

import json
from collections.abc import Iterator
from contextlib import closing
from typing import NamedTuple

import pytest

from actcd.client import Client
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


@pytest.fixture(scope="module")
def secure_options(tmp_path_factory):
    """The options of a client, as JSON, for a member that wants a certificate and a login."""
    folder = tmp_path_factory.mktemp("login")
    authority = Authority(folder)
    issued, server = authority.issue("member"), Server(actcd(), folder / "data")
    ca, cert, key = map(str, (authority.pem, issued.pem, issued.key))
    with closing(reserve_port()) as reservation:
        url = f"https://127.0.0.1:{reservation.getsockname()[1]}"
        server.settings = {
            "listen-client-urls": f"http://{server.endpoint},{url}",
            "client-transport-security": {"cert-file": cert, "key-file": key, "trusted-ca-file": ca},
            "bcrypt-cost": 4,
            "unsafe-no-fsync": True,
        }
        with running(server):
            with Client(server.endpoint, timeout=60) as client:
                client.admin.add_user("root", "secret")
                client.admin.grant_role("root", "root")
                client.admin.enable_auth()
            yield json.dumps({"endpoints": url, "ca": ca, "cert": cert, "key": key, "user": "root:secret"})

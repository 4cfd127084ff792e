"""Webhooks read NO_PROXY like the rest of the member. Nothing connects."""

import ssl

import pytest

from actcd.extensions.webhook_connection import ReceiverConnection


@pytest.mark.parametrize(
    ("host", "is_direct"),
    [("10.1.2.3", True), ("127.0.0.1", True), ("a.shop", True), ("a.shop:81", False), ("b", False)],
)
def test_networks_ports_and_loopback_are_exempt(host, is_direct, monkeypatch):
    monkeypatch.setenv("http_proxy", "proxy:3128")
    monkeypatch.setenv("NO_PROXY", "10.0.0.0/8,.shop:80")
    connection = ReceiverConnection(f"http://{host}/", ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), 1)
    assert connection._hop[0] == (host if is_direct else "proxy")

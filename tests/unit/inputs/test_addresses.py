"""Hosts and ports in URLs."""

import pytest

from actcd.client.endpoints import read_endpoint
from actcd.config.urls import parse_url
from actcd.inputs.addresses import address_of, host_port, split_host_port


@pytest.mark.parametrize(
    ("text", "host"),
    [
        ("a.test:1", "a.test"),
        ("[::1]:1", "::1"),
        ("[fe80::1%25Eth0]:1", "fe80::1%Eth0"),
        ("[fe80::1%eth0]:1", "fe80::1%eth0"),
        ("[fe80::1%2525]:1", "fe80::1%25"),
        ("[fe80::1%25]:1", "fe80::1%25"),
        ("[fe80::1%25251]:1", "fe80::1%251"),
    ],
)
def test_members_and_clients_read_the_same_address(text, host):
    url = f"https://{text}"
    endpoint = read_endpoint(url)
    assert address_of(url) == parse_url(url).address == endpoint[:2] == split_host_port(host_port(host, 1)) == (host, 1)
    assert read_endpoint(str(endpoint)) == endpoint
    assert parse_url("http://other:1").at(host).host == host
    assert "%" not in endpoint.authority


@pytest.mark.parametrize(
    ("url", "address"),
    [
        ("HTTPS://A.test", ("a.test", 443)),
        ("a.test:", ("a.test", 80)),
        ("http://user:a@b@[::1]/c:1@d", ("::1", 80)),
        ("http://a:65535?b", ("a", 65535)),
    ],
)
def test_a_url_has_the_port_of_its_scheme_by_default(url, address):
    assert address_of(url) == address


@pytest.mark.parametrize("text", ["a", "a:", "a:65536", "a:-1", "a:\u0661", "::1:1", "[::1:1", "[::1]x:1", "a:1\n"])
def test_an_invalid_address_is_rejected(text):
    with pytest.raises(ValueError, match="port"):
        split_host_port(text)

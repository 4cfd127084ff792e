"""Checks of certificates without a socket: names, addresses and revocation, by etcd's rules."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from actcd.net.tls.certificates import (
    RevocationList,
    UnreadableList,
    alternatives,
    common_name_in,
    confirmed_name,
    fits_address,
    is_allowed,
    names_host,
)
from actcd.net.tls.handshake import addresses_of
from tests.support.pki import Authority

if TYPE_CHECKING:
    from pathlib import Path

CERTIFICATE = {
    "subject": ((("organizationName", "o"), ("commonName", "first")), (("commonName", "a"),)),
    "subjectAltName": (
        ("DNS", "*.Example.com"),
        ("DNS", "plain.test"),
        ("IP Address", "10.0.0.1"),
        ("IP Address", "0:0:0:0:0:0:0:1"),
        ("URI", "x://other.test"),
    ),
}


def test_allow_lists() -> None:
    """The last common name must be equal, as in Go.

    Host names are compared with the alternatives. Empty lists allow all.
    """
    assert common_name_in(CERTIFICATE) == "a"
    assert common_name_in({}) is None
    assert is_allowed(CERTIFICATE, [], [])
    assert is_allowed(CERTIFICATE, ["b", "a"], [])
    assert not is_allowed(CERTIFICATE, ["first"], [])
    assert not is_allowed({}, ["a"], [])
    assert is_allowed(CERTIFICATE, [], ["nobody", "x.example.com"])
    assert not is_allowed(CERTIFICATE, [], ["a"])


@pytest.mark.parametrize(
    ("host", "expected"),
    [
        ("x.example.com", True),
        ("X.EXAMPLE.COM.", True),
        ("x.y.example.com", False),
        ("example.com", False),
        (".example.com", False),
        ("plain.test", True),
        ("10.0.0.1", True),
        ("::ffff:10.0.0.1", True),
        ("::1", True),
        ("10.0.0.2", False),
        ("other.test", False),
        ("\N{KELVIN SIGN}.example.com", False),
    ],
)
def test_hosts(host: str, expected: bool) -> None:
    """A wildcard matches one label. Addresses are compared as addresses, in whatever form they are written."""
    assert names_host(CERTIFICATE, host) is expected


def test_addresses() -> None:
    """A matching address suffices, and without one DNS decides.

    A certificate without names is valid for all addresses.
    """

    def with_names(*names: tuple[str, str]) -> dict[str, object]:
        return {"subject": (), "subjectAltName": names}

    address, other, name = ("IP Address", "10.0.0.1"), ("IP Address", "10.0.0.2"), ("DNS", "plain.test")
    assert fits_address(with_names(address, name), "10.0.0.1") is True
    assert fits_address(with_names(other), "10.0.0.1") is False
    assert fits_address(with_names(other, name), "10.0.0.1") is None
    assert fits_address(with_names(), "10.0.0.1") is True


@pytest.mark.parametrize(
    ("names", "addresses", "expected"),
    [
        ({"10.0.0.1": ["plain.test."]}, {}, True),
        ({"10.0.0.1": ["a.b.example.com"]}, {}, True),
        ({}, {"plain.test": ["10.0.0.9", "::ffff:10.0.0.1"]}, True),
        ({}, {"plain.test": ["10.0.0.9"]}, False),
        ({"10.0.0.1": ["example.com", "xplain.test"]}, {}, False),
        ({}, {"*.example.com": ["10.0.0.1"]}, False),
    ],
)
def test_names_in_dns(names: dict[str, list[str]], addresses: dict[str, list[str]], expected: bool) -> None:
    """Lookups in either direction suffice. Wildcards match only reverse lookups, there at any depth, as in Go."""
    found = confirmed_name(
        alternatives(CERTIFICATE, "DNS"),
        "10.0.0.1",
        lambda host: names.get(host, ()),
        lambda name: addresses.get(name.lower(), ()),
    )
    assert bool(found) is expected


def test_revocation_list(tmp_path: Path) -> None:
    """PEM and DER are valid. A replaced file takes effect immediately, and an unreadable one is an error."""
    authority = Authority(tmp_path)
    issued = [authority.issue(name) for name in "ab"]
    path = authority.revoke(tmp_path / "crl", issued[0])
    listed = RevocationList(path)
    assert listed.serials() == {issued[0].serial}
    authority.revoke(path, *issued, der=True)
    assert listed.serials() == {each.serial for each in issued}
    lists = [authority.revoke(tmp_path / name, each).read_bytes() for name, each in zip("cd", issued, strict=True)]
    path.write_bytes(b"".join(lists))  # all lists in a file count
    assert listed.serials() == {each.serial for each in issued}
    assert listed.revoked([1, issued[1].serial]) == issued[1].serial
    path.write_bytes(lists[0] + lists[1][:-40])
    with pytest.raises(UnreadableList, match="cannot be read"):
        listed.serials()
    for content in (b"", b"nonsense", issued[0].pem.read_bytes()):
        path.write_bytes(content)
        with pytest.raises(UnreadableList, match="cannot be read"):
            listed.serials()
    path.unlink()
    with pytest.raises(UnreadableList, match="No such file"):
        listed.serials()


def test_a_name_that_cannot_be_looked_up_has_no_addresses() -> None:
    assert addresses_of("127.0.0.1") == ["127.0.0.1"]
    assert addresses_of("a..test") == []

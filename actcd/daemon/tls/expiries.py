"""When the certificates that a member has loaded expire."""

from __future__ import annotations

from functools import lru_cache
from typing import TYPE_CHECKING

from actcd.core.expiry import Expiry
from actcd.net.tls.pem import CERTIFICATE, blocks, tidy

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.daemon.tls.load import MemberTls
    from actcd.net.tls.context import Loaded


def expiries(tls: MemberTls) -> tuple[Expiry, ...]:
    """Return those that the next handshakes use, on the sides that listen with TLS. Any thread may call this.

    Replaced files are loaded first. If they are unusable, the previous ones stay in use, and are reported.
    """
    found: list[Expiry] = []
    if tls.clients is not None:
        found += _of(tls.clients.loaded(), "cert-file", "trusted-ca-file")
    if tls.peers is not None:
        files = tls.peers.files
        outgoing = (
            "peer-cert-file" if files.client_certificate in {None, files.certificate} else "peer-client-cert-file"
        )
        found += _of(tls.peers.loaded(), "peer-cert-file", "peer-trusted-ca-file")
        found += _of(tls.dialling.loaded(), outgoing, "peer-trusted-ca-file")
    # Incoming and outgoing connections load their files separately, so one of them may still have an older one.
    earliest: dict[str, Expiry] = {}
    for each in found:
        earliest[each.setting] = min(earliest.get(each.setting, each), each, key=lambda it: it.until_s)
    return tuple(earliest.values())


def _of(loaded: Loaded, certificate_setting: str, authorities_setting: str) -> Iterator[Expiry]:
    # A chain ends with its first certificate to expire. A bundle of authorities may keep replaced ones.
    for setting, content, pick in (
        (certificate_setting, None if loaded.pair is None else loaded.pair.certificate, min),
        (authorities_setting, loaded.authorities, max),
    ):
        if content is not None and (periods := _periods(content)):
            until_s, since_s = pick(periods)
            yield Expiry(setting, since_s, until_s)


@lru_cache(16)
def _periods(content: bytes) -> list[tuple[int, int]]:
    """Return the end and the beginning of each certificate in a PEM file that can be parsed."""
    from actcd.net.tls.chains import Authorities  # loads a large library, which only TLS needs

    try:
        parsed = list(Authorities(blocks(tidy(content), CERTIFICATE)).parsed())
    except ValueError:
        return []
    return [(max(int(each.until.timestamp()), 0), max(int(each.since.timestamp()), 0)) for each in parsed]

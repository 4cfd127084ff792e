"""When the certificates in a member's files expire."""

from __future__ import annotations

from contextlib import suppress
from functools import lru_cache
from typing import TYPE_CHECKING

from actcd.core.expiry import Expiry
from actcd.net.tls.pem import blocks

if TYPE_CHECKING:
    from pathlib import Path

    from actcd.daemon.tls.load import MemberTls


def expiries(tls: MemberTls) -> tuple[Expiry, ...]:
    """Return those of the files that listeners use. Unreadable ones are left out. Any thread may call this."""
    found = []
    for prefix, side in (("", tls.clients), ("peer-", tls.peers)):
        if side is None:
            continue
        files = side.files
        outgoing = files.client_certificate if prefix and files.client_certificate != files.certificate else None
        # A chain ends with its first certificate to expire. A bundle of authorities may keep replaced ones.
        for name, path, pick in (
            ("cert-file", files.certificate, min),
            ("client-cert-file", outgoing, min),
            ("trusted-ca-file", files.trusted_ca, max),
        ):
            with suppress(OSError):
                if path is not None and (periods := _periods(path, path.stat().st_ctime_ns)):
                    until_s, since_s = pick(periods)
                    found.append(Expiry(prefix + name, since_s, until_s))
    return tuple(found)


@lru_cache(16)
def _periods(path: Path, _changed_ns: int) -> list[tuple[int, int]]:
    """Return the end and the beginning of each certificate in a PEM file, which is read again after a change."""
    from actcd.net.tls.chains import Certificate, Rejected  # loads a large library, which only TLS needs

    try:
        parsed = list(map(Certificate, blocks(path.read_bytes(), b"CERTIFICATE")))
    except (ValueError, Rejected):
        return []
    return [(max(int(each.until.timestamp()), 0), max(int(each.since.timestamp()), 0)) for each in parsed]

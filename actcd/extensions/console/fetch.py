"""Requests to other members over HTTP.

In a module of its own, so that a single member does not load an HTTP client.
"""

from __future__ import annotations

from typing import Final
from urllib.parse import urlsplit

from actcd.client.tls import TlsFiles, make_context
from actcd.inputs.addresses import address_of
from actcd.net.http_request import send_request

TIMEOUT_S: Final = 2.0


def fetch(url: str, ca: str, cert: str, key: str, *, path: str, body: bytes | None = None) -> bytes:
    """Return the page at *path* of the member at *url*.  With a *body* of JSON, send a POST.

    It accepts the same certificates as the client; the paths of the TLS files may be empty.  Raises ValueError if a
    file or the URL is unusable, and OSError.
    """
    parts = urlsplit(url)
    if parts.scheme not in {"http", "https"} or not parts.hostname:
        raise ValueError(f"{url} is no URL of HTTP")
    context = None
    if parts.scheme == "https":
        context = make_context(TlsFiles(ca or None, cert or None, key or None))
        context.set_alpn_protocols(["http/1.1"])
    return send_request(
        *address_of(url),
        path,
        timeout_s=TIMEOUT_S,
        context=context,
        method="GET" if body is None else "POST",
        headers={} if body is None else {"Content-Type": "application/json"},
        body=body,
    ).page()

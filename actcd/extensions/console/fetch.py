"""Requests to other members over HTTP.

In a module of its own, so that a single member does not load an HTTP client.
"""

from __future__ import annotations

import ssl
from http.client import HTTPException
from typing import Final
from urllib.request import HTTPSHandler, ProxyHandler, build_opener

from actcd.client.tls import TlsFiles, make_context
from actcd.net.tls.internals import StandardContext

TIMEOUT_S: Final = 2.0


class Fetcher:
    """Fetches pages of one member, on one thread.  It accepts the same certificates as the client."""

    def __init__(self, url: str, ca: str, cert: str, key: str) -> None:
        """Read the TLS files, whose paths may be empty.  Raises ValueError if one is unusable."""
        self._url = url
        context: ssl.SSLContext = StandardContext(ssl.PROTOCOL_TLS_CLIENT)  # else Python 3.12 loads the system's CAs
        if url.startswith("https:"):  # loading the certificates takes long, and would delay the request
            context = make_context(TlsFiles(ca or None, cert or None, key or None))
            context.set_alpn_protocols(["http/1.1"])
        self._opener = build_opener(ProxyHandler({}), HTTPSHandler(context=context))

    def read(self, path: str, body: bytes | None = None) -> bytes:
        """Return the page at *path*.  With a *body*, send a POST.  Raises OSError."""
        try:
            with self._opener.open(self._url + path, body, TIMEOUT_S) as answer:
                page: bytes = answer.read()
                return page
        except HTTPException as error:
            raise OSError(repr(error)) from error

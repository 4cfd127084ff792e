"""Parses URLs in etcd's flags: lists for listening and advertising, and the initial cluster.

Checks only the form of a URL, not its use.  Raises BadValue with the violated rule in etcd's text; callers add the
setting's name.  Spec: the URL forms of etcd's ``--listen-*-urls``.
"""

from __future__ import annotations

import ipaddress
from typing import NamedTuple

from actcd.config.errors import BadValue
from actcd.inputs.addresses import host_port, split_host_port

SCHEMES = ("http", "https", "unix", "unixs")


class Url(NamedTuple):
    """One URL.  URLs are ordered by their text, as etcd orders those of a member."""

    text: str
    scheme: str
    host: str
    """As sockets expect it; for unix sockets the whole ``host:port`` part."""
    port: int
    """0 for unix sockets."""
    path: str
    """Set only for unix sockets, whose file name is host + path."""

    def __str__(self) -> str:
        """Return the URL as the user wrote it, with the scheme in lower case."""
        return self.text

    @property
    def secure(self) -> bool:
        """Whether the URL uses TLS."""
        return self.scheme in {"https", "unixs"}

    @property
    def is_unix(self) -> bool:
        return self.scheme in {"unix", "unixs"}

    @property
    def address(self) -> tuple[str, int]:
        """The address without the protocol: host and port, or the file of a unix socket."""
        return self.host + self.path, self.port

    @property
    def is_loopback(self) -> bool:
        """Whether only this machine can connect to it."""
        if self.is_unix or self.host == "localhost":
            return True
        try:
            return ipaddress.ip_address(self.host).is_loopback
        except ValueError:
            return False

    def at(self, host: str) -> Url:
        """Return the URL with this scheme and port, at *host*."""
        return parse_url(f"{self.scheme}://{host_port(host, self.port)}")


class InitialMember(NamedTuple):
    """One member of the initial cluster: all URLs that ``name=url,name=url`` has for one name."""

    name: str
    peer_urls: tuple[Url, ...]


def parse_url(text: str) -> Url:
    """Parse a URL; raise BadValue with etcd's rule."""
    text = text.strip()
    scheme, separator, rest = text.partition("://")
    scheme = scheme.lower()
    if not separator or scheme not in SCHEMES:
        raise BadValue(f"URL scheme must be http, https, unix, or unixs: {text}")
    text = f"{scheme}://{rest}"  # cluster and member ids are computed from it
    authority, slash, path = rest.partition("/")
    if scheme in {"unix", "unixs"}:
        return Url(text=text, scheme=scheme, host=authority, port=0, path=slash + path)
    try:
        host, port = split_host_port(authority)
    except ValueError:
        raise BadValue(f'URL address does not have the form "host:port": {text}') from None
    if slash:
        raise BadValue(f"URL must not contain a path: {text}")
    return Url(text=text, scheme=scheme, host=host, port=port, path="")


def parse_urls(text: str) -> tuple[Url, ...]:
    """Parse a comma-separated list of URLs; remove duplicates and sort, as etcd does."""
    return tuple(sorted({parse_url(part) for part in text.split(",")}))


def parse_initial_cluster(text: str) -> tuple[InitialMember, ...]:
    """Parse ``name=url,name=url`` into members, sorted by name; a repeated name adds a URL."""
    urls_by_name: dict[str, list[Url]] = {}
    for part in text.split(","):
        if part:
            name, _, url = part.partition("=")
            urls_by_name.setdefault(name, []).append(parse_url(url))
    return tuple(InitialMember(name, tuple(sorted(urls))) for name, urls in sorted(urls_by_name.items()))


DEFAULT_PEER_URLS = parse_urls("http://localhost:2380")
DEFAULT_CLIENT_URLS = parse_urls("http://localhost:2379")

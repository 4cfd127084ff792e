"""The rules by which members meet at a registry: the required number of members, and which of them form the cluster.

The first *size* members to register form the cluster, in the order of their registration.  The registries themselves
are behind the Registry interface.  Behaviour and texts: etcd's discovery, version 3 and the older one.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple, Protocol

from actcd.config.errors import BadValue
from actcd.config.urls import InitialMember, parse_initial_cluster

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    import structlog

    from actcd.daemon.discovery.cancellation import CancellationToken

EXPONENTIAL_RETRIES_MAX = 8
"""Number of retries after which the delay stops growing."""

SIZE_MAX = 1_000
"""A larger size is certainly a mistake."""


class DiscoveryFailed(Exception):
    """The registry has no cluster for this member.  The text is for the operator."""


class Unavailable(Exception):
    """The registry is unavailable, possibly only for now.  The text is the reason."""


FULL = "discovery: cluster is full"
SIZE_NOT_FOUND = "discovery: size key not found"
BAD_SIZE = "discovery: size key is bad"
INVALID_URL = "discovery: invalid peer URL"
DUPLICATE_ID = "discovery: found duplicate id"
DUPLICATE_NAME = "discovery: found duplicate name"
BAD_ENDPOINT = "discovery: bad discovery endpoint"


class Registration(NamedTuple):
    """The registration of one member."""

    key: str
    """Member id, in hexadecimal."""
    contents: str
    """``name=url,name=url``."""
    order: int
    """Increases with every registration."""


class Listing(NamedTuple):
    """Registrations, and the position in the registry from which to wait for later ones."""

    members: tuple[Registration, ...]
    position: int


class Registry(Protocol):
    """A registry.  Each method raises Unavailable, or DiscoveryFailed if a retry would not help."""

    name: str
    """Its address, for the log."""

    def size(self) -> str | None:
        """Return the required number of members as stored, unchecked; None if it is missing."""

    def members(self) -> Listing:
        """Return the registrations."""

    def register(self, own: str, contents: str) -> None:
        """Register the member *own*."""

    def later(self, position: int) -> Listing:
        """Wait for changes after *position*, and return only those.  They may contain no new registration."""

    def close(self) -> None:
        """End all connections."""


@dataclass(slots=True)
class ClusterDiscovery:
    """The registration of one member.  For a single thread, which may block."""

    registry: Registry
    own: str
    """Id of this member, in hexadecimal."""
    cancellation: CancellationToken
    logger: structlog.stdlib.BoundLogger
    _retries: int = field(default=0, init=False)

    def join(self, contents: str) -> tuple[InitialMember, ...]:
        """Register, wait for the other members, and return the cluster.

        Raises DiscoveryFailed, and Cancelled if *cancellation* ends the wait.
        """
        self._checked()
        self._register(contents)
        size, listing = self._checked()
        found = {member.key: member for member in listing.members}
        position = listing.position
        while len(found) < size:
            self.logger.info("waiting for peers from discovery service", cluster_size=size, found_peers=len(found))
            try:
                later = self.registry.later(position)
            except Unavailable as unavailable:
                self._back_off("waiting for other members", unavailable)
                size, later = self._checked()
                found.clear()
            for member in later.members:
                if member.key not in found and is_meant(member):
                    found[member.key] = member
                    self.logger.info(
                        "found peer from discovery service", member_key=member.key, member_info=member.contents
                    )
            position = later.position
        self.logger.info("found all needed peers from discovery service", cluster_size=size)
        return initial_cluster(found.values(), size)

    def _checked(self) -> tuple[int, Listing]:
        """Return the size and the registrations.  Raises DiscoveryFailed if there is no room for this member."""
        while True:
            try:
                size = parsed_size(self.registry.size())
                listing = self.registry.members()
            except Unavailable as unavailable:
                self._back_off("cluster status check", unavailable)
                continue
            self._retries = 0
            meant = sorted(filter(is_meant, listing.members), key=lambda member: member.order)
            if len(meant) >= size and self.own not in {member.key for member in meant[:size]}:
                raise DiscoveryFailed(FULL)
            return size, Listing(tuple(meant), listing.position)

    def _register(self, contents: str) -> None:
        while True:
            try:
                self.registry.register(self.own, contents)
            except Unavailable as unavailable:
                self._back_off("register member itself", unavailable)
                continue
            self._retries = 0
            self.logger.info("registered with discovery service", member_key=self.own, member_info=contents)
            return

    def _back_off(self, step: str, unavailable: Unavailable) -> None:
        self._retries += 1
        backoff_s = backoff_after_s(self._retries)
        self.logger.warning(
            "retry connecting to discovery service",
            registry=self.registry.name,
            reason=step,
            backoff_s=backoff_s,
            error=str(unavailable),
        )
        self.cancellation.sleep(backoff_s)


def backoff_after_s(retries: int) -> float:
    """Return the delay before a retry: it doubles with each retry, up to about four minutes."""
    return float(1 << min(retries, EXPONENTIAL_RETRIES_MAX))


def parsed_size(text: str | None) -> int:
    """Return the number in *text*.

    Raises DiscoveryFailed, because without a size it is unknown when to stop waiting.
    """
    if text is None:
        raise DiscoveryFailed(SIZE_NOT_FOUND)
    if not text.isascii() or not text.isdigit() or not 0 < int(text[:10]) <= SIZE_MAX:
        raise DiscoveryFailed(BAD_SIZE)
    return int(text)


def is_meant(member: Registration) -> bool:
    """Return whether a registration may be valid.  Any client can write to the registry."""
    return bool(member.key) and "=" in member.contents


def initial_cluster(members: Iterable[Registration], size: int) -> tuple[InitialMember, ...]:
    """Return the cluster of the first *size* of *members*.  Raises DiscoveryFailed if they are inconsistent."""
    first = sorted(members, key=lambda member: member.order)[:size]
    text = ",".join(member.contents for member in first)
    try:
        cluster = parse_initial_cluster(text)
    except BadValue as error:
        raise DiscoveryFailed(f"{INVALID_URL}: {error}") from error
    if len(cluster) != len(first):
        raise DiscoveryFailed(f"{DUPLICATE_NAME}: {text}")
    if has_duplicate_url(cluster):
        raise DiscoveryFailed(f"discovery cluster {text} has duplicate url")
    return cluster


def has_duplicate_url(cluster: Sequence[InitialMember]) -> bool:
    """Return whether two members have the same URL."""
    urls = [url for member in cluster for url in member.peer_urls]
    return len(set(urls)) != len(urls)

"""Limits of requests and bytes per second. All times are monotonic seconds.

A rate keeps the time at which its client will have paid for all that it has used. The client may be ahead by a burst.
Beyond that, a request waits until it is paid for, and is refused if that takes too long.
"""

from __future__ import annotations

from ipaddress import ip_address, ip_network
from typing import TYPE_CHECKING, Final

from actcd.core.usage.limits import ADDRESS, USER, Limit
from actcd.core.usage.load import host_of

if TYPE_CHECKING:
    from collections.abc import Sequence

BURST_S: Final = 1.0
DELAY_S_MAX: Final = 1.0
"""Well below the timeouts of etcd's clients."""
KNOWN_HOSTS_MAX: Final = 10_000


class Rate:
    """The state of one limit."""

    def __init__(self, limit: Limit) -> None:
        self.limit = limit
        self._request_s = 1 / limit.count_max if limit.count_max else 0.0
        self._byte_s = 1 / limit.bytes_max if limit.bytes_max else 0.0
        self._requests_paid_s = self._bytes_paid_s = 0.0

    def delay_s(self, now_s: float) -> float:
        """Return how long the next request has to wait."""
        return max(
            max(self._requests_paid_s + min(self._request_s, BURST_S), self._bytes_paid_s) - now_s - BURST_S, 0.0
        )

    def is_overdrawn(self, now_s: float) -> bool:
        """Return whether the bytes so far would have refused a request, which was admitted before they were known."""
        return not self.limit.report_only and self._bytes_paid_s - now_s - BURST_S > DELAY_S_MAX

    def spend(self, now_s: float, requests: int, size_bytes: int) -> None:
        self._requests_paid_s = max(self._requests_paid_s, now_s) + requests * self._request_s
        self._bytes_paid_s = max(self._bytes_paid_s, now_s) + size_bytes * self._byte_s


class Rates:
    """Finds the rates of a client. All clients that match a limit share its rate."""

    def __init__(self, limits: Sequence[Limit] = (), before: Rates | None = None) -> None:
        """Limits that *before* has, too, keep their state."""
        known: dict[Limit, Rate] = {} if before is None else before.by_limit
        self.by_limit: dict[Limit, Rate] = {
            limit: known.get(limit) or Rate(limit) for limit in limits if limit.kind in {USER, ADDRESS}
        }
        self.by_user: dict[str, list[Rate]] = {}
        for limit, rate in self.by_limit.items():
            if limit.kind == USER:
                self.by_user.setdefault(limit.subject.decode(), []).append(rate)
        self._networks = [
            (ip_network(limit.subject.decode()), rate) for limit, rate in self.by_limit.items() if limit.kind == ADDRESS
        ]
        self._by_host: dict[str, list[Rate]] = {}

    def of(self, user: str, peer: str) -> list[Rate]:
        own = self.by_user.get(user, [])
        return own + self._of_host(host_of(peer)) if self._networks else own

    def _of_host(self, host: str) -> list[Rate]:
        rates = self._by_host.get(host)
        if rates is None:
            if len(self._by_host) >= KNOWN_HOSTS_MAX:
                self._by_host.clear()
            rates = self._by_host[host] = self._match(host)
        return rates

    def _match(self, host: str) -> list[Rate]:
        try:
            address = ip_address(host)
        except ValueError:
            return []  # a unix socket
        address = getattr(address, "ipv4_mapped", None) or address
        return [rate for network, rate in self._networks if address in network]

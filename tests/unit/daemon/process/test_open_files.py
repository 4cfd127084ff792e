"""The limit of open connections, which leaves file descriptors for the log."""

from __future__ import annotations

import resource

import pytest

from actcd.daemon.process.rlimit import CONNECTIONS_MAX, connections_max, descriptor_max


@pytest.mark.parametrize(
    ("limit", "listeners", "expected"),
    [
        (1024, 1, 768),
        (1024, 3, 256),
        (256, 2, 53),
        (100, 2, 1),
        (1 << 20, 2, CONNECTIONS_MAX),
        (resource.RLIM_INFINITY, 2, CONNECTIONS_MAX),
    ],
)
def test_limit_of_connections(limit: int, listeners: int, expected: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """The listeners of grpcio together leave a quarter of the limit, and at least etcd's reserve."""
    monkeypatch.setattr(resource, "getrlimit", lambda _: (limit, limit))
    assert connections_max(listeners) == expected


@pytest.mark.parametrize(
    ("limit", "share", "expected"),
    [(1024, 1.0, 903), (1024, 0.5, 963), (100, 1.0, 49), (10_000, 1.0, 8999), (resource.RLIM_INFINITY, 1.0, 0)],
)
def test_highest_descriptor(limit, share, expected, monkeypatch) -> None:
    """Clients leave a tenth of the descriptors, at least 120 and at most half."""
    monkeypatch.setattr(resource, "getrlimit", lambda _: (limit, limit))
    assert descriptor_max(share) == expected

"""The limit of open connections, which leaves file descriptors for the log."""

from __future__ import annotations

import resource

import pytest
import structlog

from actcd.daemon.process.rlimit import descriptor_max, raise_limit


@pytest.mark.parametrize(
    ("limit", "share", "expected"),
    [(1024, 1.0, 903), (1024, 0.5, 963), (256, 1.0, 204), (10_000, 1.0, 8999), (resource.RLIM_INFINITY, 1.0, 0)],
)
def test_highest_descriptor(limit, share, expected, monkeypatch) -> None:
    """Clients leave a tenth of the descriptors, at least 120 and at most a fifth."""
    monkeypatch.setattr(resource, "getrlimit", lambda _: (limit, limit))
    assert descriptor_max(share) == expected


@pytest.mark.parametrize(
    ("soft", "hard", "expected"),
    [
        (1024, 1 << 19, 1 << 19),
        (256, resource.RLIM_INFINITY, 10_240),
        (65_536, resource.RLIM_INFINITY, 65_536),
        (resource.RLIM_INFINITY, resource.RLIM_INFINITY, resource.RLIM_INFINITY),
    ],
)
def test_a_member_raises_its_limit(soft, hard, expected, monkeypatch) -> None:
    """Without a hard limit, as on macOS, a member takes one that the kernel honours, and never lowers the user's."""
    limits = [(soft, hard)]
    monkeypatch.setattr(resource, "getrlimit", lambda _: limits[-1])
    monkeypatch.setattr(resource, "setrlimit", lambda _, new: limits.append(new))
    raise_limit(structlog.get_logger())
    assert limits[-1] == (expected, hard)

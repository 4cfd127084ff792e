"""The cluster version that the members agree on."""

from __future__ import annotations

import pytest

from actcd.core.membership.version import Version
from actcd.core.membership.version_monitor import decide_cluster_version, parse_version_response

V35, V36 = Version(3, 5, 21), Version(3, 6, 1)


@pytest.mark.parametrize(
    ("current", "told", "expected"),
    [
        ("", [V35, V35], "3.5.0"),
        ("", [V35, V36], "3.5.0"),
        ("", [V35, None], "3.0.0"),
        ("3.0.0", [V35, None], None),
        ("3.0.0", [V35, V36], "3.5.0"),
        ("3.5.0", [V35, V36], None),
        ("3.5.0", [V36, V36], "3.6.0"),
        ("3.6.0", [V35, V36], None),
        ("3.5.0", [], None),
    ],
)
def test_cluster_version(current: str, told: list[Version | None], expected: str | None) -> None:
    """It is the lowest release of all members, known once all have responded, and never falls."""
    assert decide_cluster_version(current, told, "3.0.0") == expected


@pytest.mark.parametrize(
    ("page", "expected"),
    [
        (b'{"etcdserver":"3.5.21","etcdcluster":"not_decided"}', V35),
        (b'{"etcdserver":"x"}', None),
        (b"[]", None),
        (b"<html>", None),
    ],
)
def test_version_of_a_response(page: bytes, expected: Version | None) -> None:
    """An invalid page has no version."""
    assert parse_version_response(page) == expected

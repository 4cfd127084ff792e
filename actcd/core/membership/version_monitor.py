"""Determine the cluster version from the members' versions. Behaviour: etcd's version monitor."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Final

from actcd.core.membership.version import MalformedVersion, Version, agreed_version

if TYPE_CHECKING:
    from collections.abc import Collection

VERSIONS_CHECK_S: Final = 5.0
"""Interval in which the leader requests the members' versions (etcd's interval)."""


class VersionSchedule:
    """When the leader requests the members' versions. During a downgrade, the interval is *downgrade_check_s*."""

    def __init__(self, downgrade_check_s: float) -> None:
        self._downgrade_check_s = downgrade_check_s
        self.due_s = 0.0
        self._was_downgrading = False

    def check_soon(self) -> None:
        self.due_s = 0.0

    def begin_check(self, now_s: float, *, is_leader: bool, is_downgrading: bool, is_settled: bool) -> bool:
        """Return whether a check begins now. A cluster *is_settled* if it has one member, and that member's version."""
        if is_downgrading and not self._was_downgrading:
            self.due_s = now_s + self._downgrade_check_s
        self._was_downgrading = is_downgrading
        if not is_leader or (is_settled and not is_downgrading) or now_s < self.due_s:
            return False
        self.due_s = now_s + (self._downgrade_check_s if is_downgrading else VERSIONS_CHECK_S)
        return True


def parse_version_response(page: bytes) -> Version | None:
    """Return the server version in the response of /version, or None if there is none."""
    try:
        return Version.parse(json.loads(page)["etcdserver"])
    except ValueError, KeyError, TypeError, RecursionError, MalformedVersion:
        return None


def decide_cluster_version(current: str, versions: Collection[Version | None], minimum: str) -> str | None:
    """Return the cluster version to set now, or None to keep it. *versions* has each member's version, None if unknown.

    A new cluster starts with *minimum* while any version is unknown. The version rises once all are known, and is never
    lowered here.
    """
    agreed = (
        None if not versions or None in versions else agreed_version([each for each in versions if each is not None])
    )
    if not current:
        return minimum if agreed is None else str(agreed)
    if agreed is not None and Version.parse(current) < agreed:
        return str(agreed)
    return None

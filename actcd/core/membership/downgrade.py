"""Downgrades to the previous release: their state, and the allowed targets.

During a downgrade, the leader lowers the cluster version to the target, so that members can be replaced by that release
one by one. The downgrade ends when all members run the target. Behaviour: Downgrade in the Maintenance section of the
etcd v3 API; format: key ``downgrade`` in bucket cluster.
"""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.core.errors import (
    ClusterVersionUnavailable,
    DowngradeInProcess,
    InvalidDowngradeTargetVersion,
    WrongDowngradeVersionFormat,
)
from actcd.core.membership.version import MalformedVersion, Version

if TYPE_CHECKING:
    from collections.abc import Collection


OLDEST_LEVEL: Final = Version(3, 5)
"""The oldest release that a member can imitate, and whose data it can open."""


class Downgrade(NamedTuple):
    """The state of a downgrade. *target* is empty if there is none."""

    target: str = ""

    @property
    def enabled(self) -> bool:
        """Whether a downgrade is in progress."""
        return bool(self.target)

    def to_json(self) -> bytes:
        """Return the state in etcd's stored form."""
        fields = {"target-version": self.target, "enabled": self.enabled}
        return json.dumps(fields, separators=(",", ":")).encode()

    @classmethod
    def from_json(cls, text: bytes) -> Downgrade:
        """Decode the stored form. Anything invalid means no downgrade."""
        try:
            fields = json.loads(text)
            target = fields["target-version"] if fields["enabled"] is True else ""
            return cls(str(Version.parse(target))) if target else cls()
        except ValueError, KeyError, TypeError, RecursionError, MalformedVersion:
            return cls()


def validate_downgrade_target(
    text: str, cluster_version: str, current: Downgrade, *, is_alone: bool = False
) -> Version:
    """Return the target release of a downgrade request, or raise an error if it is not allowed.

    A single member (*is_alone*) can imitate each release without being replaced, so it may continue with the next step
    as soon as the cluster version has been lowered. In a larger cluster, all members have to run the target first,
    which ends the downgrade.
    """
    try:
        target = Version.parse(text).release
    except MalformedVersion as error:
        raise WrongDowngradeVersionFormat from error
    if not cluster_version:
        raise ClusterVersionUnavailable
    if target != previous_minor(Version.parse(cluster_version)):
        raise InvalidDowngradeTargetVersion
    took_step = is_alone and current.target == cluster_version and target >= OLDEST_LEVEL
    if current.enabled and not took_step:
        raise DowngradeInProcess
    return target


def previous_minor(version: Version) -> Version | None:
    """Return the release before *version*, or None at the start of a major version."""
    return Version(version.major, version.minor - 1) if version.minor else None


def version_to_lower_to(cluster_version: str, versions: Collection[Version | None], downgrade: Downgrade) -> str | None:
    """Return the cluster version to lower to, or None. *versions* has the version of each member, None if unknown."""
    known = [version for version in versions if version is not None]
    if not cluster_version or not known or len(known) < len(versions):
        return None
    if len(known) == 1:  # a single member imitates each release
        known = [Version.parse(cluster_version)]
    target = Version.parse(downgrade.target)
    fits = previous_minor(Version.parse(cluster_version)) == target and previous_minor(min(known)) == target
    return str(target) if fits else None


def is_complete(versions: Collection[Version | None], downgrade: Downgrade) -> bool:
    """Whether all members run the target."""
    target = Version.parse(downgrade.target).release
    return bool(versions) and all(version is not None and version.release == target for version in versions)


def downgrade_to_keep(cluster_version: str, newest: str) -> Downgrade:
    """Return the downgrade that keeps a cluster at *cluster_version* if that is older than *newest*.

    This is for a single member that opens existing data. Without it, the first start would raise the version, and the
    server that wrote the data could not open it again.
    """
    try:
        version = Version.parse(cluster_version).release
    except MalformedVersion:  # including an empty version, if the cluster has none yet
        return Downgrade()
    return Downgrade(str(version)) if OLDEST_LEVEL <= version < Version.parse(newest).release else Downgrade()

"""The versions that a member reports, and the layout version of its store.

actcd supports all features of these releases.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.membership.version import MalformedVersion, Version
from actcd.core.mvcc.key_encoding import Bucket

if TYPE_CHECKING:
    from actcd.core.mvcc.view import View

RELEASES: Final = {"3.5": "3.5.36", "3.6": "3.6.17", "3.7": "3.7.5"}
"""The etcd release that a member reports as its version at each level. Clients enable features by it.
These are the releases in tools/reference, with which the tests compare it."""

SERVER_VERSION: Final = RELEASES["3.7"]
"""The latest of them, which a member reports by default."""

CLUSTER_VERSION: Final = "3.7.0"
"""The cluster version if all members run SERVER_VERSION."""

MIN_CLUSTER_VERSION: Final = "3.0.0"
"""The oldest cluster version that a member can join."""

STORAGE_VERSION: Final = b"storageVersion"
"""Key of the layout version in the bucket `meta`, since 3.6."""

UNNOTED_STORAGE_VERSION: Final = Version(3, 5)
"""The layout version of a store that does not contain one."""


def release_of(server_version: str) -> str:
    """Return the cluster version if all members run *server_version*."""
    return str(Version.parse(server_version).release)


def storage_version(view: View) -> str:
    """Return the layout version in *view*: since 3.6, the store contains it; empty before."""
    return (view.bucket_get(Bucket.META, STORAGE_VERSION) or b"").decode(errors="replace")


def storage_note(cluster_version: str) -> bytes | None:
    """Return the layout version to store in a cluster of this version: empty to delete it, None to keep it as is.

    The layout has been the same since 3.5, but no release opens a store with a newer layout version.
    """
    try:
        release = Version.parse(cluster_version).release
    except MalformedVersion:  # including an empty version, if the cluster has none yet
        return None
    if release < UNNOTED_STORAGE_VERSION:
        return None
    return b"" if release == UNNOTED_STORAGE_VERSION else str(release).encode()


def keeps_checkpoints(cluster_version: str) -> bool:
    """Return whether remaining times of leases are persisted by default in a cluster of this version (since 3.6)."""
    return bool(storage_note(cluster_version))

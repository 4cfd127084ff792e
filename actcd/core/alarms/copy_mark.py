"""A store from the leader's snapshot has the leader's faults, so its hash does not confirm the leader's.

Such a store is marked until its hash has matched that of each other voter. Snapshots and hashes leave the mark out.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.alarms.corruption import PeerHash
from actcd.core.mvcc.key_encoding import LAYOUT

if TYPE_CHECKING:
    from actcd.core.mvcc.upkeep.hashing import HashKv
    from actcd.core.mvcc.view import View

COPY_MARK: Final = LAYOUT + b"copied"
"""Its value names the snapshot."""


def peer_hash(made: HashKv, view: View) -> PeerHash:
    """Return the response to another member that has asked for the hash *made*."""
    return PeerHash(made, view.revision, is_copy=view.reader.get(COPY_MARK) is not None)

"""A store from the leader's snapshot has the leader's faults, so its hash is no second witness for the leader's.

Such a store is marked until its hash has matched that of each other voter. Snapshots and hashes leave the mark out.
"""

from typing import Final

from actcd.core.mvcc.key_encoding import LAYOUT

COPY_MARK: Final = LAYOUT + b"copied"
"""Its value names the snapshot."""

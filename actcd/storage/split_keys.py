"""Keep deleted rows deleted in a store of the first layout, which was written beside open LevelDB snapshots.

Its tables may end between a deletion and the deleted value. A later compaction of only the first table would drop the
deletion (storage/leveldb.py). A new deletion is safe, because LevelDB merges it with both tables.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from actcd.storage import plyvel

_FIRST_KEY: Final = re.compile(rb"^ \d+:\d+\['(.*?)' @ \d+ : 1 \.\. ", re.MULTILINE)
"""A table that starts with a value, in LevelDB's list of tables."""
_ESCAPED: Final = re.compile(rb"\\x([0189a-f][0-9a-f]|7f)")
"""The list escapes the bytes that are not printable ASCII."""


def delete_split_keys(database: plyvel.DB) -> None:
    """Delete each deleted key again whose old value starts a table."""
    for shown in _FIRST_KEY.findall(database.get_property(b"leveldb.sstables")):
        # Backslashes are not escaped, so the key may also be the text itself.
        for key in {shown, _ESCAPED.sub(lambda found: bytes([int(found[1], 16)]), shown)}:
            if database.get(key, verify_checksums=True) is None:
                database.delete(key)

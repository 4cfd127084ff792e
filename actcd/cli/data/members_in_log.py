"""Determines the members of a cluster from raft's log and snapshot, as etcd up to 3.5 does.

The store contains the members, too, but 3.5.0 and 3.5.1 write each member there only once.  Later changes, such as new
client URLs, are only in the log.
"""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from actcd.core.alarms.quota import NO_QUOTA
from actcd.core.apply.applier import Applier
from actcd.core.apply.conf_state import encode_conf_state
from actcd.core.apply.foreign_entry import decode_request
from actcd.core.apply.header import ResponseHeaders
from actcd.core.apply.v2_request import v2_request
from actcd.core.membership import v2store
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.key_encoding import APPLIED_INDEX, Bucket
from actcd.core.mvcc.store import Store
from actcd.core.raft.messages import Entry, EntryType
from actcd.core.types import MemberId, Term
from actcd.wal.codec import decode_change

if TYPE_CHECKING:
    from collections.abc import Iterable

    from actcd.core.raft.messages import Snapshot


def membership_from_log(snapshot: Snapshot | None, entries: Iterable[Entry]) -> Applier:
    """Return the state of the members after *entries*, which follow *snapshot*.  It contains no keys.

    Raises MalformedMember or ValueError.
    """
    backend = MemoryBackend()
    if snapshot is not None:
        at = snapshot.metadata
        backend.write(
            [
                (APPLIED_INDEX, at.index.to_bytes(8, "big")),
                (Bucket.META.prefix + b"confState", encode_conf_state(at.conf_state)),
                *(
                    (Bucket.MEMBERS.prefix + member.hex_id.encode(), member.to_json())
                    for member in v2store.members_in(snapshot.data)
                ),
            ]
        )
    # The entries were committed, so the limit of learners does not apply.
    no_headers = ResponseHeaders(0, MemberId(0))
    applier = Applier(Store.open(backend), no_headers, 0, decode_change, NO_QUOTA, learners_max=sys.maxsize)
    applier.apply([entry if _is_about_members(entry) else _emptied(entry) for entry in entries], Term(0))
    return applier


def _emptied(entry: Entry) -> Entry:
    return Entry(entry.term, entry.index, entry.type, b"")


def _is_about_members(entry: Entry) -> bool:
    if entry.type is not EntryType.NORMAL or not entry.data or v2_request(entry.data) is not None:
        return True
    return decode_request(entry.data).HasField("cluster_member_attr_set")

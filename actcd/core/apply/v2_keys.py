"""The keys of etcd's v2 API, which etcd up to 3.5 keeps only in raft's snapshot and log. actcd would drop them.

Only a v2 store could decide whether a conditional request has succeeded, so such a key counts as existing. An
unconditional deletion always clears it, even if etcd responds that there is no such key.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.errors import EtcdError
from actcd.core.membership.v2store import NO_EXPIRY, keys_in
from actcd.core.mvcc.key_encoding import Bucket

if TYPE_CHECKING:
    from collections.abc import Mapping

    from actcd.core.apply.v2_request import V2Request
    from actcd.core.mvcc.store import Store

_ROW: Final = b"v2Key"
"""Prefix of a key's row in the bucket META. A member that serves has no such rows."""


class V2KeysExist(EtcdError):
    """The outcome of a member's own publication. It reaches no client."""

    text = "the cluster has keys of etcd's v2 API"

    def __init__(self, count: int, example: str) -> None:
        self.args = (
            (
                f"{self.text} ({count}, such as {example!r}), which actcd would lose for good, so it does not join. "
                "Move their clients and data to the v3 API, delete the keys with `ETCDCTL_API=2 etcdctl rm --recursive "
                "KEY`, and start this member again"
            ),
        )


def changes_of(request: V2Request, keys: Mapping[str, int]) -> dict[str, int | None]:
    """Return the changes of *keys*, which has each key's time of expiry in nanoseconds. None stands for a deletion."""
    if request.method == "SYNC":
        return {key: None for key, expiry_ns in keys.items() if expiry_ns <= request.time_ns}
    if not request.path.startswith("/1/") and (request.method, request.path) != ("POST", "/1"):
        return {}
    path, expiry_ns = request.path.removeprefix("/1"), request.expiry_ns or NO_EXPIRY
    match request.method:
        case "PUT" if not request.is_folder:
            return {path: max(expiry_ns, keys.get(path, 0)) if request.is_conditional else expiry_ns}
        case "POST" if not request.is_folder:  # etcd chooses the name, so one item stands for all in the folder
            return {f"{path}/": max(expiry_ns, keys.get(f"{path}/", 0))}
        case "DELETE" if request.is_conditional:  # if it has failed, a key with a TTL still expires
            return {path: None} if keys.get(path, NO_EXPIRY) < NO_EXPIRY else {}
        case "DELETE":
            below = [key for key in keys if key.startswith(f"{path}/")] if request.is_recursive else []
            return dict.fromkeys((path, *below))
    return {}


def update(keys: dict[str, int], changes: Mapping[str, int | None]) -> None:
    for key, expiry_ns in changes.items():
        if expiry_ns is None:
            keys.pop(key, None)
        else:
            keys[key] = expiry_ns


class JoinCheck:
    """Follows the v2 keys until a member that joins has published itself in a cluster without any. A part of Applier.

    The keys are stored, because a restart does not apply their entries again.
    """

    def __init__(self, store: Store) -> None:
        self._store = store
        rows = ((row, value) for row, value in store.bucket_items(Bucket.META) if row.startswith(_ROW))
        self.keys = {row.removeprefix(_ROW).decode(): int.from_bytes(value) for row, value in rows}

    def add_tree(self, v2_tree: bytes) -> None:
        """Add the keys of a snapshot. Raises MalformedMember."""
        self._change(keys_in(v2_tree))

    def apply(self, request: V2Request) -> None:
        self._change(changes_of(request, self.keys))

    def end(self, *, is_alone: bool) -> None:
        """Raise V2KeysExist if keys are left. A member that *is_alone* goes on: no etcd has their values any more."""
        if self.keys and not is_alone:
            raise V2KeysExist(len(self.keys), min(self.keys))
        self._change(dict.fromkeys(self.keys))

    def _change(self, changes: Mapping[str, int | None]) -> None:
        update(self.keys, changes)
        for key, expiry_ns in changes.items():
            if expiry_ns is None:
                self._store.bucket_delete(Bucket.META, _ROW + key.encode())
            else:
                self._store.bucket_put(Bucket.META, _ROW + key.encode(), expiry_ns.to_bytes(8))

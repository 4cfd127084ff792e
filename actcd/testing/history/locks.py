"""Finds clients that write as the holder of a lock that they do not have.

The store gives a lock to one client at a time.  A client can lose a lock without noticing it, because its lease has
expired or because another client has deleted or overwritten the key.  If it continues to write, two clients may act as
the holder.
"""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.core.prefixes import prefix_end
from actcd.proto.kv_pb2 import KeyValue
from actcd.proto.rpc_pb2 import LeaseRevokeRequest
from actcd.testing.history.answers import KINDS
from actcd.testing.history.calls import THE_TEST, compares
from actcd.testing.history.revisions import Failure
from actcd.testing.history.story import done, shown, story

if TYPE_CHECKING:
    from actcd.testing.history.account import Account
    from actcd.testing.history.calls import RecordedCall
    from actcd.testing.history.revisions import Change

SOMEBODY: Final = "somebody"
"""Name of an unknown client."""


class Tenure(NamedTuple):
    """The holder of a lock, and since when."""

    key: bytes
    client: str
    since: int
    """Revision at which it got the lock."""


class Loss(NamedTuple):
    """A lock that a client has lost without releasing it."""

    lock: bytes
    loser: Tenure
    lost: int
    """Revision at which it was lost."""
    winner: Tenure | None = None
    """The next holder."""


def check_locks(account: Account, prefix: bytes, guards: bytes) -> None:
    """Check that no client writes as the holder of a lock below *prefix* that it does not have.  Raises Failure.

    After the loss of a lock, a client must not write any key, nor delete another client's lock key, until it has a lock
    again.  With *guards*, only keys below that prefix count, and no client may write them while only others hold locks.
    Writes that compare a lock key are always allowed.
    """
    locks = _Locks(account, prefix)
    for revision in sorted(account.moments):
        author = account.authors.get(revision)
        for change in account.truth.changes(revision):
            is_lock = change.key.startswith(prefix)
            if author is not None and not _is_careful(author, prefix):
                if is_lock:
                    if change.tombstone and locks.clients[change.key] not in {author.client, SOMEBODY}:
                        _check_loss(account, locks, author.client, revision, change)
                elif change.key.startswith(guards):
                    _check_loss(account, locks, author.client, revision, change)
                    if guards:
                        _check_holder(account, locks, author.client, revision, change)
            if is_lock:
                locks.follow(revision, change, SOMEBODY if author is None else author.client)


class _Locks:
    """The holders of all locks at a revision, and the locks that clients have lost."""

    def __init__(self, account: Account, prefix: bytes) -> None:
        self.losses: dict[str, Loss] = {}
        """By client, until it gets any lock again."""
        self.clients: dict[bytes, str] = {}
        """The last writer of each lock key."""
        self.holders: dict[bytes, Tenure] = {}
        """By lock, for the locks that are held."""
        self._account = account
        self._locks: dict[bytes, bytes] = {}
        """The lock of each lock key, as determined when the key was created."""
        self._keys: defaultdict[bytes, list[bytes]] = defaultdict(list)
        """The keys of each lock, oldest first.  The first one holds the lock."""
        found = map(KeyValue.FromString, account.truth.range(prefix, prefix_end(prefix), account.truth.first))
        for kv in sorted(found, key=lambda kv: int(kv.create_revision)):
            self.clients[kv.key] = SOMEBODY
            self._locks[kv.key] = lock = _lock(kv)
            self._keys[lock].append(kv.key)
            self.holders.setdefault(lock, Tenure(kv.key, SOMEBODY, kv.create_revision))

    def follow(self, revision: int, change: Change, client: str) -> None:
        """Apply a change of a lock key by *client*."""
        lock = self._locks.setdefault(change.key, _lock(KeyValue.FromString(change.kv)))
        keys, holder = self._keys[lock], self.holders.get(lock)
        if change.tombstone:
            keys.remove(change.key)
            del self.clients[change.key], self._locks[change.key]
        else:
            if change.key not in keys:
                keys.append(change.key)
            self.clients[change.key] = client
        if holder is not None and self.clients.get(holder.key) != holder.client:
            del self.holders[lock]
            gave_back = client == holder.client or self._account.may_have_deleted(holder.client, holder.key, revision)
            if not gave_back and holder.client != SOMEBODY:
                self.losses[holder.client] = Loss(lock, holder, revision)
        if keys and lock not in self.holders:
            self.holders[lock] = winner = Tenure(keys[0], self.clients[keys[0]], revision)
            self.losses.pop(winner.client, None)
            for loser, loss in self.losses.items():
                if loss.lock == lock and loss.winner is None:
                    self.losses[loser] = loss._replace(winner=winner)


def _lock(kv: KeyValue) -> bytes:
    """Return the lock of a key.

    If several clients can wait for a lock, each has a key below it, whose name is the id of its lease.
    """
    name, _, last = bytes(kv.key).rpartition(b"/")
    return name if kv.lease and last == b"%x" % kv.lease else bytes(kv.key)


def _is_careful(author: RecordedCall, prefix: bytes) -> bool:
    """Whether a write is always allowed: it compares a lock key, or comes from the lock services or the test itself."""
    looks = any(each.key.startswith(prefix) for each in compares(author.request))
    return looks or author.method not in KINDS or author.client == THE_TEST


def _check_loss(account: Account, locks: _Locks, client: str, revision: int, change: Change) -> None:
    """Check that *client*, which has written something, has not lost a lock before."""
    if client not in locks.losses:
        return
    (lock, loser, lost, winner), moments = locks.losses[client], account.moments
    title = f"{client} wrote {shown(change.key)} after it had lost the lock {shown(lock)}"
    steps = [
        (moments[loser.since], f"{client} got it (revision {loser.since})"),
        (moments[lost], f"{client} lost it: {_how(account, loser.key, lost)} (revision {lost})"),
    ]
    if winner is not None:
        title = f"{client} and {winner.client} held the lock {shown(lock)} at once"
        steps.append((moments[winner.since], f"{winner.client} got it (revision {winner.since})"))
    steps.append((moments[revision], f"{client} {done(revision, change)}, as if it still had it"))
    raise Failure(story(title, *steps))


def _check_holder(account: Account, locks: _Locks, client: str, revision: int, change: Change) -> None:
    """Check that *client*, which has written a guarded key, holds a lock, or that no client does."""
    held = {holder.client: (lock, holder) for lock, holder in locks.holders.items() if holder.client != SOMEBODY}
    if not held or client in held:
        return
    (lock, holder), moments = next(iter(held.values())), account.moments
    raise Failure(
        story(
            f"{client} wrote {shown(change.key)} while {holder.client} held the lock {shown(lock)}",
            (moments[holder.since], f"{holder.client} got it (revision {holder.since})"),
            (moments[revision], f"{client} {done(revision, change)}"),
        )
    )


def _how(account: Account, key: bytes, lost: int) -> str:
    """Return how a client has lost its lock, whose *key* was changed at revision *lost*."""
    taker = account.authors.get(lost)
    if taker is None:
        return "its lease ended"
    if isinstance(taker.request, LeaseRevokeRequest):
        return f"{taker.client} revoked its lease"
    [taken] = [each for each in account.truth.changes(lost) if each.key == key]
    return f"{taker.client} {'deleted' if taken.tombstone else 'overwrote'} its key"

"""Follows a prefix for an extension: each revision in order and at least once, from a cursor in the store.

Changes wait in the store's history, not in a queue: after a failure the watch is closed, and opened again later.
"""

from __future__ import annotations

from functools import partial
from itertools import groupby
from typing import TYPE_CHECKING, Final
from urllib.parse import quote

from actcd.actors.extensions.jobs import Job, attempt
from actcd.actors.extensions.values import Changes
from actcd.actors.messages.extension import StreamEnded, WatchUpdate
from actcd.client.errors import Compacted, Unavailable
from actcd.client.items import Event, decode, encode, events_of, interval
from actcd.proto.rpc_pb2 import RangeRequest, WatchProgressRequest, WatchRequest
from actcd.services.extension_routes import CURSORS

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.extensions.api import NodeApi
    from actcd.proto.rpc_pb2 import WatchResponse

PAUSE_FIRST_S: Final = 0.25
PAUSE_S_MAX: Final = 30.0
STORE_AFTER_S: Final = 0.2
"""The cursor is stored this long after a delivery, so that a busy prefix does not double the writes."""
PROGRESS_EVERY_S: Final = 5.0


class Follower:
    """The result of `NodeApi.follow`. It runs on the extension's thread."""

    def __init__(
        self, node: NodeApi, prefix: str | bytes, handler: Callable[[Changes], object], cursor: str | None
    ) -> None:
        self.revision = 0
        """All changes up to this revision are handled."""
        self._node = node
        self._client = node.links.client
        self._prefix = decode(encode(prefix))
        self._handler = handler
        self.cursor_key = None if cursor is None else _cursor_key(node, cursor, self._prefix)
        """The key that has the position; None if it is not kept."""
        if self.cursor_key and any(each.cursor_key == self.cursor_key for each in node.followers):
            raise ValueError(f"{self._prefix} is followed twice: give each a cursor of its own")
        self._stored = 0
        self._store_at_s: float | None = None
        self._watch = 0
        self._is_behind = True
        self._pause_s = PAUSE_FIRST_S
        node.followers.append(self)
        node.later(0, Job(partial(self._try, self._resume)))
        node.every(PROGRESS_EVERY_S, self._keep_up)

    def lag_revisions(self) -> int:
        """Return the store's revisions from the oldest unhandled change on; 0 without one. For any thread."""
        if not self._is_behind:
            return 0
        newest = self._client.call("Range", RangeRequest(key=b"\0", serializable=True)).header.revision
        return max(int(newest) - self.revision, 0)

    def take(self, message: WatchUpdate | StreamEnded) -> bool:
        """Handle *message* if it belongs to this follower's watch."""
        if message.token != self._watch:
            return False
        if isinstance(message, WatchUpdate):
            self._try(partial(self._deliver, message.response))
        else:
            self._try(partial(self._recover, message))
        return True

    def _try(self, step: Callable[[], None]) -> None:
        node = self._node
        if node.stopping.is_set():
            return
        if not attempt(node, step, self._pause_s):
            node.close(self._watch)
            node.later(self._pause_s, Job(partial(self._try, self._resume)))
            self._pause_s = min(2 * self._pause_s, PAUSE_S_MAX)

    def _resume(self) -> None:
        if not self.revision and self.cursor_key and (cursor := self._client.get(self.cursor_key)):
            stored = int(cursor.value[:20]) if cursor.value.isdigit() else 0
            self.revision = self._stored = stored if stored < cursor.mod_revision else 0  # else of another store
            self._is_behind = not self.revision
        if not self.revision:
            self._reload()
        self._watch = self._node.watch(*interval(None, self._prefix), start_revision=self.revision + 1)

    def _reload(self) -> None:
        revision = self._client.revision()
        items = self._client.range(prefix=self._prefix, revision=revision)
        events = [Event(*item, False, None) for item in items if not item.key.startswith(CURSORS)]
        self._handle(Changes(revision, events, is_reload=True))

    def _recover(self, ended: StreamEnded) -> None:
        if not ended.compact_revision:
            raise Unavailable(f"the watch of {self._prefix} has ended: {ended.status.message}")
        self._node.logger.warning(
            "changes were compacted before an extension had followed them; it reloads the prefix",
            prefix=self._prefix,
            revision=self.revision,
        )
        self._reload()
        self._resume()

    def _deliver(self, response: WatchResponse) -> None:
        if not response.events and not response.created:
            self.revision = max(self.revision, response.header.revision)
        events = [each for each in events_of(response.events, with_previous=False) if not each.key.startswith(CURSORS)]
        for revision, together in groupby(events, lambda event: event.revision):
            if self._node.stopping.is_set():
                return
            self.revision = revision - 1
            self._handle(Changes(revision, list(together)))

    def _handle(self, changes: Changes) -> None:
        self._is_behind = True
        self._handler(changes)
        self.revision, self._pause_s, self._is_behind = changes.revision, PAUSE_FIRST_S, False
        now_s = self._node.clock.monotonic_s()
        if changes.is_reload or (self._store_at_s is not None and now_s >= self._store_at_s):
            self._store()  # the timer waits behind the changes in the mailbox
        elif self._store_at_s is None:
            self._store_at_s = now_s + STORE_AFTER_S
            self._node.later(STORE_AFTER_S, Job(self.flush))

    def flush(self) -> None:
        """Store the cursor if changes were handled since the last time."""
        if self._store_at_s is not None:
            attempt(self._node, self._store, PROGRESS_EVERY_S)

    def _store(self) -> None:
        if self.cursor_key:
            self._client.put(self.cursor_key, self.revision)
        self._stored, self._store_at_s = self.revision, None

    def _keep_up(self) -> None:
        """Move the cursor of a quiet prefix past a compaction, which would cause a needless reload in the next life."""
        self.flush()
        self._node.send(self._watch, WatchRequest(progress_request=WatchProgressRequest()).SerializeToString())
        if self.cursor_key and self.revision > self._stored:
            try:
                self._client.get(self.cursor_key, revision=self._stored + 1, local=True)
            except Compacted:
                self._store()


def _cursor_key(node: NodeApi, cursor: str, prefix: str) -> str:
    owner = node.name.partition("-")[0]  # the number after the class's name depends on the order of the entries
    name = f":{quote(cursor, safe='')}" if cursor else ""
    member = "" if node.links.is_bound_to_term else f"@{quote(node.member_name, safe='')}"
    return f"{CURSORS}{owner}{name}{member}/{prefix}"

# Made by tools/genclient.py of client/aio/election.py: change that one.
"""Elections: the oldest candidate leads, and the value of its key describes it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Self

from actcd.client.blocking.turn import Turn
from actcd.client.cursor import Watched
from actcd.client.drivers.blocking import for_caller
from actcd.client.errors import Compacted, LeaseLost
from actcd.client.items import Item, encode, item_of, name_of, prefix_end
from actcd.client.recipes import first_created, put_if_held

if TYPE_CHECKING:
    from collections.abc import Iterator
    from types import TracebackType

    from actcd.client.items import Value


class Election(Turn):
    """An election that this client observes, or takes part in; the end of a ``with`` block resigns."""

    @for_caller
    def campaign(self, value: Value = b"", timeout: float | None = None) -> bool:
        """Stand for election with *value*, and wait to lead; return False if that was not within *timeout* seconds."""
        return self._begin(value, timeout) is not None

    @for_caller
    def proclaim(self, value: Value) -> None:
        """Change the leader's value; raises NotHeld, and LeaseLost if the leadership is over."""
        place = self._held()
        key = self._queue.key(place.lease.id)
        change = put_if_held(key, place.revision, encode(value), place.lease.id)
        if not (self._connections.txn(change, repeatable=False)).succeeded:
            raise LeaseLost(f"{name_of(key)} no longer leads")

    @for_caller
    def resign(self) -> None:
        """Give up the leadership.  Does nothing if this client is not a candidate."""
        self._end(self._released())

    def leader(self) -> Item | None:
        """Return the leader's key and value, or None."""
        answer = self._connections.read(first_created(self._queue.rivals))
        return item_of(answer.kvs[0]) if answer.kvs else None

    def observe(self) -> Iterator[Item]:
        """Yield the present leader, if there is one, then each new leader and each new value."""
        prefix = self._queue.rivals
        shown: Item | None = None
        while True:
            answer = self._connections.read(first_created(prefix))
            if answer.kvs and (leader := item_of(answer.kvs[0])) != shown:
                shown = leader
                yield leader
            watched = Watched(answer.kvs[0].key) if answer.kvs else Watched(prefix, prefix_end(prefix))
            with self._connections.watch(watched, answer.header.revision + 1) as watch:
                try:
                    for event in watch:
                        if event.is_delete or not answer.kvs:
                            break
                        shown = event.item
                        yield shown
                    else:
                        return  # the client is closed
                except Compacted:
                    pass  # the read shows the result

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._end(self._released(), may_raise=error is None)

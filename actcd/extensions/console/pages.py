"""The data of pages that need more than one call of etcd's API: actors, archived and live changes."""

from __future__ import annotations

import re
from base64 import b64encode
from functools import cache
from inspect import cleandoc
from pathlib import Path
from threading import Thread
from typing import TYPE_CHECKING, Final, cast

from actcd.extension import (
    Actors,
    StreamEnded,
    WatchUpdate,
)
from actcd.extensions.console.access import Denied
from actcd.extensions.console.archived_history import ArchivedHistory, read_history
from actcd.extensions.console.pending import PendingRequests, Timeout, Visitor, binary, reply_to, whole
from actcd.extensions.console.refusals import refusal
from actcd.proto import rpc_pb2 as pb
from actcd.proto.paths import PATHS

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from actcd.extension import NodeApi
    from actcd.extensions.console.overview import Overview
    from actcd.extensions.console.pending import Answer, Question
    from actcd.proto.kv_pb2 import Event

TAIL_S: Final = 20.0
"""How long a request for changes waits for one."""

PROGRESS_REQUEST: Final = pb.WatchRequest(progress_request=pb.WatchProgressRequest()).SerializeToString()
PROGRESS_S: Final = 2.0
"""How long a request waits for the response to that.  There is none if the watch is behind, or nothing has changed."""

ARCHIVE_TOKENS: Final = (-1, -2)
"""One for each concurrent read of the archive.  The node's tokens are positive."""

VALUE_BYTES_MAX: Final = 400
"""Bytes of each value in a list of live changes."""

ROOT: Final = Path(__file__).parents[2]
"""Directory of the package actcd."""


@cache
def described(module: str, actor: str) -> str:
    """Return the docstring of the class *actor*, from the source of *module*, because compiled classes have none."""
    source = ROOT.joinpath(*module.split(".")[1:]).with_suffix(".py").read_text("utf-8")
    found = re.search(rf'^class {actor.split(maxsplit=1)[0]}\b.*?"""(.*?)"""', source, re.MULTILINE | re.DOTALL)
    return "" if found is None else cleandoc(found[1])


class Pages:
    """Each method answers the request of its name below /console/api/."""

    def __init__(
        self, node: NodeApi, pending: PendingRequests, overview: Overview, tell: Callable[[ArchivedHistory], None]
    ) -> None:
        """*tell* sends a message to ConsoleActor, from any thread."""
        self._node = node
        self._pending = pending
        self._overview = overview
        self._tell = tell

    async def actors(self, visitor: Visitor, _question: Question) -> Answer:
        """Return the statistics of actors and extensions.  Counts are totals."""
        visitor.check_root()
        found = cast("Actors", await reply_to(self._pending.ask(self._node.actors)))
        actors = [{**each._asdict(), "text": described(each.module, each.name)} for each in found.actors]
        return {"actors": actors, "extensions": found.extensions}

    async def archives(self, _visitor: Visitor, _question: Question) -> Answer:
        """Return the number of archives that this member is configured to write."""
        return {"count": len(await self._overview.archives())}

    async def archived(self, visitor: Visitor, question: Question) -> Answer:
        """Return archived changes of *key* before the revision *before*, if the user can read the key."""
        key, before = binary(question, "key"), whole(question, "before")
        request = pb.RangeRequest(key=key, count_only=True, serializable=True)
        header = (await self._pending.call(PATHS["Range"], request, pb.RangeResponse, visitor.caller)).header
        archives = await self._overview.archives()
        if not archives:
            raise Denied(404, "This member has no archive.")
        token = next((each for each in ARCHIVE_TOKENS if each not in self._pending.waiting), 0)
        if not token:
            raise Denied(429, "The archive is busy. Please try again.")

        def read() -> None:
            result = ArchivedHistory(token, error="an unexpected error")
            try:
                result = read_history(token, archives[0].url, archives[0].timeline, header.cluster_id, key, before)
            finally:
                self._tell(result)

        Thread(target=read, name="Console", daemon=True).start()
        found = cast("ArchivedHistory", await reply_to(token))
        if found.error:
            self._node.logger.warning("the console cannot read the archive", error=found.error)
            raise Denied(503, "The archive cannot be read. The member's log has the reason.")
        return {"changes": found.changes, "more": found.has_more, "earlier": found.has_earlier}

    async def tail(self, visitor: Visitor, question: Question) -> Answer:
        """Return the changes in a range from *revision* on, and the revision for the next request.

        If there are none, wait for one, for about TAIL_S.  That change is left to the next request, because the
        session may have ended during the wait.
        For 0, return the next revision at once, so that the page can repeat a failed request without a gap.
        """
        start_revision = whole(question, "revision")
        key, range_end = binary(question, "key"), binary(question, "range_end")
        token = self._pending.ask(
            lambda: self._node.watch(key, range_end, start_revision=start_revision, caller=visitor.caller)
        )
        self._node.later(TAIL_S, Timeout(token))
        answer = await self._first_changes(token, start_revision)
        self._node.close(token)
        return answer

    async def _first_changes(self, token: int, start_revision: int) -> Answer:
        """Return the answer of `tail` from the watch *token*.  Raises Denied if that has ended."""
        asked_revision, is_late = 0, False
        while True:
            match await reply_to(token):
                case WatchUpdate(response=response) if response.created:
                    asked_revision = response.header.revision
                    if not 0 < start_revision <= asked_revision + 1:  # a restore can set the revision back
                        return _changes(asked_revision + 1, has_gap=start_revision > 0)
                case WatchUpdate(response=response) if response.events:
                    if (first_revision := response.events[0].kv.mod_revision) > asked_revision:
                        return _changes(first_revision)
                    return _changes(response.events[-1].kv.mod_revision + 1, response.events)
                case WatchUpdate(response=response):
                    return _changes(response.header.revision + 1)
                case StreamEnded(status=status, compact_revision=compacted):
                    if compacted:
                        return _changes(compacted, has_gap=True)
                    raise refusal(status)
                case _ if not is_late:  # without its progress, a quiet range would fall behind each compaction
                    is_late = True
                    self._node.send(token, PROGRESS_REQUEST)
                    self._node.later(PROGRESS_S, Timeout(token))
                case _:
                    return _changes(start_revision)


def _changes(next_revision: int, events: Iterable[Event] = (), *, has_gap: bool = False) -> Answer:
    listed = [
        {
            "type": "DELETE" if event.type == event.DELETE else "PUT",
            "key": b64encode(event.kv.key).decode(),
            "value": b64encode(event.kv.value[:VALUE_BYTES_MAX]).decode(),
            "is_cut": len(event.kv.value) > VALUE_BYTES_MAX,
            "revision": str(event.kv.mod_revision),
            "is_new": event.kv.version == 1,
        }
        for event in events
    ]
    return {"events": listed, "revision": str(next_revision), "has_gap": has_gap}

"""Finds lost updates: a client overwrites a key that other clients have changed since it read the key."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING, Any, NamedTuple

from actcd.core.mvcc.view import covers
from actcd.proto.rpc_pb2 import Compare, RangeRequest, TxnRequest, WatchResponse
from actcd.testing.history.answers import KINDS
from actcd.testing.history.calls import compares
from actcd.testing.history.revisions import Failure
from actcd.testing.history.story import done, shown, story, value_of

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.testing.history.account import Account
    from actcd.testing.history.calls import RecordedCall


class Sight(NamedTuple):
    """A read by a client: the state of [key, range_end) at a revision."""

    revision: int
    moment_s: float
    key: bytes
    range_end: bytes = b""


class Sights:
    """The latest reads of one client."""

    def __init__(self) -> None:
        self._keys: dict[bytes, Sight] = {}
        self._ranges: dict[tuple[bytes, bytes], Sight] = {}

    def add(self, sight: Sight) -> None:
        """Add a read, unless a later one is known."""
        if sight.range_end:
            place = sight.key, sight.range_end
            self._ranges[place] = max(sight, self._ranges.get(place, sight))
        else:
            self._keys[sight.key] = max(sight, self._keys.get(sight.key, sight))

    def newest(self, key: bytes) -> Sight | None:
        """Return the client's latest read of *key*; None if it has not read the key."""
        found = [sight for place, sight in self._ranges.items() if covers(*place, key)]
        if key in self._keys:
            found.append(self._keys[key])
        return max(found, default=None)


def check_lost_updates(account: Account, prefix: bytes) -> None:
    """Check that no client overwrites unseen changes of a key below *prefix* that it has read.  Raises Failure."""
    made = {id(call): revision for revision, call in account.authors.items() if call.method in KINDS}
    sights: defaultdict[str, Sights] = defaultdict(Sights)
    # A response at the moment at which the next call begins counts as known to the client.
    moments = [(call.ended_s, 0, number) for number, call in enumerate(account.calls) if call.answer is not None]
    moments += [(call.began_s, 1, number) for number, call in enumerate(account.calls) if id(call) in made]
    for _, begins, number in sorted(moments):
        call = account.calls[number]
        seen, revision = sights[call.client], made.get(id(call), 0)
        if begins:
            _check_write(account, call, revision, prefix, seen)
            continue
        # A client's own write counts as a read only if it has read the key before.  Otherwise it does not depend on the
        # old value.
        own = [
            Sight(revision, call.ended_s, change.key)
            for change in account.truth.changes(revision)
            if seen.newest(change.key)
        ]
        for sight in (*_shown_by(call), *own):
            seen.add(sight)


def _check_write(account: Account, call: RecordedCall, revision: int, prefix: bytes, seen: Sights) -> None:
    for change in account.truth.changes(revision):
        key, sight = change.key, seen.newest(change.key)
        if sight is None or not key.startswith(prefix) or any(_pins(each, key) for each in compares(call.request)):
            continue
        for version in account.truth.between(key, sight.revision, revision):
            other = account.authors.get(version.revision)
            if other is None or other.client == call.client:
                continue
            [lost] = [each for each in account.truth.changes(version.revision) if each.key == key]
            before = value_of(account.truth.get(key, sight.revision))
            raise Failure(
                story(
                    f"an update of {shown(key)} was lost: {call.client} overwrote what {other.client} had written",
                    (sight.moment_s, f"{call.client} read {before} (revision {sight.revision})"),
                    (account.moments[version.revision], f"{other.client} {done(version.revision, lost)}"),
                    (account.moments[revision], f"{call.client} {done(revision, change)}, without comparing"),
                )
            )


def _pins(compare: Compare, key: bytes) -> bool:
    """Whether a transaction with this comparison fails if another client has changed *key*."""
    target = compare.target
    is_new = target == Compare.CREATE and not compare.create_revision
    knows = is_new or target in {Compare.MOD, Compare.VERSION, Compare.VALUE}
    return knows and compare.result == Compare.EQUAL and covers(compare.key, compare.range_end, key)


def _shown_by(call: RecordedCall) -> Iterator[Sight]:
    """Yield the reads in a response."""
    if isinstance(call.answer, WatchResponse):
        for event in call.answer.events:
            yield Sight(event.kv.mod_revision, call.ended_s, event.kv.key)
    elif isinstance(call.request, RangeRequest | TxnRequest):
        yield from _read_by(call.request, call.answer, call.answer.header.revision, call.ended_s)


def _read_by(request: Any, answer: Any, revision: int, moment_s: float) -> Iterator[Sight]:
    """Yield the reads of a range or transaction, as of *revision*."""
    if isinstance(request, TxnRequest):
        branch = request.success if answer.succeeded else request.failure
        for asked, answered in zip(branch, answer.responses, strict=True):
            inner = getattr(asked, asked.WhichOneof("request"))
            yield from _read_by(inner, getattr(answered, answered.WhichOneof("response")), revision, moment_s)
    elif isinstance(request, RangeRequest) and not (request.keys_only or request.count_only):
        revision = request.revision or revision
        if len(answer.kvs) == answer.count:
            yield Sight(revision, moment_s, request.key, request.range_end)
        for kv in answer.kvs:
            yield Sight(revision, moment_s, kv.key)

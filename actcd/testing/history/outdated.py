"""Finds stale reads: responses older than the state at the time of the request."""

from __future__ import annotations

from bisect import bisect_right
from typing import TYPE_CHECKING

from actcd.core.apply.validation import is_read_only, is_serializable
from actcd.proto.rpc_pb2 import RangeRequest, TxnRequest
from actcd.testing.history.answers import KINDS, operation
from actcd.testing.history.real_time import Asked, check_real_time, judge_answers
from actcd.testing.history.revisions import Failure
from actcd.testing.history.story import done, shown, story, value_of

if TYPE_CHECKING:
    from google.protobuf.message import Message

    from actcd.testing.history.account import Account
    from actcd.testing.history.calls import RecordedCall


def check_linearizable(account: Account) -> None:
    """Check that each response matches the state at some moment between request and response.  Raises Failure.

    Reads at an explicit revision are exempt, because they ask for the past.
    """
    truth = account.truth
    calls = [call for call in account.calls if call.method in KINDS]
    history = []
    for call in calls:
        asked = operation(truth, call.method, call.request, call.method, linearizable=not _may_be_old(call.request))
        answer = None if call.answer is None else call.answer.SerializeToString()
        history.append(Asked(call.client, call.node, asked, call.began_s, call.ended_s, answer))
    revisions = judge_answers(history)
    floors = check_real_time(history, revisions)
    applied_s = sorted(account.moments.values())
    for number, revision in revisions.items():
        call, floor = calls[number], floors[number]
        if truth.first <= revision < floor and isinstance(call.request, RangeRequest) and not call.request.revision:
            _check_read(account, call, revision, floor, truth.first + bisect_right(applied_s, call.ended_s))


def _may_be_old(request: Message) -> bool:
    if isinstance(request, TxnRequest):
        return is_read_only(request) and is_serializable(request)
    return isinstance(request, RangeRequest) and bool(request.serializable)


def _check_read(account: Account, call: RecordedCall, revision: int, floor: int, newest: int) -> None:
    """Check a read of *revision*, although *floor* to *newest* were the latest revisions during the call.

    It is correct if the keys had the same values at one of these revisions.
    """
    truth, key, range_end = account.truth, call.request.key, call.request.range_end
    returned = truth.range(key, range_end, revision)
    changes = truth.events(key, range_end, revision, newest)
    moments = [floor, *(changed for changed, _ in changes if changed > floor)]
    if any(truth.range(key, range_end, moment) == returned for moment in moments):
        return
    changed, change = next(each for each in reversed(changes) if each[0] <= floor)
    author = account.authors.get(changed)
    before = value_of(truth.get(change.key, revision))
    how = f"{call.client} read {before} from {call.node}, with a serializable read"
    raise Failure(
        story(
            f"{call.client} read an old value of {shown(change.key)}",
            (account.moments[changed], f"{'somebody' if author is None else author.client} {done(changed, change)}"),
            (call.began_s, f"{how} (revision {revision})"),
        )
    )

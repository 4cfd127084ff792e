"""Conclusions from the hashes of several members."""

from __future__ import annotations

import json

import pytest

from actcd.core.alarms.corruption import (
    WHOLE_CLUSTER,
    Answer,
    PeerHash,
    PeerHashError,
    compaction_verdict,
    compare,
    periodic_verdict,
)
from actcd.core.mvcc.upkeep.hashing import HashKv
from actcd.core.types import MemberId
from actcd.services.http.peer_requests import decode_hash_response, decode_revision, encode_hash_request

A, B, C, D, E = map(MemberId, range(1, 6))
OWN = HashKv(hash=100, revision=10, compact_revision=4)
SILENT = PeerHashError("it does not answer", for_good=False)


def told(made: int = 100, compacted: int = 4, current: int = 10) -> PeerHash:
    return PeerHash(HashKv(made, 10, compacted), current)


def test_equal_hashes_pass_and_others_are_named() -> None:
    assert compare(OWN, {B: told(), C: told()}).passed
    found = compare(OWN, {B: told(), C: told(7)})
    assert [member for member, _ in found.alarms] == [C]


def test_a_member_that_was_not_compared_has_not_passed() -> None:
    """Corruption went unnoticed when a missing response counted as agreement (etcd's post mortem of 3.5)."""
    found = compare(OWN, {B: SILENT, C: told(7, compacted=5)})
    assert not found.alarms
    assert not found.passed
    assert {member: answer.for_good for member, answer in found.left.items()} == {B: False, C: True}


@pytest.mark.parametrize(
    ("answers", "after", "current", "wrong"),
    [
        ({B: told(), C: told()}, OWN, 10, []),
        ({B: told(7)}, OWN, 10, [B]),
        ({B: told(7), C: told(8)}, OWN, 10, [B]),
        ({B: told(current=12)}, OWN, 11, [B]),
        ({B: told(current=11)}, HashKv(3, 11, 4), 11, []),
        ({B: told(7, compacted=6)}, HashKv(3, 11, 5), 11, [B]),
        ({B: told(7, compacted=5)}, HashKv(3, 11, 5), 11, []),
        ({B: told()}, OWN._replace(hash=101), 10, [A]),
        ({B: SILENT, C: told(7)}, OWN, 10, [C]),
        ({B: told(), C: told(current=11)}, OWN, 10, [C]),
        ({B: told()}, HashKv(3, 10, 5), 10, []),
    ],
    ids=[
        "equal",
        "unlike",
        "one alarm at most",
        "ahead",
        "moved on",
        "compacted ahead",
        "compacted",
        "itself changed",
        "after a silent one",
        "the second is one ahead",
        "itself compacted",
    ],
)
def test_a_leaders_verdict(answers: dict[MemberId, Answer], after: HashKv, current: int, wrong: list[MemberId]) -> None:
    """Etcd's rules: no member is ahead of a confirmed leader, and equal histories have equal hashes."""
    assert [member for member, _ in periodic_verdict(A, OWN, answers, after, current).alarms] == wrong


@pytest.mark.parametrize(
    ("answers", "wrong"),
    [
        ({B: told(), C: told(7)}, [C]),
        ({B: told(7), C: told(7)}, [A]),
        ({B: told(7), C: told(8)}, [WHOLE_CLUSTER]),
        ({B: told(7)}, [WHOLE_CLUSTER]),
        ({B: told(7), C: SILENT}, [WHOLE_CLUSTER]),
        ({B: told(), C: told(7), D: SILENT}, [WHOLE_CLUSTER]),
        ({B: told(), C: told(7, compacted=9)}, []),
        ({B: told(7), C: told(7, compacted=9)}, [WHOLE_CLUSTER]),
        ({B: told(), C: told(), D: told(7), E: told(8)}, [D, E]),
        ({B: told(7), C: told(7), D: told(7), E: told()}, [A, E]),
    ],
    ids=[
        "one",
        "the leader",
        "all three",
        "of two",
        "of two that answer",
        "two of four",
        "not comparable",
        "no quorum by another compaction",
        "two with two hashes",
        "two with one hash",
    ],
)
def test_after_a_compaction_a_quorum_identifies_the_corrupt_member(
    answers: dict[MemberId, Answer], wrong: list[MemberId]
) -> None:
    """The corrupt member may be the leader. Without a quorum the alarm names no member."""
    assert [member for member, _ in compaction_verdict(A, OWN, answers).alarms] == wrong


@pytest.mark.parametrize(("copies", "wrong"), [([A], WHOLE_CLUSTER), ([B], WHOLE_CLUSTER), ([C], C)])
def test_a_copy_does_not_count_for_the_quorum_but_can_be_found_corrupt(copies, wrong):
    assert [member for member, _ in compaction_verdict(A, OWN, {B: told(), C: told(7)}, copies).alarms] == [wrong]


def test_responses_of_etcd_and_of_actcd_are_decoded() -> None:
    """Etcd 3.5 does not return the revision of its hash, and omits fields that are 0."""
    old = b'{"header":{"revision":12},"hash":100,"compact_revision":4}'
    assert decode_hash_response(200, old, 10) == PeerHash(OWN, 12)
    assert decode_hash_response(200, old[:-1] + b',"hash_revision":10}', 10) == PeerHash(OWN, 12)
    assert decode_hash_response(200, b'{"header":{"revision":12}}', 10) == PeerHash(HashKv(0, 10, 0), 12)
    assert json.loads(encode_hash_request(10)) == {"revision": 10}


@pytest.mark.parametrize(
    ("status", "body", "for_good"),
    [
        (400, b"mvcc: required revision has been compacted\n", True),
        (400, b"mvcc: required revision is a future revision\n", False),
        (412, b"cluster ID mismatch\n", False),
        (404, b"404 page not found\n", False),
        (200, b"[]", False),
        (200, b"{", False),
        (200, b'{"hash":"1"}', False),
        (200, b'{"hash":true}', False),
        (200, b'{"header":3,"hash":1}', False),
        (200, b"[" * 100_000, False),
        (200, b'{"hash":1,"hash_revision":11}', True),
    ],
)
def test_other_responses_are_errors(status: int, body: bytes, for_good: bool) -> None:
    """An invalid response is neither a pass nor an alarm, and does not stop the member."""
    answer = decode_hash_response(status, body, 10)
    assert isinstance(answer, PeerHashError)
    assert answer.for_good is for_good


@pytest.mark.parametrize("body", [b"\xff", b"[]", b"{}", b'{"header":{"revision":"7"}}', b'{"header":{"revision":-1}}'])
def test_a_response_without_a_valid_revision_has_none(body):
    assert decode_revision(body) == 0

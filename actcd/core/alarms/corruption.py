"""Compare the members' hashes, for the three corruption checks that etcd makes.

Two hashes are comparable only if they were computed at the same revision and compact revision. A member with another
compact revision or without a response was not compared, and does not count as passed: the verdict lists it. Behaviour:
"Corruption checks" in the Maintenance section of the etcd v3 API.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.core.types import MemberId

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping, Sequence

    from actcd.core.mvcc.upkeep.hashing import HashKv

WHOLE_CLUSTER = MemberId(0)
"""Member id of an alarm that concerns the whole cluster."""


class PeerHash(NamedTuple):
    """A member's response to a request for its hash at a revision."""

    made: HashKv
    current: int
    """The latest revision of its store."""
    is_copy: bool = False
    """Whether its store has the COPY_MARK (copy_mark.py)."""


class PeerHashError(NamedTuple):
    """The reason why a member's hash is not available."""

    reason: str
    for_good: bool
    """Whether repeating the request cannot succeed, because the revision is compacted there."""


Answer = PeerHash | PeerHashError


class Verdict(NamedTuple):
    """The result of a check."""

    alarms: Sequence[tuple[MemberId, str]] = ()
    """The corrupt members, and the reason for each."""
    left: Mapping[MemberId, PeerHashError] = {}
    """The members that could not be compared, and the reason for each."""

    @property
    def passed(self) -> bool:
        """Whether all members were compared and are equal."""
        return not self.alarms and not self.left

    def blaming_only(self, may_blame: Callable[[MemberId], bool]) -> Verdict:
        """Return this verdict with the whole cluster in place of each member that *may_blame* rejects."""
        alarms = [
            (member, reason)
            if member == WHOLE_CLUSTER or may_blame(member)
            else (WHOLE_CLUSTER, f"{member:x}: {reason}")
            for member, reason in self.alarms
        ]
        return Verdict(alarms, self.left)


def compare(own: HashKv, answers: Mapping[MemberId, Answer]) -> Verdict:
    """Return the members that differ from *own*, and those that could not be compared."""
    alarms: list[tuple[MemberId, str]] = []
    left: dict[MemberId, PeerHashError] = {}
    for member, answer in sorted(answers.items()):
        if isinstance(answer, PeerHashError):
            left[member] = answer
        elif answer.made.compact_revision != own.compact_revision:
            left[member] = PeerHashError(_other_compaction(own, answer.made), for_good=True)
        elif answer.made.hash != own.hash:
            alarms.append((member, _describe_difference(own, answer.made)))
    return Verdict(alarms, left)


def periodic_verdict(
    local: MemberId, before: HashKv, answers: Mapping[MemberId, Answer], after: HashKv, current: int
) -> Verdict:
    """Evaluate the periodic check of the leader, *local*. It results in at most one alarm.

    *before* is its hash before the requests to the other members, *after* its hash after a linearizable read, and
    *current* the revision of its store after the read.
    """
    alarms: list[tuple[MemberId, str]] = []
    if after.hash != before.hash and after[1:] == before[1:]:
        alarms.append((local, f"its own hash at revision {before.revision} was {before.hash}, then {after.hash}"))
    # The leader may have compacted since *before*. Members with the same compact revision as *before* are comparable
    # nevertheless.
    found = compare(before, answers)
    for member, answer in sorted(answers.items()):
        if isinstance(answer, PeerHashError):
            continue
        if answer.current > current:
            alarms.append((member, f"it is at revision {answer.current}, ahead of the leader's {current}"))
        if answer.made.compact_revision > after.compact_revision:
            reason = (
                f"it is compacted at {answer.made.compact_revision}, ahead of the leader's {after.compact_revision}"
            )
            alarms.append((member, reason))
        alarms += [alarm for alarm in found.alarms if alarm[0] == member]
    return Verdict(alarms[:1], found.left)


def compaction_verdict(
    local: MemberId, own: HashKv, answers: Mapping[MemberId, Answer], copies: Collection[MemberId] = ()
) -> Verdict:
    """Evaluate the hashes of one compaction: those that differ from the quorum's are corrupt.

    If no hash is shared by a quorum, the alarm concerns the whole cluster. *copies* do not count for a quorum.
    """
    found = compare(own, answers)
    if not found.alarms:
        return found
    by_hash: dict[int, list[MemberId]] = {own.hash: [local]}
    for member, answer in sorted(answers.items()):
        if isinstance(answer, PeerHash) and member not in found.left:
            by_hash.setdefault(answer.made.hash, []).append(member)
    quorum = (len(answers) + 1) // 2 + 1
    shared = next((made for made, members in by_hash.items() if len({*members} - {*copies}) >= quorum), None)
    if shared is None:
        groups = ", ".join(f"{made} by {_hex(members)}" for made, members in by_hash.items())
        return Verdict(
            [(WHOLE_CLUSTER, f"after the compaction at {own.revision} no quorum agrees: {groups}")], found.left
        )
    return Verdict(
        [
            (member, f"after the compaction at {own.revision} its hash is {made}, a quorum's {shared}")
            for made, members in by_hash.items()
            for member in members
            if made != shared
        ],
        found.left,
    )


def _describe_difference(own: HashKv, other: HashKv) -> str:
    return (
        f"its hash at revision {own.revision}, compacted at {own.compact_revision}, is {other.hash} and not {own.hash}"
    )


def _other_compaction(own: HashKv, other: HashKv) -> str:
    return f"it is compacted at {other.compact_revision}, this member at {own.compact_revision}"


def _hex(members: Sequence[MemberId]) -> str:
    return " and ".join(f"{member:x}" for member in members)

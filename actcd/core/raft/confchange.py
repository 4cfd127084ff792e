"""Configuration changes, as pure functions over ConfState.

A simple change adds or removes at most one voter. Any other change enters a joint configuration, in which both
majorities must agree, and a second change leaves it. All members compute the same result from the same entries, so a
change is rejected by all or by none. Raft thesis sections 4.1 to 4.3. As in etcd, a change takes effect when its entry
is applied, not when it is appended.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from actcd.core.raft.messages import (
    ConfChange,
    ConfChangeSingle,
    ConfChangeTransition,
    ConfChangeType,
    ConfChangeV2,
    ConfState,
)
from actcd.core.wire.varint import read_varint

if TYPE_CHECKING:
    from actcd.core.types import MemberId


class InvalidConfChangeError(Exception):
    """The change is not valid in the current configuration. The text gives the reason."""


def apply_change(conf_state: ConfState, change: ConfChange | ConfChangeV2) -> ConfState:
    """Return the configuration after *change*, or raise InvalidConfChangeError."""
    if isinstance(change, ConfChange):
        return _apply_simple(conf_state, (ConfChangeSingle(change.type, change.node_id),))
    if not change.changes and change.transition is ConfChangeTransition.AUTO:
        return _leave_joint(conf_state)
    if len(change.changes) > 1 or change.transition is not ConfChangeTransition.AUTO:
        return _enter_joint(conf_state, change)
    return _apply_simple(conf_state, change.changes)


def simplified(change: ConfChange | ConfChangeV2) -> ConfChange | ConfChangeV2:
    """Return a single change without a joint configuration in its older form, ConfChange; others unchanged."""
    if isinstance(change, ConfChangeV2) and len(change.changes) == 1 and change.transition is ConfChangeTransition.AUTO:
        single = change.changes[0]
        return ConfChange(single.type, single.node_id, context=change.context)
    return change


def validated(conf_state: ConfState) -> ConfState:
    """Return a ConfState from another member or the disk with sorted ids, or raise InvalidConfChangeError.

    An empty ConfState is valid: a member that joins learns the others from the log.
    """
    if conf_state == ConfState():
        return conf_state
    draft = _Draft.of(conf_state)
    if conf_state.learners_next and not conf_state.voters_outgoing:
        raise InvalidConfChangeError("there are next learners without a joint configuration")
    if draft.learners & (draft.voters | draft.outgoing):
        raise InvalidConfChangeError("a member is both voter and learner")
    if not draft.learners_next <= draft.outgoing - draft.voters:
        raise InvalidConfChangeError("a next learner is not an outgoing voter")
    return draft.frozen()


def members(conf_state: ConfState) -> tuple[MemberId, ...]:
    """Return all voters and learners, in ascending order."""
    return tuple(sorted({*conf_state.voters, *conf_state.voters_outgoing, *conf_state.learners}))


def votes(conf_state: ConfState, member: MemberId) -> bool:
    """Whether *member* is a voter, in either half of a joint configuration."""
    return member in conf_state.voters or member in conf_state.voters_outgoing


def holds_changes(data: bytes) -> bool:
    """Whether an encoded raftpb.ConfChangeV2 contains changes (field 2). Without any, it leaves a joint configuration.

    The core does not decode entries, but a leader has to distinguish these two cases when it proposes one. Malformed
    bytes count as changes; applying the entry rejects them.
    """
    position = 0
    try:
        while position < len(data):
            tag, position = read_varint(data, position)
            if tag >> 3 == 2 or tag & 7 not in {0, 2}:
                return True
            value, position = read_varint(data, position)
            if tag & 7 == 2:
                position += value
    except IndexError:
        return True
    return position > len(data)


@dataclass(slots=True)
class _Draft:
    voters: set[MemberId]
    learners: set[MemberId]
    outgoing: set[MemberId]
    learners_next: set[MemberId]
    auto_leave: bool

    @classmethod
    def of(cls, conf_state: ConfState) -> _Draft:
        return cls(
            set(conf_state.voters),
            set(conf_state.learners),
            set(conf_state.voters_outgoing),
            set(conf_state.learners_next),
            conf_state.auto_leave,
        )

    def frozen(self) -> ConfState:
        if not self.voters:
            raise InvalidConfChangeError("the change would remove all voters")
        return ConfState(
            tuple(sorted(self.voters)),
            tuple(sorted(self.learners)),
            tuple(sorted(self.outgoing)),
            tuple(sorted(self.learners_next)),
            self.auto_leave,
        )

    def make(self, change: ConfChangeSingle) -> None:
        member = change.node_id
        if member == 0 or change.type is ConfChangeType.UPDATE_NODE:
            return  # etcd replaces the node id of a rejected change by 0
        if change.type is ConfChangeType.ADD_LEARNER_NODE and member in self.learners | self.learners_next:
            return
        self.voters.discard(member)
        self.learners.discard(member)
        self.learners_next.discard(member)
        if change.type is ConfChangeType.ADD_NODE:
            self.voters.add(member)
        elif change.type is ConfChangeType.ADD_LEARNER_NODE:
            # A voter of the outgoing configuration becomes a learner when the joint configuration ends: no member may
            # be both.
            (self.learners_next if member in self.outgoing else self.learners).add(member)


def _apply_simple(conf_state: ConfState, changes: tuple[ConfChangeSingle, ...]) -> ConfState:
    if conf_state.voters_outgoing:
        raise InvalidConfChangeError("a simple change cannot act on a joint configuration")
    draft = _Draft.of(conf_state)
    for change in changes:
        draft.make(change)
    return draft.frozen()


def _enter_joint(conf_state: ConfState, change: ConfChangeV2) -> ConfState:
    if conf_state.voters_outgoing:
        raise InvalidConfChangeError("the configuration is joint already")
    if not conf_state.voters:
        raise InvalidConfChangeError("a configuration without voters cannot become joint")
    draft = _Draft.of(conf_state)
    draft.outgoing = set(conf_state.voters)
    for single in change.changes:
        draft.make(single)
    draft.auto_leave = change.transition is not ConfChangeTransition.JOINT_EXPLICIT
    return draft.frozen()


def _leave_joint(conf_state: ConfState) -> ConfState:
    if not conf_state.voters_outgoing:
        raise InvalidConfChangeError("the configuration is not joint")
    draft = _Draft.of(conf_state)
    draft.learners |= draft.learners_next
    draft.learners_next, draft.outgoing, draft.auto_leave = set(), set(), False
    return draft.frozen()

"""The context of a ConfChange: JSON with the member that it is about.

Raft does not distinguish between adding a voter and promoting a learner; the context does. A removal has no context.
Format: ConfChange.context of etcd, the JSON of a member, with ``isPromote`` in a promotion.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.core.membership.member import Member, go_json, json_object, member_from_fields
from actcd.core.raft.messages import ConfChange, ConfChangeType

if TYPE_CHECKING:
    from actcd.core.types import MemberId


class ConfigChangeContext(NamedTuple):
    """The member that a ConfChange is about, and whether a learner is promoted."""

    member: Member
    is_promote: bool


def add_member_change(member: Member) -> ConfChange:
    """Return the change that adds a voter or a learner."""
    kind = ConfChangeType.ADD_LEARNER_NODE if member.is_learner else ConfChangeType.ADD_NODE
    return ConfChange(kind, member.id, context=member.to_json())


def remove_member_change(member_id: MemberId) -> ConfChange:
    """Return the change that removes a member permanently."""
    return ConfChange(ConfChangeType.REMOVE_NODE, member_id)


def update_member_change(member_id: MemberId, peer_urls: tuple[str, ...]) -> ConfChange:
    """Return the change that replaces a member's peer URLs."""
    return ConfChange(ConfChangeType.UPDATE_NODE, member_id, context=Member(member_id, peer_urls).to_json())


def promote_member_change(member_id: MemberId) -> ConfChange:
    """Return the change that promotes a learner to a voter."""
    context = go_json({**Member(member_id, ()).fields(), "isPromote": True})
    return ConfChange(ConfChangeType.ADD_NODE, member_id, context=context)


def context_of(change: ConfChange) -> ConfigChangeContext:
    """Decode the context of a change that has one. Raises MalformedMember."""
    fields = json_object(change.context)
    return ConfigChangeContext(member_from_fields(fields), fields.get("isPromote") is True)

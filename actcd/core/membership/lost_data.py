"""The reasons why a member must stop because it, or its peers, have lost data. Pure.

Ids are computed from the configuration, so a member whose disk was emptied founds its cluster again with the same ids.
The evidence of an earlier life is a member's publication: the entry with its client URLs, which it proposes at each
start. actors/raft/history_check.py collects this evidence.
"""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from actcd.core.membership.member import MalformedMember, member_from_fields

if TYPE_CHECKING:
    from actcd.core.types import MemberId


class DataLost(Exception):
    """A member has lost data, and running on could lose acknowledged writes. The text is for the operator."""


class OwnDataLost(DataLost):
    """This member has lost data, not one of its peers."""


class Diverged(DataLost):
    """The leader lacks entries that this member has committed."""


DIVERGED = "it has committed entries that the other members have lost, and may have the only copy of those writes"
DIVERGED_ADVICE = (
    "Keep its data directory: `actcd snapshot save FILE --data-dir DIR` saves its data. The others may have accepted "
    "writes since. To keep their data, remove this member, and add it as a new one. To keep its data, restore that "
    "snapshot for all members"
)


def diverged(local: MemberId, leader: MemberId, commit: int) -> DataLost:
    return Diverged(
        f"the log of the leader {leader:x} contradicts that of member {local:x} at or before entry {commit}: "
        f"{DIVERGED}. {DIVERGED_ADVICE}"
    )


def emptied(local: MemberId, peer: MemberId) -> DataLost:
    return OwnDataLost(
        f"member {local:x} has already been bootstrapped, but its data is not here: member {peer:x} knows it from an "
        f"earlier start, and its log has only the initial entries. {_replacing(local)}. If the whole cluster is being "
        "restored from a snapshot, stop all members with the earlier data instead, and start this one again"
    )


def not_restored(local: MemberId, peer: MemberId) -> DataLost:
    return OwnDataLost(
        f"member {local:x} has started without data, but member {peer:x} was restored from a backup. Stop this member, "
        "and empty its data directory. Then restore the same backup for it, or start it with --initial-cluster-state "
        "existing to get the data of the others"
    )


def founded_again(local: MemberId, leader: MemberId) -> DataLost:
    return OwnDataLost(
        f"member {local:x} has already been bootstrapped, but its data is not here: it is the only voter of its "
        f"cluster, but member {leader:x}, which it has never added, leads a cluster with the same id. It was emptied "
        "or restored after that cluster had grown, and writes that it has accepted since are only here. "
        f"{_replacing(local)}. To keep this member's data instead, stop the others"
    )


def rolled_back(local: MemberId, commit: int, last: int) -> DataLost:
    return OwnDataLost(
        f"member {local:x} has lost entries that it had acknowledged: the leader has committed them up to {commit}, "
        f"but its log ends at {last}. Its data directory was put back to an earlier state, or its disk has lost synced "
        f"writes. {_replacing(local)}"
    )


def outlived(local: MemberId, peer: MemberId) -> DataLost:
    return DataLost(
        f"the other members are younger than member {local:x}: the cluster of member {peer:x} has the same id, but has "
        "never seen this member start. They were emptied or restored from a snapshot, and have bootstrapped it again. "
        f"{RECOVERING}. To keep their data instead, remove this member from their cluster, and add it as a new one"
    )


RECOVERING = (
    "This data directory may be the only copy of the earlier data: do not empty it. To recover from it, stop the other "
    "members, start this one once with --force-new-cluster, and add the others with `actcd member add` and empty data "
    "directories"
)


def _replacing(local: MemberId) -> str:
    return (
        f"Replace it: run `actcd member remove {local:x}` and `actcd member add`, and start it with an empty data "
        "directory and --initial-cluster-state existing. If the others have no majority, start the one with the newest "
        "data once with --force-new-cluster first"
    )


def publications_in(page: bytes) -> dict[MemberId, bool] | None:
    """Return for each member on a peer's page /members whether it has published itself; None for another page."""
    try:
        members = [member_from_fields(fields) for fields in json.loads(page) or ()]
    except ValueError, TypeError, AttributeError, MalformedMember, RecursionError:
        return None
    return {member.id: bool(member.client_urls) for member in members}

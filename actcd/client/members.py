"""Members, alarms and permissions as programs see them.  Pure."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from actcd.client.errors import EtcdError
    from actcd.proto.rpc_pb2 import Member as WireMember
    from actcd.proto.rpc_pb2 import StatusResponse


class MemberStatus(NamedTuple):
    """The state of one member.  It is true if the member serves: it has answered, knows a leader and has no alarm."""

    endpoint: str
    error: EtcdError | None = None
    """Why there was no answer."""
    version: str = ""
    revision: int = 0
    is_leader: bool = False
    has_leader: bool = False
    is_learner: bool = False
    data_bytes: int = 0
    """The size that counts against the quota: actcd's data and history, or etcd's file."""
    alarms: tuple[str, ...] = ()
    member_id: int = 0
    leader_id: int = 0

    def __bool__(self) -> bool:
        return self.error is None and self.has_leader and not self.alarms


class Member(NamedTuple):
    """A member of the cluster.  One that was added but has not started has no name and no client URLs."""

    id: int
    name: str
    peer_urls: tuple[str, ...]
    client_urls: tuple[str, ...]
    is_learner: bool


class Alarm(NamedTuple):
    """An active alarm."""

    member_id: int
    kind: str
    """NOSPACE or CORRUPT."""


class Permission(NamedTuple):
    """The access of a role to a key, or to the keys from *key* to before *end*."""

    access: str
    """read, write or readwrite."""
    key: str
    end: str


class Snapshot(NamedTuple):
    """A saved snapshot."""

    size_bytes: int
    version: str
    """The storage version; empty before etcd 3.6."""


def member_of(member: WireMember) -> Member:
    """Convert the message of a member."""
    return Member(member.ID, member.name, tuple(member.peerURLs), tuple(member.clientURLs), member.isLearner)


def status_of(endpoint: str, answer: StatusResponse) -> MemberStatus:
    """Return the status of the member at *endpoint*."""
    return MemberStatus(
        endpoint,
        None,
        answer.version,
        answer.header.revision,
        answer.leader == answer.header.member_id,
        answer.leader != 0,
        answer.isLearner,
        answer.dbSize,
        tuple(answer.errors),
        answer.header.member_id,
        answer.leader,
    )

"""Messages that several actors receive."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from actcd.actors.runtime.address import Delivery
from actcd.core.membership.downgrade import Downgrade

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from actcd.actors.runtime.actor_stats import ActorStats
    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.config.schema import Config
    from actcd.core.membership.member import Member
    from actcd.core.types import MemberId, Term


NO_DOWNGRADE = Downgrade()


class Idle(NamedTuple):
    """To the ticker: an actor needs no tick before *until_s*, unless it handles another message."""

    until_s: float
    load: ActorStats
    """Counts the actor's messages."""


class Tick(NamedTuple):
    """One raft tick has passed.

    Sent to actors registered with the ticker that are not idle, but never before the previous one was handled.
    """

    now_s: float
    """Monotonic seconds."""
    taken: Address[Idle | None] | None = None
    """Gets None just before this tick is handled, which allows the next one, and perhaps `Idle` afterwards."""


class ConfigUpdate(NamedTuple):
    """From ReloadActor, after a change. Settings that cannot be reloaded have their values from the start."""

    config: Config
    extensions: Sequence[Any] = ()
    """The extensions that were loaded for *config*. Only the daemon reads them."""
    refusal: str = ""
    """Why a start with the present files would fail; empty if it would not."""
    is_checking: bool = False
    """Whether files have changed since the check that gave *refusal*."""


class Barrier(NamedTuple):
    """Send *after*, which shows that the receiver has handled all earlier messages.

    NodeActor handles this message for all actors.
    """

    after: AnyDelivery


def send_through(actors: Sequence[Address[Barrier]], delivery: AnyDelivery) -> None:
    """Send *delivery* when *actors*, one after the other, have handled the messages in their mailboxes."""
    for actor in reversed(actors):
        delivery = Delivery(actor, Barrier(delivery))
    delivery.send()


class Question[S, A](Protocol):
    """A value from state_questions.py or raft_questions.py. mypy takes the type of its reply from `answer`."""

    def answer(self, state: S, /) -> A:
        """Return the answer. Only the owner of *state* calls this method."""


class Reply(NamedTuple):
    """The reply to the request *token*. Its type depends on the request."""

    token: int
    outcome: object
    """An EtcdError if the request failed."""


class SoftState(NamedTuple):
    """From RaftActor: the leader known to this member."""

    term: Term
    leader: MemberId
    """0 if there is none."""
    is_leader: bool


class MembershipUpdate(NamedTuple):
    """From ApplyActor: the members of the cluster, as of the applied index."""

    members: tuple[Member, ...]
    removed: tuple[MemberId, ...]
    version: str
    """Empty until the members have agreed on one."""
    downgrade: Downgrade = NO_DOWNGRADE
    storage_version: str = ""
    """The layout version of this member's store."""


class PeerActivityUpdate(NamedTuple):
    """From PeerTransportActor: the connected members."""

    since_s: Mapping[MemberId, float]
    """For each member, the start of the current connection in monotonic seconds."""

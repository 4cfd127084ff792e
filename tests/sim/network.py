"""The network between members, which delays, drops, duplicates and reorders messages, or cuts links.

It replaces PeerTransportActor: it accepts the same Send, and sends RaftActor the same Step.  Forwarded proposals are
never duplicated, because raft cannot detect copies, and real streams do not create any.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any

from actcd.actors.messages.common import MembershipUpdate, PeerActivityUpdate, Reply
from actcd.actors.messages.peer_transport import ObserveActivity, PeerRequest, Send, SetPromotionHandler
from actcd.actors.messages.raft import PeerGone, SetTransport, Step, Unreachable
from actcd.actors.messages.seat import AskSeat, FollowSeats
from actcd.core.raft.messages import MessageType
from actcd.services.http.peer_requests import CONFIRMED_MEMBERS_PATH
from tests.sim.describe import describe_raft
from tests.sim.pages import SimPages
from tests.sim.snapshot_transfers import SnapshotTransfers
from tests.sim.wires import Wires

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from random import Random

    from actcd.actors.messages.peer_transport import PeerResponse
    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.runtime.address import Address
    from actcd.core.clock import Clock
    from actcd.core.raft.messages import Message
    from actcd.core.types import MemberId
    from tests.sim.host import SimDispatcher
    from tests.sim.schedule import Schedule
    from tests.sim.settings import Settings

DIALS_AGAIN_S = 1.0
PAGES_TICK_S = 0.1
UNREACHABLE_REPORTED = 0.5
"""Probability that the sender is notified of a lost message."""


class Link:
    """One direction between two members."""

    def __init__(self) -> None:
        self.cut = self.refuses_dials = False
        self.is_unpowered = False
        """Whether the receiver's machine is off, so that not even a reset returns."""
        self.last_s = self.extra_s = 0.0
        self.appends_from_s = 0.0
        """Until then, the stream of appends delivers nothing, while other messages arrive."""


class Network:
    """All links between the members."""

    def __init__(self, schedule: Schedule, random: Random, settings: Settings) -> None:
        self.schedule = schedule
        self._random = random
        self._settings = settings
        self._ports: dict[MemberId, SimPeers] = {}
        self._links: dict[tuple[MemberId, MemberId], Link] = {}
        self.calm = False
        """Whether the faults have ended: no more messages are dropped or duplicated."""

    def connect(self, member: MemberId, peers: SimPeers) -> None:
        """Deliver messages for *member* to its new process."""
        self._ports[member] = peers
        self.set_power(member, is_on=True)
        self._tell_activity()
        self.schedule.after(DIALS_AGAIN_S, lambda: self._dial(peers))

    def disconnect(self, member: MemberId) -> None:
        """Stop deliveries to *member*."""
        if self._ports.pop(member, None) is not None:
            self._tell_activity()

    def set_power(self, member: MemberId, *, is_on: bool) -> None:
        for (_, to), link in self._links.items():
            if to == member:
                link.is_unpowered = not is_on

    def refuse_dials(self, member: MemberId) -> None:
        """Let the others notice, after its last messages, that *member* has closed its streams and accepts no dial."""
        for peers in self._ports.values():
            closed_s = max(0.0, self.link(member, peers.member).last_s - self.schedule.now_s)
            self.schedule.after(closed_s + 3 * self.delay_s(), partial(peers.notice_gone, member))

    def _tell_activity(self) -> None:
        for peers in self._ports.values():
            peers.notice_active([member for member in sorted(self._ports) if member != peers.member])

    def connected(self, sender: SimPeers, to: MemberId) -> SnapshotTransfers | None:
        """Return the snapshot transfers of *to*, if it and *sender* can reach each other; otherwise None."""
        receiver = self._ports.get(to)
        cut = self.link(sender.member, to).cut or self.link(to, sender.member).cut
        return None if cut or receiver is None or self._ports.get(sender.member) is not sender else receiver.transfers

    def wires_of(self, member: MemberId) -> Wires | None:
        return self._ports[member].wires if member in self._ports else None

    def loses(self, rate: float) -> bool:
        """Return whether something is lost that has this probability of a loss, while faults are active."""
        return not self.calm and self._random.random() < rate

    def link(self, sender: MemberId, to: MemberId) -> Link:
        """Return the link in one direction between two members."""
        return self._links.setdefault((sender, to), Link())

    def heal(self) -> None:
        """Repair all links."""
        for link in self._links.values():
            link.cut = link.refuses_dials = False
            link.extra_s = 0.0

    def delay_s(self) -> float:
        """Return the delay of the next message."""
        mean_s = self._settings.latency_s
        if not self.calm and self._random.random() < 0.01:
            mean_s *= 20
        return self._random.expovariate(1.0 / mean_s)

    def check_s(self) -> float:
        """Return how long a member needs to verify the next snapshot."""
        mean_s = self._settings.check_s
        return self._random.expovariate(1.0 / mean_s) if mean_s else 0.0

    def carry(self, sender: SimPeers, message: Message) -> None:
        """Transmit one message, or lose it."""
        link, random = self.link(sender.member, message.to), self._random
        lossy = not self.calm
        if link.cut or message.to not in self._ports or (lossy and random.random() < self._settings.drop_rate):
            self.schedule.note("net", f"lost {sender.name} to {message.to:x} {describe_raft(message)}")
            if random.random() < UNREACHABLE_REPORTED:
                sender.raft.tell(Unreachable(message.to))
            return
        doubled = lossy and message.type is not MessageType.PROPOSE and random.random() < self._settings.duplicate_rate
        for _ in range(2 if doubled else 1):
            arrives_s = self.schedule.now_s + self.schedule.spent_s + self.delay_s() + link.extra_s
            if self._settings.in_order:
                arrives_s = link.last_s = max(arrives_s, link.last_s)
            if message.type is MessageType.APPEND and arrives_s < link.appends_from_s:
                arrives_s = link.appends_from_s = link.appends_from_s + 1e-6
            self.schedule.after(arrives_s - self.schedule.now_s - self.schedule.spent_s, self._arrival(link, message))

    def ask(self, sender: SimPeers, asked: PeerRequest) -> None:
        """Transmit a request to another member, and its response.  Without a response, report the timeout."""
        forth, back = self.link(sender.member, asked.member), self.link(asked.member, sender.member)
        answered = False

        def answer(got: PeerResponse | None) -> None:
            nonlocal answered
            if not answered and (got is None or not back.cut):
                answered = True
                asked.reply_to.tell(Reply(asked.token, got))

        def arrive() -> None:
            peers = self._ports.get(asked.member)
            if peers is not None and not forth.cut:
                peers.pages.handle(asked, lambda got: self.schedule.after(self.delay_s(), lambda: answer(got)))
                if asked.path == CONFIRMED_MEMBERS_PATH:
                    tick(peers)

        def tick(peers: SimPeers) -> None:
            if not answered and self._ports.get(asked.member) is peers:
                peers.pages.tick()
                self.schedule.after(PAGES_TICK_S, lambda: tick(peers))

        self.schedule.note(sender.name, f"asks {asked.member:x} for {asked.path}")
        self.schedule.after(self.delay_s(), arrive)
        self.schedule.after(asked.timeout_s, lambda: answer(None))

    def _arrival(self, link: Link, message: Message) -> Callable[[], None]:
        def arrive() -> None:
            peers = self._ports.get(message.to)
            if peers is None or link.cut:
                return
            if message.sender not in peers.cluster.removed:
                peers.raft.tell(Step((message,)))

        return arrive

    def _dial(self, peers: SimPeers) -> None:
        """Let *peers* regularly open streams to the other members, which reject a removed one."""
        if self._ports.get(peers.member) is not peers:
            return
        for other in self._ports.values():
            if peers.member in other.cluster.removed and self.connected(peers, other.member):
                peers.retire()
        self.schedule.after(DIALS_AGAIN_S, lambda: self._dial(peers))


class SimPeers:
    """Replaces PeerTransportActor for the other actors of one member."""

    def __init__(
        self, name: str, member: MemberId, network: Network, dispatcher: SimDispatcher, given: dict[str, Any]
    ) -> None:
        """*given* contains the arguments of PeerTransportActor, and *dispatcher* is its thread."""
        self.name = name
        self.member = member
        self.raft: Address[RaftMessage] = given["raft"]
        self.cluster = MembershipUpdate((), (), "")
        self._network = network
        self._lease = given["lease"]
        self._clock: Clock = given["clock"]
        self._removed: Callable[[], None] | None = given["removed"]
        self._active_since_s: dict[MemberId, float] = {}
        self._observers: list[Address[PeerActivityUpdate]] = []
        self.transfers = SnapshotTransfers(self, network, dispatcher, given)
        self.pages = SimPages(self, given, dispatcher.scheduler)
        self.wires = Wires(member, network, dispatcher, self.pages.handler.handle, given["logger"])
        self.raft.tell(SetTransport(self))

    def tell(self, message: Any) -> None:
        """Handle the messages of PeerTransportActor."""
        match message:
            case Send():
                for each in message.messages:
                    if each.type is MessageType.SNAPSHOT:
                        self.transfers.send(each)
                    else:
                        self._network.carry(self, each)
            case PeerRequest() if message.lane:
                self.wires.ask(message)
            case PeerRequest():
                self._network.ask(self, message)
            case AskSeat() | FollowSeats():
                self._network.take(self.name, message)
            case ObserveActivity():
                self._observers.append(message.observer)
                message.observer.tell(PeerActivityUpdate(self._active_since_s))
            case SetPromotionHandler():
                self.pages.tell(message)
            case _:
                pass

    def follow(self, cluster: MembershipUpdate) -> None:
        """Update the membership that this member has applied."""
        self.cluster = cluster
        if self.member in cluster.removed:
            self.retire()

    def retire(self) -> None:
        """End the process, because the member was removed."""
        removed, self._removed = self._removed, None
        if removed is not None:
            removed()

    def notice_gone(self, member: MemberId) -> None:
        self._lease.tell(PeerGone(member))
        self.raft.tell(PeerGone(member))

    def notice_active(self, members: Sequence[MemberId]) -> None:
        """Report the connected members.  A member that returns counts as connected from now on."""
        now_s = self._clock.monotonic_s()
        self._active_since_s = {member: self._active_since_s.get(member, now_s) for member in members}
        for observer in self._observers:
            observer.tell(PeerActivityUpdate(self._active_since_s))

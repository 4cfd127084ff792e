"""One seed: random steps of clients, members and the network around a WatchProxyActor.

Clients check each response.  In a calm, all faults end and some seconds pass, after which nothing may be missing.
"""

from functools import partial
from itertools import count
from random import Random

import pytest

from actcd.actors.messages.common import Reply, Tick
from actcd.net.rpc import Code, Status
from actcd.proto.rpc_pb2 import RangeRequest, RangeResponse, WatchCreateRequest, WatchRequest, WatchResponse
from actcd.proxy.grpcproxy import messages
from actcd.proxy.grpcproxy.watch import broadcasts, client_stream
from actcd.proxy.grpcproxy.watch.actor import WatchProxyActor
from tests.actors.proxy_middle import LOST, Middle
from tests.sim.proxy.clients import Client, Watch
from tests.sim.proxy.members import OLD_VERSIONS, SECRET, Member, MemberStream, Store

STEPS_COUNT = 300
RANGES = [(b"a", b"")] * 4 + [(b"a", b"c"), (b"b", b""), (b"quiet", b""), (b"quiet", b""), (SECRET, b"")]
USUAL = {"write": 8, "apply": 8, "create": 5, "work": 40, "tick": 4, "calm": 0.5}
UNUSUAL = {
    "block": 6,
    "cancel": 2,
    "ask": 8,
    "leave": 1,
    "notify": 2,
    "compact": 2,
    "fail": 1.5,
    "expire": 0.3,
    "restore": 0.3,
}
"""Weights of the steps.  Each seed leaves out some of the unusual ones."""


class World:
    def __init__(self, random, say):
        self.random, self.say = random, say
        self.proxy = Middle(WatchProxyActor, namespace=None)
        self.store = Store()
        self.has_old_members = random.random() < 0.25
        self.members = [Member(random.choice(["3.7.0", "", *OLD_VERSIONS * self.has_old_members])) for _ in range(3)]
        self.streams, self.calls, self.clients = {}, [], {}
        self.numbers = count(1)
        self.now_s = 0.0
        self.is_restoring = False
        self.events_count = 0

    def tell(self, message):
        """Deliver *message* to the proxy, and its output to the clients and members."""
        self.say(message)
        self.proxy.tell(message)
        assert not self.proxy.dispatcher.crashes, self.proxy.dispatcher.crashes
        for number, frames in self.proxy.received().items():
            for response in map(WatchResponse.FromString, frames):
                self.say("to client", number, response)
                self.clients[number].take(response)
                self.events_count += len(response.events)
        for numbers, status in self.proxy.ended():
            for client in map(self.clients.pop, numbers):
                assert status.code is Code.UNAVAILABLE, status
                assert self.is_restoring or client.token in self.store.expired_tokens, "a stream ends without a cause"
        for sent in self.proxy.upstream.messages:
            if isinstance(sent, messages.SendMessage):
                self.streams[sent.number].requests.append(WatchRequest.FromString(sent.body))
            elif isinstance(sent, messages.CloseStream):
                self.calls = [each for each in self.calls if getattr(each, "number", None) != sent.number]
                self._drop(sent.number)
            else:
                self.calls.append(sent)
        self.proxy.front.messages.clear()
        self.proxy.upstream.messages.clear()

    # -- clients -----------------------------------------------------------------------------------------------------

    def _client(self):
        while len(self.clients) < 4:
            token = self.random.choice(["", *[f"token {len(self.store.expired_tokens)}"] * 3])
            self.clients[number := next(self.numbers)] = Client(self.store, token)
            self.proxy.open(number, group=messages.Group(token, wants_leader=False, metadata=(("token", token),)))
        return self.random.choice(list(self.clients))

    def _request(self, number, **fields):
        self.tell(messages.ClientMessage(number, WatchRequest(**fields).SerializeToString()))

    def create(self):
        number, choice, revision = self._client(), self.random.choice, self.store.revision
        key, end = choice(RANGES)
        create = WatchCreateRequest(
            key=key,
            range_end=end,
            start_revision=choice([0, 0, 0, revision, revision + 1, revision + 9, self.random.randint(1, revision)]),
            watch_id=choice([0, 1000 + next(self.numbers)]),
            filters=choice([[], [], [0], [1]]),
            prev_kv=choice([False, True]),
            progress_notify=choice([False, True]),
        )
        watch = Watch(
            create,
            revision_min=min(each.revision for each in self.members),
            is_compacted=0 < create.start_revision < min(each.compacted for each in self.members),
            is_forbidden=bool(self.store.refusal(self.clients[number].token, key)),
        )
        self.clients[number].creating.append(watch)
        self._request(number, create_request=create)

    def cancel(self):
        if watches := self.clients[number := self._client()].watches:
            watches[watch_id := self.random.choice(list(watches))].is_cancelling = True
            self._request(number, cancel_request={"watch_id": watch_id})

    def ask(self, number=None):
        number = number or self._client()
        self.clients[number].progress_requests_count += 1
        self._request(number, progress_request={})

    def block(self):
        self.tell(messages.ClientBlocked(self._client(), self.random.random() < 0.5))

    def leave(self, number=None):
        number = number or self._client()
        del self.clients[number]
        self.tell(messages.ClientClosed(number))

    # -- members -----------------------------------------------------------------------------------------------------

    def write(self):
        self.store.write(self.random.choice([[b"a"], [b"a"], [b"b"], [b"a", b"b"], [b"x"]]), self.random.randint(0, 1))

    def apply(self, members=None):
        """Let some members catch up.  The last one lags until a calm."""
        for member in members or self.members[: self.random.randint(1, 2)]:
            member.revision, member.compacted = self.store.revision, self.store.compacted
        for stream in self.streams.values():
            stream.publish()

    def compact(self):
        self.store.compacted = max(self.store.compacted, self.store.revision - self.random.randint(0, 4))

    def notify(self):
        for stream in self.streams.values():
            stream.notify()

    def expire(self):
        self.store.expired_tokens.add(f"token {len(self.store.expired_tokens)}")

    def fail(self, members=None):
        members = members or [self.random.choice(self.members)]
        for number, stream in list(self.streams.items()):
            if any(stream.member is each for each in members):
                self._drop(number)
                self.tell(messages.StreamEnded(number, LOST))

    def _drop(self, number):
        if stream := self.streams.pop(number, None):
            for client in self.clients.values():
                for watch in client.watches.values():
                    watch.reads_history |= client.token == stream.token

    def restore(self):
        """Replace the store by one with an older revision or another id.  No client could notice any other."""
        self.calm()
        self.fail(self.members)
        store = self.store
        revision = self.random.randint(1, store.revision)
        store.cluster_id += revision == store.revision or self.random.random() < 0.5
        store.log, store.compacted = store.log[: revision + 1], min(store.compacted, revision)
        self.apply(self.members)
        self.is_restoring = True
        self._wait()
        self.is_restoring = False
        assert not any(each.watches for each in self.clients.values()), "a watcher outlives a restore"

    # -- the network and time ----------------------------------------------------------------------------------------

    def work(self):
        """Do one pending piece of work; return whether there was any."""
        jobs = [partial(self._answer, call) for call in self.calls]
        for number, stream in self.streams.items():
            jobs += [stream.handle_request] * bool(stream.requests)
            jobs += [partial(stream.catch_up, each) for each in stream.watchers.values() if not each.is_synced]
            jobs += [partial(self._deliver, number, queue) for queue in stream.ready_queues()]
        if jobs:
            self.random.choice(jobs)()
        return bool(jobs)

    def _deliver(self, number, queue):
        self.say("from the member", queue[0])
        self.tell(messages.MessageReceived(number, queue.popleft().SerializeToString()))

    def _answer(self, call):
        self.calls.remove(call)
        member, token = self.random.choice(self.members), dict(call.metadata)["token"]
        if isinstance(call, messages.OpenStream):
            self.streams[call.number] = MemberStream(self.store, member, token)
            self.tell(messages.StreamOpened(call.number, member.version))
            return
        request = RangeRequest.FromString(call.body)
        answer = RangeResponse(header={"revision": (member if request.serializable else self.store).revision})
        refusal = self.store.refusal(token, request.key)
        self.tell(Reply(call.token, Status(Code.UNAUTHENTICATED, refusal) if refusal else answer.SerializeToString()))

    def tick(self, seconds=0.1):
        self.now_s += seconds
        self.tell(Tick(self.now_s))

    def _wait(self):
        """Let time pass until the proxy has opened no stream for two seconds."""
        quiet_count = 0
        for _ in range(100):
            self.tick(1.1)
            quiet_count = 0 if self.calls else quiet_count + 1
            assert not all(self.work() for _ in range(10_000)), "the proxy never comes to rest"
            if quiet_count == 2:
                return
        raise AssertionError("the proxy opens streams without end")

    def calm(self):
        self.apply(self.members)
        for number in list(self.clients):
            self.tell(messages.ClientBlocked(number, blocked=False))
        self._wait()
        revision = self.store.revision
        watches = [(client, watch) for client in self.clients.values() for watch in client.watches.values()]
        assert not any(each.creating for each in self.clients.values()), "a watcher is never confirmed"
        for client, watch in watches:
            assert not client.due(watch, revision), "events never arrive"
            assert not watch.is_cancelling, "a cancellation is never confirmed"
            assert not watch.is_compacted, "a compaction is never reported"
            watch.next_revision = max(watch.next_revision, revision + 1)
            watch.reads_history = watch.is_notified = False
        if self.has_old_members or self.random.random() < 0.3:
            self.notify()
            self._wait()
            for _, it in watches:
                is_due = it.create.progress_notify and it.create.start_revision <= revision
                assert it.is_notified == is_due, "a notification is missing"
        if self.random.random() < 0.5:
            self._check_progress()
        for stream in self.streams.values():
            ranges = [(each.create.key, each.create.range_end) for each in stream.watchers.values()]
            assert len(ranges) == len(set(ranges)), "watchers are not shared"

    def _check_progress(self):
        for number, client in self.clients.items():
            client.progress_revision = 0
            self.ask(number)
        self._wait()
        for client in self.clients.values():
            starts = [each.create.start_revision for each in client.watches.values()]
            if starts and max(starts) <= self.store.revision:
                assert client.progress_revision == self.store.revision, "a progress request is not answered"


def run(seed, say=lambda *_: None):
    """Return the number of delivered events.  Raises AssertionError."""
    random = Random(seed)
    world = World(random, say)
    weights = USUAL | {name: weight for name, weight in UNUSUAL.items() if random.random() < 0.6}
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(client_stream, "BLOCKED_BYTES_MAX", random.choice([0, 0, 200, 10_000]))
        patch.setattr(broadcasts, "CREATING_MAX", random.choice([1, 2, 64]))
        for name in random.choices(list(weights), list(weights.values()), k=STEPS_COUNT):
            say(name)
            getattr(world, name)()
        world.calm()
    for number in list(world.clients):
        world.leave(number)
    assert not world.streams, "a stream outlives its clients"
    return world.events_count

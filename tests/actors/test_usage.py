"""UsageActor counts the space below limited prefixes, and a listener checks writes against it."""

from random import Random

import pytest

from actcd.actors.messages.apply import IgnoreChanges, ObserveChanges
from actcd.actors.messages.common import ConfigUpdate, Reply
from actcd.actors.messages.usage import LoadReport, MeasureLoad, ObserveLimits, SpaceUpdate, TakeLoad
from actcd.actors.messages.watch import Restored, RevisionsApplied
from actcd.actors.serve.prefix_limits import PROMPT_REFUSALS_PER_TICK, PrefixLimits
from actcd.actors.usage.actor import UsageActor
from actcd.config.schema import ActcdOptions, Config
from actcd.core import steps
from actcd.core.auth.rules import ANONYMOUS, NO_RULES, AuthInfo, AuthRules
from actcd.core.mvcc.watch import event
from actcd.core.usage.limits import Limit
from actcd.core.usage.load import LoadRow
from actcd.core.usage.quotas import Space
from actcd.core.wire import tags
from actcd.proto import rpc_pb2 as pb
from actcd.proto.usage_pb2 import TopResponse
from actcd.services.interceptors.admission import Admission
from tests.actors.dispatcher import TestDispatcher
from tests.support.entries import Log, make_applier
from tests.support.fake_node import FakeNode
from tests.support.fakes import FakeCall, FakeMailbox
from tests.support.usage_model import counted, random_key, random_txn


class Member:
    """A UsageActor with a store, and two listeners."""

    def __init__(self):
        self.dispatcher = dispatcher = TestDispatcher()
        self.applier, self.log = make_applier(), Log()
        self.apply, self.watch, self.listeners = FakeMailbox(), FakeMailbox(), (FakeMailbox(), FakeMailbox())
        self.actor = dispatcher.spawn(
            UsageActor,
            limits=(),
            apply=self.apply,
            watch=self.watch,
            later=dispatcher.later,
            clock=dispatcher.clock,
            logger=dispatcher.logger,
        )
        self.tell(*map(ObserveLimits, self.listeners))

    def tell(self, *messages):
        self.dispatcher.tell(self.actor, *messages)

    def limit(self, *prefixes):
        limits = tuple(Limit("prefix", prefix, 10, None) for prefix in prefixes)
        self.actor.actor_ref.tell(ConfigUpdate(Config(own=ActcdOptions(limits=limits))))

    def change(self, txn):
        self.applier.apply([self.log.request(txn=txn)[0]], 1)
        self.actor.actor_ref.tell(RevisionsApplied(self.applier.take_changes(), self.applier.store.view(), 1))

    def used(self):
        self.dispatcher.run()
        return {prefix: space for update in self.listeners[0].of(SpaceUpdate) for prefix, space in update.used}


@pytest.mark.parametrize("seed", range(6))
def test_the_space_is_exact_after_changes_during_counts(seed, monkeypatch):
    monkeypatch.setattr(steps, "ROWS_PER_STEP", 4)
    monkeypatch.setattr(event, "EVENTS_AT_A_TIME", 3)
    random, member = Random(seed), Member()
    member.dispatcher.pause_after_each_step()
    keys, prefixes = [random_key(random) for _ in range(60)], (b"", b"/", b"//", b"a", b"\xff")
    for number in range(200):
        if number in {50, 100, 150}:
            member.limit(*(prefixes if number == 150 else random.sample(prefixes, 3)))
        if number == 120:
            member.actor.actor_ref.tell(Restored(member.applier.store.view(), 1))
        if number in {70, 170}:
            member.dispatcher.run()
            member.applier.store.begin_compaction(member.applier.store.revision - 3)
        for _ in range(30):
            member.applier.store.compaction_step(1000)
        member.change(random_txn(random, keys))
        for _ in range(random.randrange(5)):
            member.dispatcher.deliver_one()
    view = member.applier.store.view()
    expected = {prefix: counted(view.revisions(), prefix, 0, view.compact_revision)[prefix] for prefix in prefixes}
    assert member.used() == {prefix: Space(*usage[2:5]) for prefix, usage in expected.items()}


def test_changes_are_observed_only_while_a_prefix_is_limited():
    member = Member()
    assert member.apply.of(ObserveChanges) == []
    member.limit(b"a")
    member.limit()
    member.dispatcher.run()
    assert [type(message) for message in member.apply.take()[1:]] == [ObserveChanges, IgnoreChanges]


def test_overlapping_measurements_get_the_load_of_their_own_periods():
    member, viewer = Member(), FakeMailbox()

    def report(requests):
        member.dispatcher.run()
        (asked,) = member.watch.take()
        member.tell(Reply(asked.token, ()))
        for listener in member.listeners:
            row = LoadRow("methods", b"Put", "", requests, 0.0, 0, 0)
            member.tell(LoadReport(listener.last(TakeLoad).round, (row,), (), ()))

    for token, requests in ((1, 1000), (2, 1)):
        member.tell(MeasureLoad(token, 2.0, viewer))
        report(requests)
        member.dispatcher.later.advance(1.0)
    report(10)
    member.dispatcher.later.advance(1.0)
    report(100)
    responses = [TopResponse.FromString(reply.outcome) for reply in viewer.take()]
    assert [(each.duration_s, each.rows[0].requests) for each in responses] == [(2.0, 22), (2.0, 220)]


class Listener:
    """The limits of a listener whose store has the key /a/old with ten bytes."""

    def __init__(self, limit, used):
        self.dispatcher, self.applier = TestDispatcher(), make_applier()
        self.applier.apply([Log().put(b"/a/old", bytes(10))], 1)
        self.node = FakeNode()
        self.limits = PrefixLimits(Admission(self.node, lambda: 0.0, self.dispatcher.logger))
        self.limits.set_limits([limit])
        self.limits.set_used(SpaceUpdate(((limit.subject, used),), 2))
        self.admitted = []

    def admits(self, request, call=None, rules=NO_RULES, identity=ANONYMOUS):
        tag = tags.ENTRY_PUT if isinstance(request, pb.PutRequest) else tags.ENTRY_TXN
        view = self.applier.store.view()
        call = call or FakeCall()

        def retry():
            self.admits(request, call)

        if self.limits.admit(call, tag, request.SerializeToString(), view, rules, identity, retry):
            self.admitted.append(call)
        return call in self.admitted

    def end_delays(self):
        while self.node.deadlines:
            self.node.deadlines.pop(0)[1]()


def put(key, size=0):
    return pb.PutRequest(key=key, value=bytes(size))


def branch(*keys):
    return [pb.RequestOp(request_put=put(key)) for key in keys]


def test_writes_in_flight_reserve_their_space_until_they_end():
    listener, first, second = Listener(Limit("prefix", b"/a/", 3, None), Space(1, 0)), FakeCall(), FakeCall()
    assert listener.admits(pb.TxnRequest(success=branch(b"/a/1", b"/a/2"), failure=branch(b"/a/3")), first)
    assert not listener.admits(put(b"/a/4"), second)
    listener.end_delays()
    assert second.status.message == "etcdserver: mvcc: database space exceeded"
    first.leave()
    nested = pb.RequestOp(request_txn=pb.TxnRequest(failure=branch(b"/a/1", b"/a/2")))
    assert not listener.admits(pb.TxnRequest(success=[nested, *branch(b"/a/3")]))
    assert listener.admits(put(b"/a/4"))


def test_a_full_prefix_accepts_writes_that_add_nothing():
    listener = Listener(Limit("prefix", b"/a/", None, 100), Space(1, 500))
    requests = put(b"/a/old", 10), put(b"/a/old", 3), put(b"/a", 99), put(b"/a/old", 11), put(b"/a/new")
    assert [listener.admits(request) for request in requests] == [True, True, True, False, False]


def test_a_flood_of_refused_writes_is_slowed():
    listener = Listener(Limit("prefix", b"/a/", 1, None), Space(1, 0))
    calls = [FakeCall() for _ in range(PROMPT_REFUSALS_PER_TICK + 1)]
    assert not any(listener.admits(put(b"/a/new"), call) for call in calls)
    assert [call.done for call in calls[-2:]] == [True, False]
    ((_, end_delay),) = listener.node.deadlines
    end_delay()
    assert calls[-1].status == calls[0].status


def test_a_limit_that_only_reports_refuses_nothing():
    listener = Listener(Limit("prefix", b"/a/", 1, None, report_only=True), Space(1, 0))
    assert listener.admits(put(b"/a/new"))
    assert len(listener.dispatcher.logged("requests exceed a limit that only reports")) == 1


def test_a_user_without_permission_reserves_nothing():
    listener = Listener(Limit("prefix", b"/a/", 2, None), Space(1, 0))
    rules = AuthRules(enabled=True, revision=1, users={}, roles={})
    for request in (put(b"/a/1"), pb.TxnRequest(success=branch(b"/a/2"))):
        assert listener.admits(request, rules=rules, identity=AuthInfo("stranger", 1))
    assert listener.admits(put(b"/a/3"))


def test_a_write_waits_for_the_reservation_of_one_that_fails():
    listener, first, second = Listener(Limit("prefix", b"/a/", 2, None), Space(1, 0)), FakeCall(), FakeCall()
    assert [listener.admits(put(b"/a/new"), call) for call in (first, second)] == [True, False]
    first.reply(b"")
    listener.end_delays()
    assert listener.admitted == [first, second]


@pytest.mark.parametrize("left_count", [1, 2])
def test_a_write_to_a_full_prefix_waits_for_its_recount(left_count):
    listener, call = Listener(Limit("prefix", b"/a/", 2, None), Space(2, 0)), FakeCall()
    listener.limits.set_used(SpaceUpdate((), 2, frozenset([b"/a/"])))
    assert not listener.admits(put(b"/a/new"), call)
    listener.limits.set_used(SpaceUpdate(((b"/a/", Space(left_count, 0)),), 2))
    listener.end_delays()
    assert (call in listener.admitted, call.done) == (left_count == 1, left_count == 2)


def test_a_recount_never_reports_less_than_is_stored(monkeypatch):
    monkeypatch.setattr(steps, "ROWS_PER_STEP", 2)
    monkeypatch.setattr(event, "EVENTS_AT_A_TIME", 2)
    member = Member()
    member.limit(b"a")
    member.change(pb.TxnRequest(success=branch(*(b"a%02d" % number for number in range(30)))))
    member.used()
    member.listeners[0].take()
    member.change(pb.TxnRequest(success=[{"request_delete_range": {"key": b"a0", "range_end": b"a1"}}]))
    member.dispatcher.run()
    updates = member.listeners[0].of(SpaceUpdate)
    assert [(each.recounted, [space.keys for _, space in each.used]) for each in updates] == [
        ({b"a"}, []),
        (set(), [20]),
    ]


@pytest.mark.parametrize(
    ("history_bytes_max", "is_nearly_full", "fits"),
    [(None, False, True), (None, True, False), (400, False, False), (600, True, True)],
)
def test_too_much_history_refuses_all_puts_of_its_prefix(history_bytes_max, is_nearly_full, fits):
    listener = Listener(Limit("prefix", b"/a/", None, 100, False, history_bytes_max), Space(1, 30, 500))
    listener.limits.is_store_nearly_full = is_nearly_full
    assert [listener.admits(put(key)) for key in (b"/a/old", b"/a/new", b"/b")] == [fits, fits, True]


def test_a_write_that_has_ended_keeps_its_space_until_it_is_counted():
    listener, first = Listener(Limit("prefix", b"/a/", 2, None), Space(1, 0)), FakeCall()
    assert listener.admits(put(b"/a/1"), first)
    first.reply(b"")
    listener.limits.set_used(SpaceUpdate((), listener.applier.store.revision - 1))
    listener.limits.tick()
    assert not listener.admits(put(b"/a/2"))

"""Sharing, limits and encodings of the proxy's watches.  tests/sim/proxy/ checks their guarantees under faults."""

from actcd.net.rpc import Code, Status
from actcd.proto.kv_pb2 import Event
from actcd.proto.rpc_pb2 import WatchRequest, WatchResponse
from actcd.proxy.grpcproxy.namespace import Namespace
from actcd.proxy.grpcproxy.watch.broadcasts import CREATING_MAX
from actcd.proxy.grpcproxy.watch.client_stream import BLOCKED_BYTES_MAX, QUEUED_BYTES_MAX
from actcd.proxy.grpcproxy.watch.group import FIRST_RESPONSE_S_MAX, TOO_MANY_REQUESTS, WatchGroup
from actcd.proxy.grpcproxy.watch.watcher import FRAGMENT_BYTES


class Play:
    """A group with its member, which is at revision 10, and its clients."""

    def __init__(self, namespace=None, clients_count=2):
        self.group = WatchGroup(namespace, wants_leader=False)
        self.group.connected("3.7.0")
        self.creates, self.told, self.ends = [], [], []
        for number in range(clients_count):
            self.group.open(number)

    def flush(self, now_s=0.0):
        output = self.group.take_output(now_s, 1.0)
        requests = map(WatchRequest.FromString, output.requests)
        self.creates += [each.create_request for each in requests if each.HasField("create_request")]
        self.told += [(number, WatchResponse.FromString(frame)) for number, frame in output.frames]
        self.ends += output.ends

    def watch(self, number, key=b"k", **options):
        self.group.request(number, WatchRequest(create_request={"key": key, **options}).SerializeToString())
        self.flush()

    def answer(self, watch_id, *events, **fields):
        header = {"revision": events[-1].kv.mod_revision if events else 10}
        self.group.receive(WatchResponse(header=header, watch_id=watch_id, events=events, **fields).SerializeToString())
        self.flush()

    def confirm_all(self):
        """Return the create requests."""
        for create in self.creates:
            self.answer(create.watch_id, created=True)
        creates, self.creates, self.told = self.creates, [], []
        return creates


def event(revision, key=b"k", size=1):
    return Event(kv={"key": key, "mod_revision": revision, "value": bytes(size)}, prev_kv={"key": key})


def test_ten_thousand_clients_that_begin_at_once_share_one_watcher():
    play = Play(clients_count=10_000)
    for number in range(10_000):
        play.watch(number)
    assert len(play.confirm_all()) == CREATING_MAX + 1
    play.answer(1, event(11))
    assert sorted(number for number, told in play.told if told.events) == list(range(10_000))
    assert play.group.watchers_saved == play.group.events_saved == 9_999


def test_a_blocked_client_gets_a_limited_share_of_a_burst_and_all_events_of_its_quiet_watcher():
    play = Play()
    play.watch(0, b"busy")
    play.watch(0, b"quiet")
    play.confirm_all()
    play.group.set_blocked(0, is_blocked=True)
    for revision in range(11, 30):
        play.answer(1, event(revision, b"busy", BLOCKED_BYTES_MAX // 5))
    play.answer(2, event(30, b"quiet"))
    assert [told.header.revision for _, told in play.told] == [11, 12, 30]
    play.group.set_blocked(0, is_blocked=False)
    play.flush()
    assert [(each.key, each.start_revision) for each in play.creates] == [(b"busy", 13)]


def test_a_new_watcher_does_not_share_the_fate_of_a_resumed_one_that_still_reads_history():
    play = Play()
    play.watch(0)
    play.confirm_all()
    play.group.lost(Status(Code.UNAVAILABLE))
    play.group.connected("")
    play.watch(1)
    resumed, _ = play.confirm_all()
    play.answer(resumed.watch_id, canceled=True, compact_revision=20)
    assert [number for number, told in play.told if told.canceled] == [0]


def test_a_blocked_watcher_resumes_at_its_first_skipped_event():
    play = Play()
    play.watch(0, start_revision=15)
    play.confirm_all()
    play.group.set_blocked(0, is_blocked=True)
    play.answer(1, event(11), event(20, size=BLOCKED_BYTES_MAX))
    play.group.set_blocked(0, is_blocked=False)
    play.flush()
    assert [each.start_revision for each in play.creates] == [20]


def test_a_client_that_only_sends_requests_loses_its_stream():
    play = Play()
    play.group.set_blocked(0, is_blocked=True)
    for _ in range(4):
        play.watch(0, bytes(QUEUED_BYTES_MAX // 4))
    assert play.ends == [(0, TOO_MANY_REQUESTS)]


def test_a_key_that_is_too_large_for_the_member_fails_only_its_own_watcher():
    play = Play()
    play.watch(0)
    play.watch(1, bytes(1000))
    play.creates.clear()
    play.group.lost(Status(Code.RESOURCE_EXHAUSTED, "too large"))
    play.group.connected("")
    play.flush()
    assert [(number, told.cancel_reason) for number, told in play.told] == [(1, "too large")]
    assert ([each.key for each in play.creates], play.ends) == ([b"k"], [])


def test_a_revoked_permission_cancels_all_watchers_of_the_range():
    play = Play()
    play.watch(0)
    play.watch(1, watch_id=7)
    play.confirm_all()
    play.answer(1, canceled=True, cancel_reason="denied")
    assert [(number, it.watch_id, it.cancel_reason) for number, it in play.told] == [(0, 0, "denied"), (1, 7, "denied")]


def test_clients_must_resume_if_the_next_member_never_answers_their_token():
    play = Play()
    play.watch(0)
    play.confirm_all()
    play.group.lost(Status(Code.UNAVAILABLE))
    play.group.connected("")
    play.flush()
    play.flush(FIRST_RESPONSE_S_MAX)
    assert not play.ends
    play.flush(FIRST_RESPONSE_S_MAX + 1)
    assert [(number, status.code) for number, status in play.ends] == [(0, Code.UNAVAILABLE)]


def test_an_idle_group_needs_ticks_only_for_its_progress_and_for_a_new_stream():
    play = Play()
    play.watch(0)
    play.confirm_all()
    assert [play.group.needs_tick(now_s, 1.0) for now_s in (0.5, 1.0)] == [False, True]
    play.group.lost(Status(Code.UNAVAILABLE))
    assert play.group.needs_tick(0.5, 1.0)


def test_only_clients_that_allow_it_get_large_responses_in_fragments():
    play = Play()
    play.watch(0, fragment=True)
    play.watch(1)
    play.confirm_all()
    play.answer(1, *(event(11, size=FRAGMENT_BYTES // 3) for _ in range(4)))
    shapes = [(number, len(each.events), each.fragment) for number, each in play.told]
    assert shapes == [(0, 2, True), (0, 2, False), (1, 4, False)]


def test_keys_of_events_and_of_previous_values_leave_the_namespace():
    play = Play(Namespace(b"ns/"))
    play.watch(0, prev_kv=True)
    assert [each.key for each in play.confirm_all()] == [b"ns/k"]
    play.answer(1, event(11, b"ns/k"))
    [(_, told)] = play.told
    assert (told.events[0].kv.key, told.events[0].prev_kv.key) == (b"k", b"k")

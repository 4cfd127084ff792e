"""Events that are decoded by columns equal those that are decoded one by one."""

from hypothesis import given
from hypothesis import strategies as st

from actcd.client.columns import BATCH_EVENTS, uniform_batches
from actcd.client.items import events_of
from actcd.proto import kv_pb2, rpc_pb2

KEYS = st.sampled_from([b"", b"a", b"a\0", "é".encode(), b"\xff", b"\xed\xa0\x80"])
REVISIONS = st.integers(1, 2**62)
PUTS = st.builds(
    kv_pb2.KeyValue,
    key=KEYS,
    value=st.binary(max_size=2),
    mod_revision=REVISIONS,
    create_revision=REVISIONS,
    version=REVISIONS,
    lease=st.integers(-1, 1),
).map(lambda kv: kv_pb2.Event(kv=kv))
DELETES = st.builds(kv_pb2.KeyValue, key=KEYS, mod_revision=REVISIONS).map(lambda kv: kv_pb2.Event(type=1, kv=kv))


def uniform_events(response):
    return [event for part in uniform_batches(response) for event in part]


def test_a_long_response_is_split_between_revisions():
    sizes = [BATCH_EVENTS - 1, 3, BATCH_EVENTS, 2 * BATCH_EVENTS, 1]
    events = [
        kv_pb2.Event(kv=kv_pb2.KeyValue(key=b"%d" % number, mod_revision=revision))
        for revision, size in enumerate(sizes, 1)
        for number in range(size)
    ]
    response = rpc_pb2.WatchResponse(events=events).SerializeToString()
    assert [len(part) for part in uniform_batches(response)] == [BATCH_EVENTS + 2, *sizes[2:]]
    assert uniform_events(response) == events_of(events, with_previous=False)


@given(st.lists(PUTS | DELETES, max_size=4))
def test_columns_give_the_same_events_or_none(events):
    response = rpc_pb2.WatchResponse(events=events).SerializeToString()
    assert uniform_events(response) in ([], events_of(events, with_previous=False))


@given(PUTS | DELETES)
def test_events_of_one_shape_are_decoded_by_columns(event):
    event.kv.key = b"a"
    response = rpc_pb2.WatchResponse(events=[event] * 3)
    assert uniform_events(response.SerializeToString()) == events_of(response.events, with_previous=False)
    response.canceled = True
    assert uniform_events(response.SerializeToString()) == []

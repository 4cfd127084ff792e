"""The budgets of a listener's watch streams."""

import pytest

from actcd.actors.messages.watch import StreamBlocked, StreamDrained
from actcd.actors.runtime.scheduler import unsliced
from actcd.actors.serve.watch_streams import COPIED_BYTES_MAX, WatchStreams
from actcd.core.mvcc.watch.budget import STREAM_BYTES_MAX, STREAM_BYTES_MIN
from actcd.core.mvcc.watch.frames import Frame
from tests.support.fakes import FakeMailbox, FakeStream


class StalledStream(FakeStream):
    def send(self, message):
        super().send(message[:1])
        self.unsent_bytes += len(message)


class StalledNativeStream(StalledStream):
    def send_pieces(self, pieces):
        self.send(b"".join(pieces))


@pytest.mark.parametrize("kind", [StalledStream, StalledNativeStream])
@pytest.mark.parametrize("size_bytes", [STREAM_BYTES_MAX, COPIED_BYTES_MAX + 1])
def test_a_message_is_built_only_when_the_earlier_ones_are_sent(kind, size_bytes):
    watch, stream, body = FakeMailbox(), kind(), [bytes(size_bytes)]
    streams = WatchStreams(watch, FakeMailbox(), 1, unsliced())
    number, heads = streams.open(stream), [b"a", b"b", b"c"]
    streams.send([Frame(number, head, body) for head in heads])
    for count in (1, 2, 3):
        assert stream.sent == heads[:count]
        stream.unsent_bytes = 0
        streams.drained(number)
    assert [type(message) for message in watch.messages] == [StreamBlocked, StreamDrained]


def test_a_crowd_of_stalled_streams_shares_a_budget_and_delays_no_other():
    streams = WatchStreams(FakeMailbox(), FakeMailbox(), 1, unsliced())
    stalled, prompt, body = [StalledStream() for _ in range(200)], FakeStream(), [bytes(10_000)]
    numbers = [streams.open(stream) for stream in (*stalled, prompt)]
    for _ in range(150):
        streams.send([Frame(number, b"h", body) for number in numbers])
    budget_bytes = 200 * (STREAM_BYTES_MIN + 10_001)
    assert sum(stream.unsent_bytes for stream in stalled) <= budget_bytes
    assert len(prompt.sent) == 150
    prompt.unsent_bytes = 10 * STREAM_BYTES_MIN
    streams.send([Frame(numbers[-1], b"h", body)])
    assert prompt.reading  # it has earned a larger budget

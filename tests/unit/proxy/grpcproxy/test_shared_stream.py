"""A client's side of the watch and keep-alive streams that the proxy shares."""

from actcd.net import supervision
from actcd.net.rpc import CRASHED
from actcd.proxy.grpcproxy.streams import SharedStream
from tests.support.fakes import FakeMailbox, FakeStream


def test_an_exception_while_sending_ends_only_that_stream(contained):
    stream, opened = FakeStream(), []
    stream.send = lambda _message: 1 / 0
    supervision.run(
        lambda: stream.finish(CRASHED),
        lambda: opened.append(SharedStream(None, None, 1, stream, None, FakeMailbox(), None)),
    )
    opened[0].send(b"event")
    assert stream.status == CRASHED
    assert [type(error) for error in contained] == [ZeroDivisionError]

"""The relay in front of grpcio: who a call belongs to, which calls wait, and what a connection leaves behind."""

import json
import socket
import stat
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import hpack
import pytest

from actcd.daemon.embed import StartError
from actcd.net.grpcio.admission import Admission
from actcd.net.grpcio.calls import WRITES_A_TURN, GrpcioStream, ListenerState
from actcd.net.grpcio.link import RESETS_A_TURN, Link
from actcd.net.grpcio.relayed_stream import RESPONSE_WINDOW_BYTES, RelayedStream
from actcd.net.http2 import frames
from actcd.net.http2.frames import DATA, END_STREAM, HEADERS, ErrorCode, frame
from actcd.testing import Node
from tests.e2e.api.echo_engine import WAIT_S, Engine, eventually, stream_stream, unary_unary

pytestmark = pytest.mark.e2e


class Caller:
    """HTTP/2 by hand. It never reads the server's SETTINGS, so its header blocks depend on each other."""

    def __init__(self, engine):
        self.link = socket.create_connection(("127.0.0.1", engine.port), WAIT_S)
        self._input, self._encoder, self._decoder = self.link.makefile("rb"), hpack.Encoder(), hpack.Decoder()
        self._stream_id = -1
        self.link.sendall(frames.PREFACE + frames.settings_frame({}))

    def call(self, method="Echo", message=b"", headers=(), raw=None):
        self._stream_id += 2
        fields = {":method": "POST", ":scheme": "http", ":authority": "test", ":path": f"/test.Echo/{method}"}
        block = self._encoder.encode({**fields, "content-type": "application/grpc", "te": "trailers", **dict(headers)})
        body = frame(DATA, END_STREAM, self._stream_id, len(message).to_bytes(5) + message if raw is None else raw)
        self.link.sendall(frames.header_frames(0, self._stream_id, block) + body)
        return self._stream_id

    def read(self):
        head, flags, stream_id = frames.FRAME_HEADER.unpack(self._input.read(9))
        kind, payload = head & 0xFF, self._input.read(head >> 8)
        return kind, flags, stream_id, dict(self._decoder.decode(payload)) if kind == HEADERS else payload

    def wait(self, *wanted):
        """Return the payload of the next frame with this kind and stream."""
        return next(payload for kind, _, stream, payload in iter(self.read, None) if (kind, stream) == wanted)

    def synchronize(self):
        self.link.sendall(frame(frames.PING, 0, 0, bytes(8)))
        self.wait(frames.PING, 0)

    def close(self):
        self._input.close()
        self.link.close()


@pytest.fixture
def engine():
    running = Engine("grpcio")
    yield running
    running.stop()
    assert running.faults.empty()


@pytest.fixture
def caller(engine):
    with closing(Caller(engine)) as caller:
        yield caller


@contextmanager
def full_queue():
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Admission, "admit", lambda _: None)
        yield


def links(engine):
    return engine.listener._grpcio.admission._links


def relays(engine):
    return list(engine.listener._server.connections)


def is_idle(engine):
    in_relays = any(each.queued_bytes or each.buffered_bytes or each.streams for each in relays(engine))
    return not (in_relays or any(each._streams for each in links(engine)) or engine.listener._grpcio.admission._queued)


def sees_own_address(engine):
    with closing(Caller(engine)) as caller:
        peer = json.loads(caller.wait(DATA, caller.call("Describe"))[5:])["peer"]
        caller.call("Never")  # is cut off
        return peer == f"127.0.0.1:{caller.link.getsockname()[1]}"


def test_connections_that_replace_each_other_keep_their_addresses_and_leave_nothing(engine):
    with ThreadPoolExecutor(40) as pool:
        assert all(pool.map(sees_own_address, [engine] * 400))
    eventually(lambda: is_idle(engine) and all(each.done for each in engine.service.held))


def test_without_proc_the_socket_is_in_a_private_folder_which_a_later_start_tidies(monkeypatch):
    with TemporaryDirectory(dir="/tmp") as name:
        parent = Path(name)
        monkeypatch.setattr("actcd.net.grpcio.address.DESCRIPTORS", parent / "missing")
        monkeypatch.setattr("actcd.net.grpcio.port.TEMPORARY_FOLDERS", [parent])
        (parent / f".actcd-work-{'0' * 8}-{'0' * 16}.part").mkdir()
        engine = Engine("grpcio")
        try:
            assert sees_own_address(engine)
            [folder] = filter(Path.is_dir, parent.iterdir())
            assert (stat.S_IMODE(folder.stat().st_mode), len(list(folder.iterdir()))) == (0o700, 1)
        finally:
            engine.stop()
        assert not list(parent.iterdir())


def test_a_call_that_expires_while_it_waits_is_not_served(engine, caller):
    with full_queue():
        late = caller.call("Never", headers={"grpc-timeout": "50m"})
        assert caller.wait(HEADERS, late)["grpc-status"] == "4"
    assert caller.wait(DATA, caller.call())
    assert not engine.service.held


def test_calls_that_are_cancelled_while_they_wait_are_not_served(engine, caller):
    caller.synchronize()
    with full_queue():
        for number in range(400):
            stream_id = caller.call("Never", bytes(16_000), {"number": str(number)})
            caller.link.sendall(frames.reset_frame(stream_id, ErrorCode.CANCEL))
        caller.synchronize()
    assert caller.wait(DATA, caller.call(message=b"x", headers={"number": "399"}))[5:] == b"x"
    assert not engine.service.held
    eventually(lambda: is_idle(engine))


def test_a_light_client_overtakes_a_burst(engine, caller):
    with closing(Caller(engine)) as light:
        for each in (caller, light):
            each.wait(DATA, each.call())
        with full_queue():
            for each, count in ((caller, 2000), (light, 1)):
                for _ in range(count):
                    each.call("Never", headers={"count": str(count)})
                each.synchronize()
        light.synchronize()
        eventually(lambda: len(engine.service.held) == 2001)
    assert [each.metadata["count"] for each in engine.service.held].index(["1"]) < 1500


@pytest.mark.parametrize("encoding", ["identity", "gzip", "deflate", "\x7f" * 20_000], ids=lambda each: each[:8])
def test_no_malformed_message_ends_the_link_that_others_share(engine, caller, encoding):
    caller.call("Never")
    eventually(lambda: engine.service.held)
    for raw in (b"", b"\0", b"\7\0\0\0\0", b"\1\0\0\0\1x", b"\0\xff\xff\xff\xffx", bytes(10), b"\0\0\0\0\2x"):
        for method in ("Echo", "Bidi"):
            stream_id = caller.call(method, headers={"grpc-encoding": encoding}, raw=raw)
            while "grpc-status" not in caller.wait(HEADERS, stream_id):
                pass
    with engine.channel() as channel:
        assert unary_unary(channel, "Echo").future(bytes(20 << 20), timeout=WAIT_S).code().name == "RESOURCE_EXHAUSTED"
    assert not engine.service.held[0].done


def test_a_link_without_stream_ids_is_replaced_and_closes_after_its_last_call(engine, caller):
    old = caller.call("Never")
    eventually(lambda: engine.service.held)
    [link] = links(engine)
    link._next_id = frames.STREAM_ID_MAX - 2
    for _ in range(5):
        assert caller.wait(DATA, caller.call())
    engine.loop.call_soon_threadsafe(engine.service.held[0].reply, b"old")
    assert caller.wait(DATA, old)[5:] == b"old"
    eventually(lambda: [each.is_closed for each in links(engine)] == [True, False])


def test_a_broken_link_fails_its_calls_and_is_replaced(engine, caller):
    old = caller.call("Never")
    eventually(lambda: engine.service.held)
    links(engine)[0]._socket.shutdown(socket.SHUT_RDWR)
    assert caller.wait(HEADERS, old)["grpc-status"] == "14"
    assert caller.wait(DATA, caller.call())
    eventually(lambda: engine.service.held[0].done)


def test_a_call_fails_if_the_link_cannot_connect_or_send_and_later_calls_succeed(engine, caller, monkeypatch):
    ours, theirs = socket.socketpair()
    ours.shutdown(socket.SHUT_WR)
    with theirs:
        for connect in (lambda _: ours, lambda _: socket.socket(fileno=1 << 30)):
            with monkeypatch.context() as patch:
                patch.setattr("actcd.net.grpcio.address.PrivateAddress.connect", connect)
                assert caller.wait(HEADERS, caller.call())["grpc-status"] == "14"
    assert caller.wait(DATA, caller.call())
    eventually(lambda: is_idle(engine))


def test_streams_that_are_not_read_do_not_hold_up_other_clients(engine, caller):
    for _ in range(20):
        caller.call("Count", b"[1000, 100000]")
    caller.synchronize()
    [relay] = relays(engine)
    eventually(lambda: all(each.unsent_bytes for each in list(relay.streams.values())))
    assert sees_own_address(engine)
    assert max(each.unsent_bytes for each in list(relay.streams.values())) <= RESPONSE_WINDOW_BYTES


def test_a_connection_with_too_many_waiting_calls_is_read_again_when_they_have_passed(engine, caller, monkeypatch):
    monkeypatch.setattr("actcd.net.grpcio.relay.WAITING_BYTES_MAX", 1000)
    caller.synchronize()
    [relay] = relays(engine)
    with full_queue():
        for _ in range(10):
            caller.call()
        eventually(lambda: not relay.transport.is_reading())
        last = caller.call()
    assert sees_own_address(engine)
    assert caller.wait(DATA, last)


def test_unread_responses_hold_up_further_calls_until_they_are_read(engine, caller, monkeypatch):
    monkeypatch.setattr("actcd.net.http2.lifecycle.QUEUED_BYTES_MAX", 100_000)
    caller.synchronize()
    last = [caller.call(message=bytes(16_000)) for _ in range(100)][-1]
    eventually(lambda: any(len(each.held) > 40 for each in relays(engine)))
    caller.link.sendall(frames.window_update_frame(0, 1 << 30))
    assert caller.wait(DATA, last)
    eventually(lambda: is_idle(engine))


def test_a_first_request_may_fill_the_announced_window_at_once(engine):
    with engine.channel() as channel:
        calls = [unary_unary(channel, "Echo").future(bytes(2_000_000), timeout=WAIT_S) for _ in range(20)]
        assert {len(each.result()) for each in calls} == {2_000_000}


def test_one_connection_serves_plain_http_and_grpc(caller):
    for _ in range(2):
        assert json.loads(caller.wait(DATA, caller.call(headers={"content-type": "text/plain"})))["size"] == 5
        assert caller.wait(DATA, stream_id := caller.call(message=b"x"))[5:] == b"x"
        assert caller.wait(HEADERS, stream_id) == {"grpc-status": "0", "grpc-message": ""}


@pytest.mark.parametrize(("method", "before"), [("Never", b""), ("Sum", b"\0\0\0\0\2\7\7")])
def test_a_message_with_an_unknown_flag_is_not_served_as_an_empty_one(engine, caller, method, before):
    trailers = caller.wait(HEADERS, caller.call(method, raw=before + b"\2\0\0\0\1x"))
    assert (trailers["grpc-message"], engine.service.held) == ("grpc: received unexpected payload format 2", [])


def test_the_uploads_of_one_connection_share_its_part_of_the_link(engine, caller, monkeypatch):
    with closing(Caller(engine)) as light:
        with monkeypatch.context() as patch:
            patch.setattr(Link, "flush", lambda _: None)
            for each, count in ((caller, 50), (light, 1)):
                for _ in range(count):
                    each.call(message=bytes(count))
                each.synchronize()
            eventually(lambda: [len(each._streams) for each in links(engine)] == [51])
        sizes = []
        monkeypatch.setattr(Link, "send_data", lambda *arguments: sizes.append(len(arguments[2]) - 5))
        engine.loop.call_soon_threadsafe(links(engine)[0].flush)
        eventually(lambda: len(sizes) == 51)
        assert sizes[:3] == [50, 1, 50]


@pytest.mark.parametrize(("is_same_connection", "method"), [(False, "Open"), (True, "Bidi")])
def test_the_response_of_another_connection_or_method_overtakes_a_crowd_of_streams(
    engine, caller, monkeypatch, is_same_connection, method
):
    waiting = engine.listener._grpcio._shared
    with closing(Caller(engine)) as other:
        with monkeypatch.context() as patch:
            patch.setattr(ListenerState, "_write_some", lambda _: None)
            for _ in range(200):
                caller.call("Open", b"event")
            eventually(lambda: sum(map(len, list(waiting._writers.values()))) == 200)
            (caller if is_same_connection else other).call(method, b"x")
            eventually(lambda: sum(map(len, list(waiting._writers.values()))) == 201)
        sizes = []
        monkeypatch.setattr(GrpcioStream, "write_now", lambda stream: sizes.append(stream.unsent_bytes - 5))
        engine.loop.call_soon_threadsafe(waiting._write_some)
        eventually(lambda: len(sizes) == 201)
    assert sizes.index(1) == WRITES_A_TURN


def test_the_streams_of_a_client_that_leaves_are_all_cancelled_but_only_some_in_each_write(engine, monkeypatch):
    reset_bytes = len(frames.reset_frame(1, ErrorCode.CANCEL))
    sizes, write = [], Link._write
    with closing(Caller(engine)) as leaving:
        for _ in range(200):
            leaving.wait(DATA, leaving.call("Open"))
        monkeypatch.setattr(Link, "_write", lambda link, data: (sizes.append(len(data)), write(link, data)))
    eventually(lambda: engine.service.ends.qsize() == 200 and is_idle(engine))
    assert max(sizes) < 2 * RESETS_A_TURN * reset_bytes


@pytest.mark.parametrize("piece_bytes", [1, 3, 7])
def test_messages_and_envelopes_may_be_split_anywhere(engine, monkeypatch, piece_bytes):
    def in_pieces(method):
        return lambda stream, data: all(
            method(stream, data[at : at + piece_bytes]) is not False for at in range(0, len(data), piece_bytes)
        )

    for name in ("pass_data", "_check_prefixes"):
        monkeypatch.setattr(RelayedStream, name, in_pieces(getattr(RelayedStream, name)))
    messages = [b"\7" * size for size in range(40)]
    with engine.channel(default_compression_algorithm=2) as channel:
        assert list(stream_stream(channel, "Bidi")(iter(messages), timeout=WAIT_S)) == messages
        assert list(stream_stream(channel, "Count")(iter([b"[50, 99]"]), timeout=WAIT_S)) == [bytes(99)] * 50


def test_a_member_without_a_place_for_the_socket_names_the_cause(monkeypatch):
    monkeypatch.setattr("actcd.net.grpcio.address._NAME", "missing/grpcio")
    with closing(Node(settings={"engine": "grpcio"})) as node, pytest.raises(StartError, match="its private socket"):
        node.start()

"""The relay in front of grpcio: who a call belongs to, which calls wait, and what a connection leaves behind."""

import json
import socket
import stat
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import hpack
import pytest

from actcd.net.grpcio.admission import ROUND_COUNT, Admission
from actcd.net.http2 import frames
from actcd.net.http2.frames import DATA, END_STREAM, HEADERS, RST_STREAM, WINDOW_UPDATE, ErrorCode, frame
from actcd.net.http2.stream import WIDE_WINDOW_BYTES
from tests.e2e.api.echo_engine import WAIT_S, Engine, eventually, unary_unary

pytestmark = pytest.mark.e2e


class Caller:
    """HTTP/2 by hand. It never reads the server's SETTINGS, so its header blocks depend on each other."""

    def __init__(self, engine):
        self.link = socket.create_connection(("127.0.0.1", engine.port), WAIT_S)
        self.window = frames.WINDOW_BYTES_DEFAULT
        self._input, self._encoder, self._decoder = self.link.makefile("rb"), hpack.Encoder(), hpack.Decoder()
        self._stream_id = -1
        self.link.sendall(frames.PREFACE + frames.settings_frame({}))

    def call(self, method="Echo", message=b"", headers=()):
        self._stream_id += 2
        fields = {":method": "POST", ":scheme": "http", ":authority": "test", ":path": f"/test.Echo/{method}"}
        block = self._encoder.encode({**fields, "content-type": "application/grpc", "te": "trailers", **dict(headers)})
        body = frame(DATA, END_STREAM, self._stream_id, len(message).to_bytes(5) + message)
        self.window -= len(body) - 9
        self.link.sendall(frames.header_frames(0, self._stream_id, block) + body)
        return self._stream_id

    def read(self):
        head, flags, stream_id = frames.FRAME_HEADER.unpack(self._input.read(9))
        kind, payload = head & 0xFF, self._input.read(head >> 8)
        self.window += int.from_bytes(payload) if (kind, stream_id) == (WINDOW_UPDATE, 0) else 0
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


def sees_own_address(engine):
    with closing(Caller(engine)) as caller:
        peer = json.loads(caller.wait(DATA, caller.call("Describe"))[5:])["peer"]
        caller.call("Never")  # is cut off
        return peer == f"127.0.0.1:{caller.link.getsockname()[1]}"


def test_connections_that_replace_each_other_keep_their_addresses_and_leave_nothing(engine):
    with ThreadPoolExecutor(40) as pool:
        assert all(pool.map(sees_own_address, [engine] * 400))
    eventually(lambda: not engine.listener._grpcio.links.relays and all(each.done for each in engine.service.held))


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
        caller.synchronize()
        time.sleep(0.1)
        began_s = time.monotonic()
        caller.call("Never", headers={"grpc-timeout": "1H"})
        caller.synchronize()
        read_s = time.monotonic()
        time.sleep(2)
    caller.call()
    assert caller.wait(HEADERS, late)["grpc-status"] == "4"
    eventually(lambda: engine.service.held)
    [served] = engine.service.held
    assert began_s - 1 < served.deadline_s - 3600 < read_s + 1.9, "its wait counts"


def test_calls_that_are_cancelled_while_they_wait_are_not_served_and_return_their_window(engine, caller):
    caller.synchronize()
    assert caller.window == WIDE_WINDOW_BYTES
    with full_queue():
        for number in range(400):
            while caller.window < 16_005:
                caller.read()
            stream_id = caller.call("Never", bytes(16_000), {"number": str(number)})
            caller.link.sendall(frames.reset_frame(stream_id, ErrorCode.CANCEL))
        caller.synchronize()
    assert caller.wait(DATA, caller.call(message=b"x", headers={"number": "399"}))[5:] == b"x"
    assert not engine.service.held
    assert caller.window <= WIDE_WINDOW_BYTES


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


def test_calls_that_grpcio_rejects_unreported_do_not_block_later_ones(caller):
    for _ in range(3 * ROUND_COUNT):
        caller.call(headers={"te": "other"})
    assert caller.wait(DATA, caller.call(message=b"x"))[5:] == b"x"


def test_unread_responses_hold_up_further_calls_until_they_are_read(engine, caller, monkeypatch):
    monkeypatch.setattr("actcd.net.http2.lifecycle.QUEUED_BYTES_MAX", 100_000)
    last = [caller.call(message=bytes(16_000)) for _ in range(100)][-1]
    relays = engine.listener._grpcio.links.relays
    eventually(lambda: any(len(each.held) > 80 for each in list(relays.values())))
    caller.link.sendall(frames.window_update_frame(0, 1 << 30))
    assert caller.wait(DATA, last)
    eventually(lambda: not any(each.queued_bytes or each.streams or each.held for each in relays.values()))


def test_a_first_request_may_fill_the_announced_window_at_once(engine):
    with engine.channel() as channel:
        calls = [unary_unary(channel, "Echo").future(bytes(2_000_000), timeout=WAIT_S) for _ in range(20)]
        assert {len(each.result()) for each in calls} == {2_000_000}


def test_each_change_of_settings_is_acknowledged_once_and_limits_grpcio(caller):
    caller.wait(DATA, caller.call())
    caller.link.sendall(frames.settings_frame({frames.SETTINGS_INITIAL_WINDOW_SIZE: 7}))
    caller.call(message=b"abcdef")
    seen = [caller.read()]
    while seen[-1][0] != DATA:
        seen.append(caller.read())
    assert ([each[1] for each in seen if each[0] == frames.SETTINGS], seen[-1][3][5:]) == ([frames.ACK], b"ab")


def test_plain_http_after_grpc_is_told_to_use_another_connection(caller):
    caller.call()
    plain = caller.call(headers={"content-type": "text/plain"})
    assert int.from_bytes(caller.wait(RST_STREAM, plain)) == ErrorCode.HTTP_1_1_REQUIRED
    assert caller.wait(DATA, caller.call())

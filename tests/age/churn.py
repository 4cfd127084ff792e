"""The clients of one member. They come and go as fast as they can, and equally many are there after each step."""

import random
import time
from collections import Counter, deque
from contextlib import ExitStack

from actcd.net.http2 import frames
from actcd.proto import rpc_pb2 as pb
from tests.age import traffic
from tests.e2e.life.site import PASSWORD

WATCHING_CONNECTIONS, STREAMS_EACH = 10, 150
IDLE_CONNECTIONS = 100
KEY_COUNT = 500
ROUTES = [call._replace(is_answered=False) for call in traffic.ROUTES if "defragment" not in call.path.lower()]
"""A defragmentation would hide the growth of files."""


class Churn(ExitStack):
    def __init__(self, target, seed):
        super().__init__()
        self.target, self.counts, self._chance = target, Counter(), random.Random(seed)
        self._watching, self._idle = deque(), deque()
        self.callback(lambda: [link.close() for link in (*self._watching, *self._idle)])

    def run(self, seconds):
        end_s = time.monotonic() + seconds
        while time.monotonic() < end_s or len(self._idle) < IDLE_CONNECTIONS:
            self.log_in()
            for _ in range(3):
                self._replace_streams()
                self._call()
            self._replace_connections()
            self._end_oddly()

    def log_in(self):
        answer = self.target._replace(token="").post("auth/authenticate", name="root", password=PASSWORD)
        self.target = self.target._replace(token=answer.get("token", self.target.token))  # unless there is an election

    def _send(self, requests, *, is_open):
        """Return a new connection with a call for each method and message, after all their responses have begun."""
        link, out = self.target.connect(for_grpc=True), [traffic.OPENING]
        for number, (method, message) in enumerate(requests):
            timeout = f"{self._chance.randrange(3_600_000, 99_999_999)}{self._chance.choice('mmmSH')}"
            block = traffic.grpc_block(f"/etcdserverpb.{method}", {**self.target.login, "grpc-timeout": timeout})
            body = traffic.prefixed(message.SerializeToString())
            out.append(traffic.http2_stream(2 * number + 1, block, body, is_open=is_open))
        link.sendall(b"".join(out))
        waiting = set(range(1, 2 * len(requests), 2))
        with link.makefile("rb") as reader:
            while waiting:
                kind, stream, block = traffic.read_frame(reader)
                if kind == frames.HEADERS and stream in waiting:
                    waiting.remove(stream)
                    self.counts["failed" if b"grpc-status" in block else "streams" if is_open else "calls"] += 1
        return link

    def _replace_streams(self):
        keys = [self._chance.randbytes(8) for _ in range(STREAMS_EACH - 10)]
        requests = [("Watch/Watch", pb.WatchRequest(create_request={"key": key})) for key in keys]
        requests += [("Lease/LeaseKeepAlive", pb.LeaseKeepAliveRequest(ID=traffic.LEASE))] * 10
        self._watching.append(self._send(requests, is_open=True))
        if len(self._watching) > WATCHING_CONNECTIONS:
            self._watching.popleft().close()

    def _replace_connections(self):
        for _ in range(20):
            self._idle.append(self._send([("KV/Range", pb.RangeRequest(key=b"k"))], is_open=False))
            self.counts["connections"] += 1
            if len(self._idle) > IDLE_CONNECTIONS:
                self._idle.popleft().close()

    def _call(self):
        """Overwrite and read keys, and log in. Create keys with new names, whose leases are revoked or expire."""
        keys = [b"age/%d" % self._chance.randrange(KEY_COUNT) for _ in range(50)]
        requests = [("KV/Put", pb.PutRequest(key=key, value=self._chance.randbytes(500))) for key in keys]
        requests += [("KV/Range", pb.RangeRequest(key=key)) for key in keys]
        requests += [("Auth/Authenticate", pb.AuthenticateRequest(name="root", password=PASSWORD))] * 3
        leases = [self._chance.getrandbits(62) for _ in range(10)]
        for lease in leases:
            requests.append(("Lease/LeaseGrant", pb.LeaseGrantRequest(ID=lease, TTL=1 if lease % 4 == 0 else 86_400)))
            requests.append(("KV/Put", pb.PutRequest(key=b"owned/%d" % lease, lease=lease)))
        requests += [("Lease/LeaseRevoke", pb.LeaseRevokeRequest(ID=lease)) for lease in leases if lease % 4]
        self._send(requests, is_open=False).close()

    def _end_oddly(self):
        for call in self._chance.sample(ROUTES, 3):
            call.make(self.target, self._chance.choice(traffic.ENDS))
        traffic.fail_handshakes(self.target.port)

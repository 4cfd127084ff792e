"""Sends one odd request of each kind. Each method returns whether the request has succeeded."""

import gzip
import json

from tests.fuzz.odd import wire
from tests.fuzz.odd.messages import JSONS, NUMBERS, TEXTS, Messages
from tests.fuzz.odd.surface import CONSOLE_CALLS, HEADERS, JSON_PATHS, METHODS, PAGES

WEIGHTS = {"Txn": 60, "Put": 30, "Range": 24, "Watch": 12, "RangeStream": 9, "LeaseGrant": 9, "DiskUsage": 6}
WEIGHTS |= dict.fromkeys(("Defragment", "Snapshot", "AuthDisable", "Top"), 1)
DRAWN = [path for path, method in METHODS.items() for _ in range(WEIGHTS.get(method.name, 3))]
ENDLESS = {"Watch", "Observe", "Lock", "Campaign", "Top", "MoveLeader"}
UPGRADE = {"host": "127.0.0.1", "connection": "upgrade", "upgrade": "websocket", "sec-websocket-version": "13"}
UPGRADE |= {"sec-websocket-key": "A" * 22 + "=="}
LAST_FRAMES = [b"", b"", b"\x88\x81\0\0\0\0\xff", b"\x88\x84\0\0\0\0\xff\xff\xff\xff", b"\x89\x80\0\0\0\0"]
CONSOLE_FIELDS = ["key", "range_end", "before", "revision", "name", "password", "prefix", "since", "depth", "\\ud800"]


class Sender(Messages):
    def __init__(self, seed, closed_port, grpc_port, http_port, page_ports):
        super().__init__(seed, closed_port)
        self._grpc_port, self._http_port, self._page_ports = grpc_port, http_port, page_ports
        self.logins = [{}]

    def grpc(self, path):
        bodies = [self.damaged(self.as_protobuf(each), path, 0.1) for each in self._messages(path)]
        headers, is_zipped, wait_s = self._headers(0.15), self.chance(0.05), _wait_s(path)
        if is_zipped:
            bodies = [self.damaged(gzip.compress(each, mtime=0), path, 0.3) for each in bodies]
            headers["grpc-encoding"] = "gzip"
        path += self.pick(TEXTS) if self.chance(0.01) else ""
        return wire.call(self._grpc_port, path, bodies, headers, wait_s, is_zipped)[0] == 0

    def json(self, path):
        body = b"".join(self._texts(path)) + b" " * self.pick([0] * 9 + [70_000])  # a worker parses large bodies
        return self._http(self._http_port, JSON_PATHS.get(path, "/v3/none"), body, self._headers(0.4), _wait_s(path))

    def websocket(self, path):
        frames = b""
        for text in self._texts(path):
            frames += bytes([self.pick([0x81] * 9 + [1, 0x80, 0x82]), 0xFF]) + len(text).to_bytes(8) + bytes(4) + text
        head = wire.head("GET", JSON_PATHS.get(path, "/v3/none"), UPGRADE | self._headers(0.3))
        sent = head + self.damaged(frames + self.pick(LAST_FRAMES), path, 0.2)
        return wire.exchange(self._http_port, sent, 0.015)[9:12] == b"101"

    def console(self, path):
        name, body = path.rpartition(".")[2], self._texts(path)[0]
        if self.chance(0.6):
            values = [*JSONS, *map(json.dumps, TEXTS + NUMBERS), *['"YQ=="'] * 30]
            fields = [f'"{each}":{self.pick(values)}' for each in self.random.sample(CONSOLE_FIELDS, self.pick([1, 2]))]
            name, body = self.pick(CONSOLE_CALLS), "{" + ",".join(fields) + "}"
        headers = {"content-type": "application/json"} | self._headers(0.2)
        return self._http(self._http_port, f"/console/api/{name}", body, headers, 0.03)

    def page(self, path):
        query = f"?{self.pick(['exclude', 'verbose', 'fam', 'serializable'])}={self.pick(TEXTS)}"
        page = self.pick(PAGES) + self.pick(["", "", self.pick(TEXTS), query])
        bodies = [b"", self.as_protobuf(self._messages(path)[0]), f'{{"revision":{self.pick(JSONS + NUMBERS)}}}']
        method = self.pick(["GET"] * 4 + ["POST", "POST", "HEAD", "OPTIONS", "CONNECT"])
        return self._http(self.pick(self._page_ports), page, self.pick(bodies), self._headers(0.6), 0.1, method)

    def _messages(self, path):
        method = METHODS[path]
        return [self.of(method.input_type) for _ in range(self.random.randint(1, 6) if method.client_streaming else 1)]

    def _texts(self, path):
        texts = [self.as_json(each, self.pick([0, 0.1, 0.5])) for each in self._messages(path)]
        return [self.damaged(wire.raw(each), path, 0.1) for each in texts]

    def _headers(self, odd_share):
        headers = dict(self.pick(self.logins))
        while self.chance(odd_share):
            name = self.pick(HEADERS)
            is_token = name.endswith(("token", "authorization")) and self.chance(0.6)
            headers[name] = self.jwt() if is_token else self.pick(TEXTS)
        return headers

    def _http(self, port, path, body, headers, wait_s, method="POST"):
        if self.chance(0.6):
            return wire.http(port, path, body, headers, wait_s, method)[0] == 200
        pseudo = {":method": method, ":authority": headers.pop("host", "127.0.0.1")}
        return wire.http2(port, path, wire.raw(body), pseudo | headers, wait_s)[0].get(b":status") == b"200"


def _wait_s(path):
    return 0.015 if METHODS[path].name in ENDLESS else 0.2

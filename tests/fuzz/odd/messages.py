"""Seeded messages with odd values, as protobuf and as JSON. A message is a list of fields with their values."""

import base64
import json
from random import Random

from google.protobuf.descriptor import FieldDescriptor

from actcd.core.wire.varint import varint
from tests.fuzz.odd.wire import raw

NUMBERS = [
    sign * (1 << bits) + off for bits in (7, 31, 32, 53, 62, 63, 64) for sign in (1, -1) for off in (-2, -1, 0, 1)
]
NUMBERS += [9_000_000_000, 9_000_000_001, -1, -2]
TEXTS = ["", " ", "\0", "a\0b", "\udcff", "caf\udce9", "\udced\udca0\udc80", "²", "٣", "\uff11S"]
TEXTS += ["\udcb5S", "😀", "\u202e", "\u2028"]
TEXTS += ["%s%n{0}{", "%", "%ff", "%00", "%ed%a0%80", "../..", "\x1b[2J", "a\nb", '"\\', "<b>"]
TEXTS += ["[", "[::1", "a.²", "a.1", "a.b.c"]
TEXTS += ["9" * 4400, "x" * 5000, "a." + "9" * 20, "nan", "inf", "-1", "1e999", "3.6", "3.².0"]
TEXTS += ["true", "gzip", "9" * 18 + "H", "1n", "1m"]
KEYS = [b"a", b"b", b"c", b"a/1", b"a/2", b"q/a", b"q/b", b"j/a", b"y/a", b"z", b"\0"]
KEYS += [b"\xff", b"\xff\xff", b"a\0", b"a\xff"]
KEYS += [b"/", b"/" * 1500, b"j/\xff", b"q/\xed\xa0\x80", b"k" * 33000]
JSONS = ['"\\ud800"', '"a\\udc80"', '"\\"\\ud800"', "null", "true", "[]", "{}"]
JSONS += ["[null]", '{"\\ud800":1}', "NaN", '"NaN"', "-Infinity"]
JSONS += ["1e400", "0e999999999999999999", "1e-999999999999999999", "1e99999999999999999999"]
JSONS += ["-0", "1.5", "9" * 4400, '"null"', "[256]"]
JSONS += ["[" * 990 + "]" * 990, "[" * 5000, '"' + "[" * 5000 + '"']
JSONS += ['{"a":' * 400 + "1" + "}" * 400, '"="', '{"port":"\\ud800"}']
VALUES = [*map(raw, JSONS), b"a: !!int x", b"a: !!bool x", b"a: 0x_", b"? [a]\n: b"]
VALUES += [b"a: !!set x", b'a: "\\UFFFFFFFF"', b"\xff"]
URLS = ["http://127.0.0.1:{}", "http://[127.0.0.1]:{}", "http://[::1:{}", "http://127.0.0.1:{}0000", "unix://[{}", ""]
"""Members dial peer URLs, so these are malformed, or name a closed port of the test."""


class Messages:
    def __init__(self, seed, closed_port):
        self.random = Random(seed)
        self.pick = self.random.choice
        self.revision = 1
        self._closed_port = closed_port

    def chance(self, share):
        return self.random.random() < share

    def of(self, kind, depth=0):
        if "peerURLs" in kind.fields_by_name:
            given = {"peerURLs": [self.pick(URLS).format(self._closed_port)], "isLearner": True}
            return [(field, given.get(field.name, 1)) for field in kind.fields]
        chosen = [self.pick(each.fields) for each in kind.oneofs]
        share = self.pick([0.1, 0.3, 0.6]) if len(kind.fields) > 4 else 0.8
        plain = [each for each in kind.fields if not each.containing_oneof and depth < 7]
        chosen += [each for each in plain if self.chance(0.98 if each.name == "key" else share)]
        return [(field, self._values(field, depth)) for field in chosen]

    def _values(self, field, depth):
        if field.is_repeated:
            return [self._value(field, depth) for _ in range(self.random.randint(1, 3))]
        return self._value(field, depth)

    def _value(self, field, depth):
        match field.type:
            case FieldDescriptor.TYPE_MESSAGE:
                return self.of(field.message_type, depth + 1)
            case FieldDescriptor.TYPE_BYTES:
                return self.pick(VALUES + [b"{}"] * 20 if field.name == "value" else KEYS[:10] * 3 + KEYS)
            case FieldDescriptor.TYPE_STRING:
                return self.pick(TEXTS if self.chance(0.5) else ["u", "v"])
            case FieldDescriptor.TYPE_BOOL:
                return True
            case FieldDescriptor.TYPE_ENUM if self.chance(0.9):
                return self.pick(field.enum_type.values).number
        near = [0, 1, 2, 3, self.revision, self.revision - 2, self.revision + 1]
        return self.pick(NUMBERS if self.chance(0.4) else near)

    def as_protobuf(self, message):
        out = b""
        for field, given in message:
            for each in given if field.is_repeated else [given]:
                if field.type == FieldDescriptor.TYPE_DOUBLE:  # NaN, -Infinity or 0
                    out += varint(field.number << 3 | 1) + bytes(6) + self.pick([b"\xf8\x7f", b"\xf0\xff", b"\0\0"])
                elif isinstance(each, int):
                    out += varint(field.number << 3) + varint(each % (1 << 64))
                else:
                    body = self.as_protobuf(each) if isinstance(each, list) else raw(each)
                    out += varint(field.number << 3 | 2) + varint(len(body)) + body
        return out

    def as_json(self, message, odd_share):
        def one(field, each):
            if self.chance(odd_share) and field.name not in {"peerURLs", "isLearner"}:
                text = json.dumps(self.pick(TEXTS), ensure_ascii=self.chance(0.5))
                return self.pick(JSONS) if self.chance(0.6) else text
            if isinstance(each, list):
                return self.as_json(each, odd_share)
            return json.dumps(base64.b64encode(each).decode() if isinstance(each, bytes) else each)

        def whole(field, given):
            return f"[{','.join(one(field, each) for each in given)}]" if field.is_repeated else one(field, given)

        return "{" + ",".join(f'"{field.name}":{whole(field, given)}' for field, given in message) + "}"

    def damaged(self, data, path, share):
        if "Member" in path or not self.chance(share):  # a damaged URL could name another host
            return data
        at = self.random.randrange(len(data) + 1)
        inserted = self.pick([b"", self.random.randbytes(1), b"\xff" * 11, b"{" * 200, data])
        return data[:at] + inserted + data[at + self.pick([0, 1, 1 << 20]) :]

    def jwt(self):
        heads = [f'{{"alg":"HS256","{name}":{self.pick(JSONS)}}}' for name in ("alg", "kid", "crit", "b64") * 5]
        parts = self.pick(JSONS + heads), "{}", "x"
        return ".".join(base64.urlsafe_b64encode(raw(each)).decode().rstrip("=") for each in parts)

"""Seeded unusual JSON, sent to actcd and the newest etcd. Both refuse it, or both read the same request from it."""

import json
import re
from base64 import b64encode, urlsafe_b64encode
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from random import Random

import pytest

from tests.e2e import releases
from tests.e2e.auth_client import CHEAP, PASSWORD, AuthClient
from tests.e2e.client import connect
from tests.e2e.differential import seeds
from tests.e2e.harness import actcd
from tests.e2e.web_socket import CLOSE, opened

pytestmark = [pytest.mark.e2e, pytest.mark.reference]

REQUESTS_COUNT = 1500
OTHER_TYPES = (b"null", b"true", b"7", b'"7"', b'""', b'"null"', b"[]", b"[97]", b"[null]", b"{}", b"NaN", b'"true"')
CHARACTERS = (
    *(b"a", b"\\n", b"\\\\", b"\\/", b"\\u0041", b"ud800", b"\\ud83d\\ude00", "é\ufffd".encode(), b"\x7f"),
    *(b"\\ud800", b"\\uDC00", b"\xff", b"\xe2\x82", b"\xed\xa0\x80", b"\t", b"\\x"),
)


class Texts:
    """Makes JSON in which most parts are valid."""

    def __init__(self, seed):
        self.chance = Random(seed)

    def rarely(self, usual, *others):
        return self.chance.choice(others) if self.chance.random() < 0.08 else usual

    def string(self):
        return b'"%b"' % b"".join(self.rarely(self.chance.choice(CHARACTERS[:9]), *CHARACTERS) for _ in range(3))

    def base64(self):
        pick = self.chance.choice
        text = pick((b64encode, urlsafe_b64encode))(self.chance.randbytes(pick(range(1, 8))))
        text = pick((text, text.rstrip(b"=")))
        for _ in range(pick((0, 0, 0, 1, 2))):
            at = self.chance.randint(0, len(text))
            text = text[:at] + pick((b"\n", b"\r\n", b"\n" * 4, b"=", b"-", b"/", b" ", b"B")) + text[at:]
        return json.dumps(text.decode()).encode()

    def number(self):
        pick = self.chance.choice
        text = self.rarely(b"", b"-", b"+") + self.rarely(pick((b"0", b"1", b"20")), b"", b"01", b"%d" % 2**63)
        text += pick((b"", b"", b"", b".0", b".5", b".001", b".")) + pick((b"", b"", b"e1", b"E+3", b"e-1"))
        text = self.rarely(text, b"0e99", b"0.001e21", b"0.01e20", b"1e99999999999", b"%d" % (2**63 - 1), b"1_0")
        return pick((text, b'"%b"' % self.rarely(text, b" " + text, text + b" ", text + b"x")))

    def object(self, **fields):
        members = []
        for name, value in fields.items():
            camel = re.sub(r"_(.)", lambda found: found[1].upper(), name)
            member = b'"%b":%b' % (self.rarely(name, camel, name.upper()).encode(), self.rarely(value, *OTHER_TYPES))
            members += self.rarely([member], [], [member, member], [member, b'"%b":null' % camel.encode()])
        members += self.rarely([], [b"%b:[%b]" % (self.string(), self.string())], [b""])
        self.chance.shuffle(members)
        return self.rarely(b"{%b}" % b",".join(members), *OTHER_TYPES) if members else b"{}"

    def put(self):
        return self.object(key=b'"YQ=="', value=self.base64(), prev_kv=b"true")

    def request(self):
        """Return a path and a body. The response, or the next one, shows how the body was read."""
        match self.chance.choice(("put", "put", "txn", "lease", "range", "role")):
            case "put":
                return "kv/put", self.rarely(b"", b"\n ", b"\xef\xbb\xbf") + self.put() + self.rarely(
                    b"", b"\xff", b"{}"
                )
            case "txn":
                result = self.chance.choice((b'"GREATER"', b'"LESS"', b'"less"', b"1", b"2.0", b'"2"'))
                compare = self.object(key=b'"YQ=="', result=result, version=self.number())
                success = self.object(request_put=self.put())
                return "kv/txn", self.object(compare=b"[%b]" % compare, success=b"[%b]" % success)
            case "lease":
                return "lease/timetolive", self.object(ID=self.number())
            case "range":
                return "kv/range", self.object(key=self.base64(), range_end=b'"AA=="', limit=self.number())
            case _:
                return "auth/role/add", self.object(name=self.string())


def post(connection, path, body):
    """Return the status and the content, without the header and the text of an error."""
    connection.request("POST", f"/v3/{path}", body)
    response = connection.getresponse()
    content = json.loads(response.read(), object_hook=lambda found: found | {"header": None})
    return response.status, content if response.status == 200 else content["code"]


@pytest.mark.parametrize("seed", seeds([1, 2]))
def test_unusual_json_has_the_effect_that_it_has_in_etcd(make_server, seed):
    texts, refused_count = Texts(seed), 0
    with ExitStack() as stack:
        servers = [make_server(program, {"unsafe-no-fsync": True}) for program in (actcd(), releases.etcd())]
        connections = [stack.enter_context(closing(HTTPConnection(each.endpoint, timeout=40))) for each in servers]
        for path, body in [*(texts.request() for _ in range(REQUESTS_COUNT)), ("auth/role/list", b"{}")]:
            ours, theirs = (post(connection, path, body) for connection in connections)
            assert ours == theirs, (path, body)
            refused_count += ours[0] == 400
    assert 0.2 < refused_count / REQUESTS_COUNT < 0.8


@pytest.mark.parametrize("seed", seeds([1]))
def test_values_may_be_cut_into_messages_between_any_tokens(make_server, seed):
    def renewed(server):
        chance, messages = Random(seed), [b""]
        for number in range(1, 200):
            for token in (b"{", b'"a"', b":", rb'"}\"{"', b",", b'"ID"', b":", b"%d" % number, b"}"):
                messages[-1] += token
                messages += [b""] * chance.choice((0, 0, 0, 0, 1, 2))
        with opened(server, "/v3/lease/keepalive") as client:
            for message in messages:
                client.send(message)
            return [client.json()["result"]["ID"] for _ in range(1, 200)]

    assert renewed(make_server()) == renewed(make_server(releases.etcd()))


def test_close_codes_and_the_cookie_are_treated_as_in_etcd(make_server):
    def story(server):
        told = []
        for code in (0, 999, 1000, 1003, 1004, 1005, 1006, 1007, 1013, 1014, 1015, 2999, 3000, 4999, 5000):
            with opened(server, "/v3/watch") as client:
                client.send(code.to_bytes(2), CLOSE)
                told.append(client.receive()[1][:2])
        with connect(server.endpoint) as stubs:
            users = AuthClient(server, stubs)
            users.set_up()
            token = users.log_in("user", PASSWORD)
        for cookie in (f"token={token}", f'a=b; token="{token}"', f"Token={token}", f"token=x; token={token}"):
            with opened(server, "/v3/watch", Cookie=cookie) as client:
                client.send(b'{"create_request":{"key":"%b"}}' % b64encode(b"k/1"))
                told.append("cancel_reason" in client.json()["result"])
        return told

    assert story(make_server(actcd(), CHEAP)) == story(make_server(releases.etcd(), CHEAP))

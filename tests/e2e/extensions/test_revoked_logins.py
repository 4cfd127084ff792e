"""A token from before a change of its password reaches no route of an extension."""

import json
from queue import SimpleQueue

import grpc
import pytest

from actcd.extension import RequestMessage, stream
from actcd.testing import Node
from tests.e2e.extensions.helpers import WAIT_S, ask, entry
from tests.e2e.extensions.shop import Shop

pytestmark = pytest.mark.e2e


class Chat(Shop):
    @stream("/shop.Shop/Chat")
    def chat(self, opened, message):
        if isinstance(message, RequestMessage):
            self.node.send_to_client(opened, message.payload)


@pytest.mark.parametrize("tokens", ["simple", "jwt,priv-key={},sign-method=HS256"])
def test_pages_calls_and_open_streams_refuse_it(tokens, tmp_path):
    def login(password):
        body = json.dumps({"name": "ann", "password": password})
        return json.loads(ask(node, "/v3/auth/authenticate", "POST", body)[1])["token"]

    (tmp_path / "key").write_text("k" * 40)
    settings, said = {"auth-token": tokens.format(tmp_path / "key")}, SimpleQueue()
    with (
        Node(extensions=[entry(Chat)], auth=True, settings=settings) as node,
        grpc.insecure_channel(node.endpoint) as channel,
    ):
        node.client.admin.add_user("ann", "old")
        old = login("old")
        options = {"metadata": [("token", old)], "timeout": WAIT_S}
        chat = channel.stream_stream("/shop.Shop/Chat")(iter(said.get, None), **options)
        for other in ("bob", "eve"):  # changes of other users do not end the stream
            said.put(b"hello")
            assert next(chat) == b"hello"
            node.client.admin.add_user(other, "password")
        node.client.admin.change_password("ann", "new")
        said.put(b"hello")
        said.put(None)
        with pytest.raises(grpc.RpcError, match="invalid auth token"):
            next(chat)
        refusal = ask(node, "/v3/kv/range", "POST", '{"key": "YQ=="}', old)
        assert ask(node, "/open/", "PUT", "1", old) == refusal
        with pytest.raises(grpc.RpcError, match=json.loads(refusal[1])["message"]):
            channel.unary_unary("/shop.Shop/Read")(b"", **options)
        assert ask(node, "/open/", "PUT", "1", login("new"))[0] == 201

"""Likely mistakes of an extension cause one warning each. Those that would cost a protection are refused."""

import re
import subprocess
from functools import wraps

import pytest
from google.protobuf.wrappers_pb2 import StringValue

from actcd import Client
from actcd.actors.extensions.declarations import read_declarations
from actcd.client.errors import EtcdError
from actcd.extension import ExtensionActor, Response, page, stream
from actcd.testing import ExtensionError, Node
from tests.e2e.extensions.helpers import ask, entry, logged
from tests.e2e.harness import ACTCD, Server, actcd, running, wait_for

pytestmark = pytest.mark.e2e


def hiding(method):
    return lambda self, argument: method(self, argument)  # noqa: PLW0108 - the wrapper is the subject


def wrapping(method):
    return wraps(method)(hiding(method))


class Mistaken(ExtensionActor):
    @page("/items/{name}")
    @page("/items/<int:number>/parts")
    @page("/items/:name")
    @page("/items/*")
    @page("/items:search")
    def item(self, _request):
        return "item"

    @page("/pair")
    def pair(self, _request):
        return "missing", 404

    @wrapping
    @page("/right")
    def right(self, _request):
        return Response("missing", 404)

    @page("/data")
    @hiding
    def data(self, _request):
        return ["tea", 404]

    @stream("/mistaken.Mistaken/Echo")
    def echo(self, _opened, _message):
        return b"never sent"


def test_each_mistake_is_logged_once():
    with Node(extensions=[entry(Mistaken)]) as node:
        assert [ask(node, path)[0] for path in ("/right", "/data")] == [404, 200]
        handlers = re.findall(r"handler=(\w+)", "\n".join(logged(node, "extension-mistake")))
    assert handlers == ["item"]
    advice = [text for name, text in read_declarations(Mistaken, None).mistakes if name == "item"]
    assert advice == ["a page's path has no placeholders; use '/items/', and read request.path"] * 4


def test_a_result_that_is_not_understood_fails_its_request():
    with Node(extensions=[entry(Mistaken)]) as node:
        assert ask(node, "/pair")[0] == 500
        with pytest.raises(ExtensionError, match=r"return Response\(body, status\)"):
            node.check_extensions()
        with pytest.raises(EtcdError, match="echo raised TypeError"):
            list(node.client.stream("/mistaken.Mistaken/Echo", StringValue(), response=StringValue))
        with pytest.raises(ExtensionError, match="send_to_client"):
            node.check_extensions()


@pytest.mark.parametrize(("prefix", "keyword"), [("/services/*", "required"), ("/services/", "require")])
def test_a_schema_that_would_check_nothing_is_refused_and_the_running_one_stays(tmp_path, prefix, keyword):
    def settings(prefix, keyword):
        options = {"prefix": prefix, "schema": {keyword: ["port"]}}
        return {"extensions": [{"actor": "actcd.extensions.schemas:SchemaActor", "options": options}]}

    cause = "no wildcards" if "*" in prefix else "did you mean required?"
    with running(Server(actcd(), tmp_path, settings("/services/", "required"))) as server:
        server.settings = settings(prefix, keyword)
        server.arguments()
        wait_for(lambda: cause in server.log_path.read_text(), 60.0, "the member refuses the file")
        with Client(server.endpoint, timeout=60.0) as client, pytest.raises(EtcdError, match="SchemaActor refuses"):
            client.put("/services/a", "{}")
        checked = subprocess.run([*ACTCD, "check-config", server.file], capture_output=True, text=True, check=False)
        assert (checked.returncode, cause in checked.stdout + checked.stderr) == (1, True)
        server.stop()
        assert server.launch().wait(60.0) == 1
        assert cause in server.log_tail().splitlines()[-1]

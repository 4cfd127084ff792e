"""Likely mistakes of an extension cause one warning each, and the extension runs as it is written."""

import re
from functools import wraps

import pytest

from actcd.actors.extensions.declarations import read_declarations
from actcd.extension import ExtensionActor, Refused, Response, guard, page
from actcd.testing import Node
from tests.e2e.extensions.helpers import ask, entry, logged

pytestmark = pytest.mark.e2e


def hiding(method):
    return lambda self, argument: method(self, argument)  # noqa: PLW0108 - the wrapper is the subject


def wrapping(method):
    return wraps(method)(hiding(method))


class Base(ExtensionActor):
    @hiding
    @guard("/flags/")
    def hidden_guard(self, _write):
        raise Refused("no")


class Mistaken(Base):
    @guard("/flags/*")
    def pattern(self, _write):
        raise Refused("no")

    @hiding
    @page("/hidden")
    def hidden_page(self, _request):
        return "hidden"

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
        return "tea", 3


def test_each_mistake_is_logged_once():
    with Node(extensions=[entry(Mistaken)]) as node:
        assert node.client.put("/flags/a", "on")
        assert [ask(node, path)[0] for path in ("/pair", "/pair", "/right", "/data")] == [200, 200, 404, 200]
        handlers = re.findall(r"handler=(\w+)", "\n".join(logged(node, "extension-mistake")))
        (doubt,) = logged(node, "config-doubtful-value")
    assert "the guard pattern: a prefix has no wildcards" in doubt
    assert sorted(handlers) == ["hidden_guard", "hidden_page", "item", "pair"]
    advice = [text for name, text in read_declarations(Mistaken, None).mistakes if name == "item"]
    assert advice == ["a page's path has no placeholders; use '/items/', and read request.path"] * 4

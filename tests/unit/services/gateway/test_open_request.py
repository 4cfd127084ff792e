"""The ends of JSON objects are found, however their bytes arrive, and many of them do not hold the loop."""

from types import SimpleNamespace

import pytest

from actcd.net.open_body import OpenBody
from actcd.services.gateway.open_request import ObjectSplitter, OpenRequest

OBJECTS = [b"{}", rb'{"a}": "\"{", "b": [{"c": "\\"}]}', b'{\n"ID": 1\n}']


@pytest.mark.parametrize("size", [1, 2, 3, 7, 1000])
def test_objects_are_split_in_pieces_of_any_size(size):
    splitter, data, found, body = ObjectSplitter(), bytearray(), [], b"".join(OBJECTS) + b" \r\n".join([b"", *OBJECTS])
    for at in range(0, len(body), size):
        data += body[at : at + size]
        while text := splitter.take(data, is_complete=False):
            found.append(text)
    assert (found, data) == (OBJECTS * 2, b"")


@pytest.mark.parametrize(("text", "is_complete"), [(b"nonsense", False), (b"[{}", False), (b'{"a', True)])
def test_other_text_goes_to_the_parser(text, is_complete):
    assert ObjectSplitter().take(bytearray(text), is_complete=is_complete) == text


def test_many_messages_are_spread_over_turns():
    body, texts, got, turns = OpenBody(100, lambda: None), [b'{"ID":%d}' % each for each in range(1000)], [], []
    stream = SimpleNamespace(has_backlog=False, more=got.append, half_close=lambda: got.append(None))
    request = OpenRequest(
        body, stream, SimpleNamespace(done=False), lambda text, then, _: then([text]), lambda _, go: turns.append(go)
    )
    body.add(b"".join(texts), True)
    turns.append(request.go_on)
    while turns:
        count = len(got)
        turns.pop()()
        assert len(got) - count < 100
    assert got == [*texts, None]

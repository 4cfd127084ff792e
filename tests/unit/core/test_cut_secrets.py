"""Texts that are cut before they reach the log show no part of a secret."""

from types import SimpleNamespace

import pytest

from actcd.actors.extensions.checks import STATUS_BYTES_MAX, checked_status
from actcd.core.printable import LOGGED_KEY_BYTES_MAX, logged_key, shortened
from actcd.core.secret import shown_beginning, shown_part, without_secrets
from actcd.extensions.schema_checks import REASON_CHARACTERS_MAX, _described
from actcd.net.rpc import Code, Status
from actcd.proto.rpc_pb2 import AuthUserGetRequest, RangeRequest
from actcd.services.interceptors.request_stringer import KEY_BYTES_MAX, request_to_string

URL = f"https://app:{'Z' * 40}@db"
CUTS = {
    "middle": (100, lambda text: shortened(text, 200)),
    "key": (LOGGED_KEY_BYTES_MAX, lambda text: logged_key(text.encode())),
    "key of a request": (KEY_BYTES_MAX, lambda text: request_to_string(RangeRequest(key=text.encode()))),
    "name in a request": (4 * KEY_BYTES_MAX, lambda text: request_to_string(AuthUserGetRequest(name=text))),
    "reason of a guard": (STATUS_BYTES_MAX, lambda text: checked_status(Status(Code.ABORTED, text)).message),
    "reason of a schema": (
        REASON_CHARACTERS_MAX,
        lambda text: _described(SimpleNamespace(message=text, kind=None, instance_path=())),
    ),
}


@pytest.mark.parametrize("place", CUTS)
def test_a_password_is_hidden_wherever_the_cut_falls(place):
    kept, cut = CUTS[place]
    for shift in range(len(URL) + 1):
        edge = " " * (kept - shift)
        assert "Z" not in without_secrets(cut(edge + URL + " " * 1000 + URL + edge))


def test_the_longest_secrets_are_recognized_across_a_cut():
    url, key = f"https://{'Z' * 128}:{'Z' * 256}@db", f"BEGIN PRIVATE KEY\n{'Z' * 15_000}\nEND PRIVATE KEY, more"
    assert shown_part(url, 0, 9) == "https://<redacted>"
    assert shown_part(key, 15_000, len(key)) == "<redacted>, more"


def test_the_text_around_secrets_stays():
    text = "a://u:p@b c://u:p@d"
    assert [shown_part(text, *part) for part in ((0, 4), (7, 14), (6, 15))] == [
        "a://",
        "@b c://",
        "<redacted>@b c://<redacted>",
    ]
    assert [shown_beginning(b"\xff://u:p@b", size) for size in (8, 9)] == [b"\xff://<redacted>@", b"\xff://u:p@b"]

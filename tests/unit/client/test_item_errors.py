"""A value that cannot be decoded is named by its key, in an error of the usual type."""

import json

import pytest

from actcd.client.items import Event, Item


@pytest.mark.parametrize(
    ("value", "read", "kind"),
    [
        (b"{step: 10}", lambda item: item.json(), json.JSONDecodeError),
        (b'"\xff"', lambda item: item.json(), UnicodeDecodeError),
        (b"\xff", lambda item: item.text, UnicodeDecodeError),
    ],
)
def test_the_error_names_the_key_and_the_revision_but_not_the_value(value, read, kind):
    item = Item("/plans/checkout", value, 7, 2, 3, 0)
    for each in (item, Event(*item, False, None)):
        with pytest.raises(kind, match=r"/plans/checkout\S* at revision 7") as raised:
            read(each)
        assert "step" not in str(raised.value)

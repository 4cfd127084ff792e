"""The headers of a page's request."""

from actcd.actors.extensions.headers import Headers


def test_look_ups_ignore_case_and_the_names_stay_in_lower_case():
    headers = Headers({"x-id": "a"})
    assert [headers["X-Id"], headers.get("X-ID"), headers.copy().pop("X-Id")] == ["a"] * 3
    assert "X-Id" in headers
    assert headers.setdefault("X-Id", "b") == "a"
    assert headers.get("Other", "none") == "none"
    assert headers == {"x-id": "a"}


def test_a_name_that_the_extension_adds_is_found():
    headers = Headers()
    headers["X-Own"] = "a"
    assert headers["X-Own"] == "a"

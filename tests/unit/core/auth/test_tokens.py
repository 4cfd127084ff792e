"""Simple tokens: their users, their lifetime and their end."""

from __future__ import annotations

from random import Random

import pytest

from actcd.core.auth.rules import NO_RULES
from actcd.core.auth.tokens import SimpleTokens, TokenAssigned, TokensDropped, index_of, token_of
from actcd.services.tokens.provider import SimpleTokenProvider

TTL_S = 10.0


def tokens(*held: str) -> SimpleTokens:
    """Return tokens that were assigned at time 0. The user is the part before the dash."""
    made = SimpleTokens(TTL_S)
    for token in held:
        made.take(TokenAssigned(token, token.split("-")[0]), 0.0)
    return made


def test_a_token_stands_for_its_user() -> None:
    """Only the complete token is valid."""
    made = tokens("joe-1", "ann-1")
    assert made.user_of("joe-1", 1.0) == "joe"
    assert made.user_of("ann-1", 1.0) == "ann"
    assert made.user_of("joe-", 1.0) is None
    assert made.user_of("", 1.0) is None


def test_use_prolongs_a_token() -> None:
    """Each use restarts the token's lifetime, so a busy client need not log in again."""
    made = tokens("joe-1")
    for now_s in (9.0, 18.0, 27.0):
        assert made.user_of("joe-1", now_s) == "joe"
    assert made.user_of("joe-1", 37.0) is None
    assert len(made) == 0


def test_unused_tokens_are_removed() -> None:
    """Abandoned tokens must not fill the memory."""
    made = tokens("joe-1", "ann-1")
    made.user_of("ann-1", 5.0)
    made.expire(10.0)
    assert len(made) == 1
    assert made.user_of("ann-1", 11.0) == "ann"


def test_dropping() -> None:
    """A changed password revokes the user's tokens. Disabling auth revokes all."""
    made = tokens("joe-1", "joe-2", "ann-1")
    made.take(TokensDropped("joe"), 1.0)
    assert [made.user_of(token, 1.0) for token in ("joe-1", "joe-2", "ann-1")] == [None, None, "ann"]
    made.take(TokensDropped(None), 1.0)
    assert len(made) == 0


def test_use_elsewhere_counts() -> None:
    """A client may change from one listener of a member to another."""
    here, there = tokens("joe-1", "ann-1"), tokens("joe-1", "ann-1")
    here.user_of("joe-1", 8.0)
    used_s = here.take_used()
    assert used_s == {"joe-1": 8.0}
    assert here.take_used() == {}
    there.prolong({**used_s, "nobodys": 9.0})
    assert there.user_of("ann-1", 11.0) is None
    assert there.user_of("nobodys", 11.0) is None
    assert there.user_of("joe-1", 17.0) == "joe"
    there.prolong(used_s)
    assert there.user_of("joe-1", 26.0) == "joe"


def test_reports_of_old_use_do_not_prolong_a_token() -> None:
    """Listeners report the use of tokens to each other. Its own report must not make a listener prolong a token."""
    made = tokens("joe-1")
    made.user_of("joe-1", 1.0)
    made.prolong(made.take_used())
    assert made.user_of("joe-1", 11.0) is None


@pytest.mark.parametrize(
    ("token", "index"),
    [
        ("abc.5", 6),
        (token_of("word", 18446744073709551615), 18446744073709551615),
        ("abc", None),
        (".5", None),
        ("abc.", None),
        ("abc.x", None),
        ("abc.-5", None),
        ("abc.5.6", None),
        ("abc.٣", None),
        ("abc." + "9" * 5000, None),
        ("", None),
    ],
)
def test_the_index_in_a_token(token: str, index: int | None) -> None:
    """The token names the index that a member must have applied to know it. Malformed numbers are ignored."""
    assert index_of(token) == index


def test_the_older_form_of_a_token_is_the_same_token() -> None:
    """It has the index of its own entry, so no later entry is awaited. Uses of either form extend the life of both."""
    provider = SimpleTokenProvider(SimpleTokens(10.0), Random(1))
    assert provider.ready_at("word.7") == 8
    provider.take(TokenAssigned(token_of("word", 7), "ann"), 0.0)
    assert provider.ready_at("word.7") == 0
    assert provider.identify("word.7", NO_RULES, 9.0).user == provider.identify("word.6", NO_RULES, 18.0).user == "ann"
    assert provider.identify("word.8", NO_RULES, 18.0) is provider.identify("word.5", NO_RULES, 18.0) is None
    provider.take(TokensDropped("ann"), 18.0)
    assert provider.identify("word.7", NO_RULES, 18.0) is None

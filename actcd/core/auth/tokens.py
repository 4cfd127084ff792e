"""Simple tokens: their users and expiry.

Entries of the log assign tokens. Each member keeps them only in memory, so they end with its process. A token consists
of a random word from the proposal, a dot, and the index before that of the entry. This is etcd's format since 3.5.3,
and it must be the same on all members. Earlier releases of etcd hand out the entry's own index; that form is accepted,
too.

The time is passed in as monotonic seconds. Behaviour: section Auth of the etcd v3 API.
"""

from __future__ import annotations

from itertools import takewhile
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping

WORD_LENGTH = 16
LETTERS = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
_INDEX_DIGITS_MAX = 20


class TokenAssigned(NamedTuple):
    """An entry has assigned *token* to *user*."""

    token: str
    user: str


class TokensDropped(NamedTuple):
    """An entry has invalidated the tokens of *user*, or of all users if it is None."""

    user: str | None


TokenEvent = TokenAssigned | TokensDropped


def token_of(word: str, index: int) -> str:
    """Return the token that the entry at *index* creates from its *word*."""
    return f"{word}.{index - 1}"


def index_of(token: str) -> int | None:
    """Return the index of the entry that created *token*, or None if its format is wrong."""
    word, dot, digits = token.partition(".")
    if not word or not dot or not digits.isascii() or not digits.isdigit() or len(digits) > _INDEX_DIGITS_MAX:
        return None
    return int(digits) + 1


def is_well_formed(token: str) -> bool:
    """Whether a member may have issued *token*."""
    return token.find(".") == WORD_LENGTH and index_of(token) is not None


def _from_older_form(token: str) -> str:
    index = index_of(token)
    return "" if index is None else token_of(token.partition(".")[0], index - 1)


class SimpleTokens:
    """The valid tokens and their users. Belongs to one listener."""

    def __init__(self, ttl_s: float) -> None:
        """Tokens expire *ttl_s* seconds after their last use."""
        self._ttl_s = ttl_s
        self._users: dict[str, str] = {}
        self._ends_s: dict[str, float] = {}
        """Roughly in the order of their expiry: a token that is used moves to the end."""
        self._used_s: dict[str, float] = {}

    def __len__(self) -> int:
        return len(self._users)

    def __contains__(self, token: str) -> bool:
        return token in self._users or _from_older_form(token) in self._users

    def take(self, event: TokenEvent, now_s: float) -> None:
        """Apply a change from the log."""
        match event:
            case TokenAssigned(token, user):
                self._users[token] = user
                self._ends_s[token] = now_s + self._ttl_s
            case TokensDropped(None):
                self._users.clear()
                self._ends_s.clear()
            case TokensDropped(user):
                for token in [token for token, holder in self._users.items() if holder == user]:
                    self._forget(token)

    def user_of(self, token: str, now_s: float) -> str | None:
        """Return the user of *token* and extend its life, or return None if it is invalid."""
        user = self._users.get(token)
        if user is None:
            token = _from_older_form(token)
            user = self._users.get(token)
        if user is None:
            return None
        if self._ends_s[token] <= now_s:
            self._forget(token)
            return None
        del self._ends_s[token]
        self._ends_s[token] = now_s + self._ttl_s
        self._used_s[token] = now_s
        return user

    def take_used(self) -> Mapping[str, float]:
        """Return when each token was last used since the last call, so that other listeners extend its life, too."""
        used_s, self._used_s = self._used_s, {}
        return used_s

    def prolong(self, used_s: Mapping[str, float]) -> None:
        """Extend the lives of tokens that were used at other listeners. Invalid ones stay invalid."""
        for token, at_s in used_s.items():
            if token in self._users:
                self._ends_s[token] = max(self._ends_s.pop(token), at_s + self._ttl_s)

    def expire(self, now_s: float) -> None:
        """Remove expired tokens."""
        for token in list(takewhile(lambda each: self._ends_s[each] <= now_s, self._ends_s)):
            self._forget(token)

    def _forget(self, token: str) -> None:
        del self._users[token]
        del self._ends_s[token]

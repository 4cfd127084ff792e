"""The kinds of tokens: simple ones, signed ones (services/tokens/jwt.py), or none.

Each listener has its own provider.  A provider maps tokens to users; core/auth/rules.py defines their permissions.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol, override

from actcd.core.auth.rules import AuthInfo, AuthRules
from actcd.core.auth.tokens import LETTERS, WORD_LENGTH, SimpleTokens, index_of, is_well_formed
from actcd.core.errors import AuthFailed

if TYPE_CHECKING:
    from collections.abc import Mapping
    from random import Random

    from actcd.core.auth.tokens import TokenEvent

_NO_TOKENS: Mapping[str, float] = {}


class JwtKeyError(Exception):
    """The keys for signed tokens are unusable.  The text is for the operator, and is etcd's where it has one."""


class TokenProvider(Protocol):
    """Creates and checks the tokens of one listener.  Times are in monotonic seconds."""

    def make_word(self) -> str:
        """Return the random part of a simple token, whose log entry completes it; empty if `sign` creates the token."""

    def sign(self, user: str, revision: int) -> str:
        """Return a token for a login verified at auth *revision*.  Runs on a worker's thread.  Raises an EtcdError."""

    def ready_at(self, token: str) -> int:
        """Return the applied index that `identify` needs to check *token*."""

    def identify(self, token: str, rules: AuthRules, now_s: float) -> AuthInfo | None:
        """Return the identity of *token*; None if it is invalid."""

    def expired_user(self, token: str) -> str | None:
        """For a *token* that `identify` has rejected: its user, or "" if unknown.  None if expiry is not the cause."""

    def take(self, event: TokenEvent, now_s: float) -> None:
        """Apply a change of the tokens by the log."""

    def take_used(self) -> Mapping[str, float]:
        """Return the last use of each token since the previous call, if other listeners have to know it."""

    def prolong(self, used_s: Mapping[str, float]) -> None:
        """Record uses of tokens at another listener."""

    def tick(self, now_s: float) -> None:
        """Do periodic work.  Called about once per second."""


class SimpleTokenProvider(TokenProvider):
    """Tokens that every member learns from the log.  See core/auth/tokens.py and TokenProvider."""

    def __init__(self, tokens: SimpleTokens, random: Random) -> None:
        """*random* must be cryptographically secure."""
        self._tokens = tokens
        self._random = random

    @override
    def make_word(self) -> str:
        return "".join(self._random.choices(LETTERS, k=WORD_LENGTH))

    @override
    def sign(self, user: str, revision: int) -> str:
        raise AssertionError(user)  # the log creates these tokens

    @override
    def ready_at(self, token: str) -> int:
        # A member that is behind must not reject a new token.
        return 0 if token in self._tokens else index_of(token) or 0

    @override
    def identify(self, token: str, rules: AuthRules, now_s: float) -> AuthInfo | None:
        user = self._tokens.user_of(token, now_s)
        return None if user is None else AuthInfo(user, rules.revision)

    @override
    def expired_user(self, token: str) -> str | None:
        return "" if is_well_formed(token) else None  # a token leaves no trace after its expiry, or a restart

    @override
    def take(self, event: TokenEvent, now_s: float) -> None:
        self._tokens.take(event, now_s)

    @override
    def take_used(self) -> Mapping[str, float]:
        return self._tokens.take_used()

    @override
    def prolong(self, used_s: Mapping[str, float]) -> None:
        self._tokens.prolong(used_s)

    @override
    def tick(self, now_s: float) -> None:
        self._tokens.expire(now_s)


class StatelessTokenProvider(TokenProvider):
    """Base class for tokens that the log does not contain."""

    @override
    def make_word(self) -> str:
        return ""

    @override
    def ready_at(self, token: str) -> int:
        return 0

    @override
    def expired_user(self, token: str) -> str | None:
        return None

    @override
    def take(self, event: TokenEvent, now_s: float) -> None:
        pass

    @override
    def take_used(self) -> Mapping[str, float]:
        return _NO_TOKENS

    @override
    def prolong(self, used_s: Mapping[str, float]) -> None:
        pass


class NopTokenProvider(StatelessTokenProvider):
    """No tokens: only a certificate identifies a user.  See TokenProvider."""

    @override
    def sign(self, user: str, revision: int) -> str:
        raise AuthFailed  # as in etcd

    @override
    def identify(self, token: str, rules: AuthRules, now_s: float) -> AuthInfo | None:
        return None

    @override
    def tick(self, now_s: float) -> None:
        pass

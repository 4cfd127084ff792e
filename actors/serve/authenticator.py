"""Identifies the clients of one listener by token or client certificate."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.actors.messages.serve import AuthUpdate, TokensUsed
from actcd.core.auth.rules import ANONYMOUS, NO_RULES, AuthInfo
from actcd.core.errors import EtcdError, InvalidAuthToken
from actcd.services.interceptors.auth import certified_name, token_in

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.messages.apply import ApplyMessage
    from actcd.actors.runtime.address import Address
    from actcd.net.rpc import Context
    from actcd.services.tokens.provider import TokenProvider

TOKENS_WAITING_MAX: Final = 1000
"""Maximum number of calls that wait for the entry that assigns their token."""

TOKENS_TICK_S: Final = 1.0
"""Interval in which expired tokens are removed and other listeners are notified of those in use (etcd's interval)."""


class Authenticator:
    """Belongs to the listener's thread. *now_s* returns monotonic seconds."""

    def __init__(
        self,
        tokens: TokenProvider,
        apply: Address[ApplyMessage],
        now_s: Callable[[], float],
        timeout_s: float,
        *,
        client_cert_auth: bool,
    ) -> None:
        self.rules = NO_RULES
        """As of the entries that this member has applied."""
        self.tokens = tokens
        self._apply = apply
        self._now_s = now_s
        self._timeout_s = timeout_s
        self._client_cert_auth = client_cert_auth
        self._applied_index = 0
        self._waiting: list[tuple[float, Context, Callable[[AuthInfo], None], Callable[[EtcdError], None]]] = []
        """Calls whose token is assigned by an entry that is not applied yet, with the time until which they wait."""
        self._tick_due_s = 0.0

    def identify(self, context: Context, then: Callable[[AuthInfo], None], refuse: Callable[[EtcdError], None]) -> None:
        """Call *then* with the client's identity: from its token, or from its certificate if it has none.

        If the entry that assigns the token is not applied yet, the call waits for it.
        """
        token = token_in(context.metadata)
        if token is None:
            name = certified_name(context) if self._client_cert_auth else None
            then(ANONYMOUS if name is None else AuthInfo(name, self.rules.revision))
            return
        now_s = self._now_s()
        if self.tokens.ready_at(token) > self._applied_index and len(self._waiting) < TOKENS_WAITING_MAX:
            self._waiting.append((now_s + self._timeout_s, context, then, refuse))
            return
        identity = self.tokens.identify(token, self.rules, now_s)
        if identity is None:
            refuse(InvalidAuthToken())
        else:
            then(identity)

    def follow(self, update: AuthUpdate) -> None:
        """Adopt the current rules, and apply changes of tokens."""
        self.rules = update.rules
        now_s = self._now_s()
        for event in update.tokens:
            self.tokens.take(event, now_s)

    def set_applied(self, index: int) -> None:
        """Identify the waiting calls whose entry is applied now."""
        self._applied_index = index
        if not self._waiting:
            return
        waiting, self._waiting = self._waiting, []
        for end_s, context, then, refuse in waiting:
            token = token_in(context.metadata)
            if token is not None and self.tokens.ready_at(token) > index:
                self._waiting.append((end_s, context, then, refuse))  # with the same deadline as before
            else:
                self.identify(context, then, refuse)

    def tick(self, now_s: float) -> None:
        """Reject tokens whose entry was not applied in time, and notify the other listeners of tokens in use."""
        while self._waiting and self._waiting[0][0] <= now_s:
            self._waiting.pop(0)[3](InvalidAuthToken())
        if now_s >= self._tick_due_s:
            self._tick_due_s = now_s + TOKENS_TICK_S
            self.tokens.tick(now_s)
            used = self.tokens.take_used()
            if used:
                self._apply.tell(TokensUsed(used))

"""Identifies the clients of one listener by token or client certificate."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.actors.messages.serve import AuthUpdate, TokensUsed
from actcd.core.auth.rules import ANONYMOUS, NO_RULES, AuthInfo
from actcd.core.errors import EtcdError, InvalidAuthToken, UserNotFound
from actcd.net import supervision
from actcd.services.concurrency.inner import InnerContext
from actcd.services.interceptors.auth import certified_name, token_in
from actcd.services.interceptors.refusals import REFUSALS, RefusalLog

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

    from actcd.actors.messages.apply import ApplyMessage
    from actcd.actors.runtime.address import Address
    from actcd.actors.serve.reads import ServerReads
    from actcd.net.rpc import Context, Status
    from actcd.services.tokens.provider import TokenProvider

TOKENS_WAITING_MAX: Final = 1000
"""Maximum number of calls that wait for the entry that assigns their token."""

TOKENS_TICK_S: Final = 1.0
"""Interval in which expired tokens are removed and other listeners are notified of those in use (etcd's interval)."""


class _Waiting:
    """A call whose token names an entry that is not applied yet. Implements services.server.ReadWaiter."""

    def __init__(
        self, peer: str, token: str, end_s: float, then: Callable[[AuthInfo], None], refuse: Callable[[EtcdError], None]
    ) -> None:
        self.peer = peer
        self.token = token
        self.end_s = end_s
        self.then = then
        self.refuse = refuse
        self.owner = supervision.owner()
        self.done = False

    def fail(self, status: Status) -> None:
        """Keep waiting after a failed read, because the entry may still arrive."""


class Authenticator:
    """The rules of auth and the tokens. Belongs to the listener's thread. *now_s* returns monotonic seconds."""

    def __init__(
        self,
        tokens: TokenProvider,
        apply: Address[ApplyMessage],
        reads: ServerReads,
        now_s: Callable[[], float],
        timeout_s: float,
        logger: structlog.stdlib.BoundLogger,
        *,
        client_cert_auth: bool,
    ) -> None:
        self.rules = NO_RULES
        """The rules of auth, as of the entries that this member has applied."""
        self.tokens = tokens
        self._apply = apply
        self._reads = reads
        self._now_s = now_s
        self._timeout_s = timeout_s
        self._refusals = RefusalLog(logger, now_s)
        self._client_cert_auth = client_cert_auth
        self._applied_index = 0
        self._waiting: dict[_Waiting, None] = {}
        """The calls that wait for their token's entry, in the order of their arrival."""
        self._tick_due_s = 0.0

    def identify(self, context: Context, then: Callable[[AuthInfo], None], refuse: Callable[[EtcdError], None]) -> None:
        """Call *then* with the client's identity: from its token, or from its certificate if it has none.

        If the entry that assigns the token is not applied yet, the call waits for it, but only until all
        committed entries are applied: the token may be from before a restore, which begins a new log.
        """
        if isinstance(context, InnerContext) and context.caller.user:
            then(AuthInfo(context.caller.user, self.rules.revision))
            return
        token = token_in(context.metadata)
        if token is None:
            name = certified_name(context) if self._client_cert_auth else None
            then(ANONYMOUS if name is None else AuthInfo(name, self.rules.revision))
            return
        if self.tokens.ready_at(token) > self._applied_index and len(self._waiting) < TOKENS_WAITING_MAX:
            self._wait(_Waiting(context.peer, token, self._now_s() + self._timeout_s, then, refuse))
        else:
            self._check(token, then, refuse)

    def _wait(self, call: _Waiting) -> None:
        self._waiting[call] = None
        self._reads.read(call, lambda _: self._end_wait(call))

    def _end_wait(self, call: _Waiting) -> None:
        call.done = True
        del self._waiting[call]
        supervision.run(call.owner, self._check, call.token, call.then, call.refuse)

    def _check(self, token: str, then: Callable[[AuthInfo], None], refuse: Callable[[EtcdError], None]) -> None:
        identity = self.tokens.identify(token, self.rules, self._now_s())
        if identity is None:
            refuse(InvalidAuthToken())
        else:
            then(identity)

    def note_refusal(self, context: Context, error: EtcdError, key: bytes = b"") -> None:
        """See EtcdServer. The caller is identified again, so that successful requests need not keep its name."""
        if not self.rules.enabled or not isinstance(error, REFUSALS):
            return
        if isinstance(error, InvalidAuthToken):
            expired = self.tokens.expired_user(token_in(context.metadata) or "")
            user, has_expired = expired or "", expired is not None
        else:
            user, has_expired = self._user_of(context), False
        if isinstance(error, UserNotFound) and user in self.rules.users:
            return  # the missing user is not the caller, but the subject of its request
        self._refusals.note(error, user, context.peer, context.method, key, has_expired=has_expired)

    def _user_of(self, context: Context) -> str:
        if isinstance(context, InnerContext) and context.caller.user:
            return context.caller.user
        token = token_in(context.metadata)
        if token is None:
            return (certified_name(context) or "") if self._client_cert_auth else ""
        identity = self.tokens.identify(token, self.rules, self._now_s())
        return "" if identity is None else identity.user

    def follow(self, update: AuthUpdate) -> None:
        """Adopt the current rules, and apply changes of tokens."""
        self.rules = update.rules
        now_s = self._now_s()
        for event in update.tokens:
            self.tokens.take(event, now_s)

    def set_applied(self, index: int) -> None:
        """Identify the waiting calls whose entry is applied now."""
        self._applied_index = index
        if self._waiting:
            for call in [each for each in self._waiting if self.tokens.ready_at(each.token) <= index]:
                self._end_wait(call)

    def tick(self, now_s: float) -> None:
        """Reject tokens whose entry was not applied in time, and notify the other listeners of tokens in use."""
        for call in [each for each in self._waiting if each.end_s <= now_s]:
            self._end_wait(call)
        if now_s >= self._tick_due_s:
            self._tick_due_s = now_s + TOKENS_TICK_S
            self.tokens.tick(now_s)
            used = self.tokens.take_used()
            if used:
                self._apply.tell(TokensUsed(used))

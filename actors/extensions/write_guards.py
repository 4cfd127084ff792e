"""Holds a listener's writes below guarded prefixes until their guards have decided, and applies the guards' policies.

Apply never asks a guard, because members without it, and etcds, must get the same results.
"""

from __future__ import annotations

from collections import Counter
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.actors.extensions.verdicts import verdict_in
from actcd.actors.messages.extension import Caller, WriteRequest
from actcd.core.apply.auth import check_delete, check_put, check_txn
from actcd.core.apply.guarded import touches
from actcd.core.errors import EtcdError
from actcd.core.metrics import Sample
from actcd.core.prefixes import CURSORS
from actcd.core.printable import logged_key
from actcd.core.wire import tags
from actcd.net import supervision
from actcd.net.rpc import OK, Code, Status
from actcd.proto.rpc_pb2 import DeleteRangeRequest, PutRequest, TxnRequest
from actcd.services.extension_routes import AUTHOR
from actcd.services.interceptors.auth import deny
from actcd.services.interceptors.request_keys import key_of_write
from actcd.services.rpc.kv import no_lease

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    import structlog

    from actcd.actors.extensions.backend import SupervisorBackend
    from actcd.actors.messages.extension_supervisor import Requester
    from actcd.core.auth.rules import AuthInfo, AuthRules
    from actcd.net.rpc import Call
    from actcd.services.extension_routes import Guard
    from actcd.services.server import EtcdServer

FAILURES: Final = frozenset((Code.UNAVAILABLE, Code.INTERNAL))
"""The codes of a guard that has not decided."""


class _Write(NamedTuple):
    call: Call
    request: WriteRequest
    metadata: Mapping[str, Sequence[str]]
    """That of a call which an extension has made; empty for clients, who must not claim an author or a verdict."""
    then: Callable[[], None]


class _Asked(NamedTuple):
    write: _Write
    guard: Guard
    cancel_timer: Callable[[], None]
    owner: supervision.Owner | None


class WriteGuards:
    """Belongs to the listener's thread."""

    def __init__(self, node: EtcdServer, backend: SupervisorBackend, logger: structlog.stdlib.BoundLogger) -> None:
        self._guards: Sequence[Guard] = ()
        self._asked: dict[Requester, _Asked] = {}
        self._node = node
        self._backend = backend
        self._logger = logger
        self._counts: Counter[tuple[str, str]] = Counter()
        """The number of checked writes for each (extension, result)."""

    def replace(self, guards: Sequence[Guard]) -> None:
        """Use *guards* from now on. Waiting writes begin again, so that each passes all guards of one configuration."""
        self._guards = guards
        for requester, asked in list(self._asked.items()):
            self._withdraw(requester)
            supervision.run(asked.owner, self._begin, asked.write)

    def check(
        self, call: Call, tag: bytes, body: bytes, identity: AuthInfo, is_inside: bool, then: Callable[[], None]
    ) -> None:
        """Call *then* if the write may be proposed, or else reject *call*. *is_inside*: an extension has made it."""
        metadata = call.metadata if is_inside else {}
        if AUTHOR in metadata and tag == tags.ENTRY_PUT and touches(tag, body, (CURSORS.encode(),)):
            then()  # a guard of all keys must not keep extensions from storing their cursors
            return
        request = WriteRequest(0, tag, body, Caller(call.peer, identity))
        write = _Write(call, request, metadata, then)

        def ask_if_permitted(_view: object) -> None:
            if (denial := _denial(self._node.auth, request)) is None:
                self._begin(write)
            else:
                deny(self._node, call, key_of_write(tag, body), denial)

        # Users without the permission neither occupy a guard, nor see its messages.
        if _denial(self._node.auth, request) is None:
            self._begin(write)
        else:  # another member may just have granted it
            self._node.reads.read(call, ask_if_permitted)

    def samples(self) -> list[Sample]:
        return [Sample("actcd_extension_guarded_writes_total", count, key) for key, count in self._counts.items()]

    def _begin(self, write: _Write) -> None:
        tag, body = write.request.tag, write.request.body
        others = (each for each in self._guards if str(each.number) not in write.metadata.get(AUTHOR, ()))
        self._ask(write, [each for each in others if touches(tag, body, each.prefixes)])

    def _ask(self, write: _Write, guards: Sequence[Guard]) -> None:
        if not guards:
            write.then()
            return
        guard = guards[0]
        if (known := verdict_in(write.metadata, guard.number)) is not None:
            self._follow(write, guards, known)
            return

        def decide(verdict: Status) -> None:
            self._withdraw(requester)
            self._follow(write, guards, verdict)

        def give_up() -> None:
            decide(Status(Code.UNAVAILABLE, f"no answer within {guard.timeout_s:g} s"))

        _, cancel_timer = self._node.call_later(guard.timeout_s, give_up)
        requester = self._backend.ask_guard(guard.number, write.request, decide)
        self._asked[requester] = _Asked(write, guard, cancel_timer, supervision.owner())
        write.call.when_cancelled(partial(self._withdraw, requester))

    def _follow(self, write: _Write, guards: Sequence[Guard], verdict: Status) -> None:
        """Reject the write by the *verdict* of the first of *guards*, or ask the others."""
        refusal = self._refusal(guards[0], verdict, write)
        if refusal is not None:
            write.call.fail(refusal)
        else:
            self._ask(write, guards[1:])

    def _withdraw(self, requester: Requester) -> None:
        if (asked := self._asked.pop(requester, None)) is not None:
            asked.cancel_timer()
            self._backend.withdraw(asked.guard.number, requester)

    def _refusal(self, guard: Guard, verdict: Status, write: _Write) -> Status | None:
        """Count and log *verdict*. Return the status for the client; None if the write goes on."""
        if verdict == OK:
            self._counts[guard.name, "accepted"] += 1
            return None
        has_failed = verdict.code in FAILURES
        passes = guard.report_only or (has_failed and guard.allows_on_failure)
        key = guard.name, "failed" if has_failed else "reported" if passes else "refused"
        self._counts[key] += 1
        caller = write.request.caller
        fields = {"extension": guard.name, "user": caller.identity.user, "remote": caller.peer}
        if has_failed:
            fields["key"] = logged_key(key_of_write(write.request.tag, write.request.body))
            self._logger.warning("a guard could not check a write", **fields, error=verdict.message, allowed=passes)
        elif passes:
            self._logger.warning("a guard would refuse a write", **fields, reason=verdict.message)
        if passes:
            return None
        if has_failed:  # not UNAVAILABLE, after which clients cannot know that nothing was written
            return Status(Code.FAILED_PRECONDITION, f"{guard.name} could not check the write: {verdict.message}")
        return Status(verdict.code, f"{guard.name} refuses {verdict.message}")


def _denial(rules: AuthRules, request: WriteRequest) -> EtcdError | None:
    if not rules.enabled:
        return None
    identity = request.caller.identity
    try:
        if request.tag == tags.ENTRY_PUT:
            check_put(rules, identity, PutRequest.FromString(request.body), no_lease)
        elif request.tag == tags.ENTRY_TXN:
            check_txn(rules, identity, TxnRequest.FromString(request.body), no_lease)
        else:
            check_delete(rules, identity, DeleteRangeRequest.FromString(request.body))
    except EtcdError as error:
        return error
    return None

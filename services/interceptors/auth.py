"""Authentication and permission checks of the API layer.

Writes are checked when they are applied (core/apply/auth.py).  The checks here are for requests that are answered
without the log, and for those that only an administrator may start.  While auth is disabled, each check costs one test
of a flag.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, override

from actcd.core.auth.rules import ANONYMOUS
from actcd.core.errors import AuthOldRevision, EtcdError, without_traceback
from actcd.net.rpc import Call, Code, StreamHandler
from actcd.services.decode import unreadable
from actcd.services.errors import status_of, undecodable_message

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from actcd.core.auth.rules import AuthInfo, AuthRules
    from actcd.net.rpc import Context, Status, Stream, StreamMethod, UnaryMethod
    from actcd.services.server import EtcdServer

    Check = Callable[[AuthRules, AuthInfo], None]
    """Raises an EtcdError if the caller is rejected."""

_BEARER = "Bearer "


def token_in(metadata: Mapping[str, Sequence[str]]) -> str | None:
    """Return the token in a call's metadata, or None."""
    values = metadata.get("token") or metadata.get("authorization")
    return values[0].removeprefix(_BEARER) if values else None


def certified_name(context: Context) -> str | None:
    """Return the name in the client's certificate; None for a gateway's calls, which have the gateway's certificate."""
    name = context.common_name
    if name is None or "grpcgateway-accept" in context.metadata:
        return None
    try:
        name.encode()
    except UnicodeEncodeError:
        return None  # user names are valid Unicode
    return name


def admit(
    node: EtcdServer,
    call: Call,
    check: Check,
    then: Callable[[], None],
    refused: Callable[[EtcdError], None] | None = None,
) -> None:
    """Run *then* if the caller passes *check*; else run *refused*, which by default rejects the call."""
    if not node.auth.enabled:
        then()
        return

    def reject(error: EtcdError) -> None:
        node.note_refusal(call, error)
        if refused is None:
            refuse(call, error)
        else:
            refused(error)

    def check_caller(identity: AuthInfo) -> None:
        try:
            check(node.auth, identity)
        except EtcdError as error:
            reject(error)
        else:
            then()

    node.identify(call, check_caller, reject)


def admit_read(node: EtcdServer, call: Call, check: Check, then: Callable[[Call], None], key: bytes = b"") -> None:
    """Run *then* with a call to answer, if the caller passes *check*.  *key* is for the log.

    If the auth rules change before the response, the call fails with AuthOldRevision instead.
    """

    def check_caller(identity: AuthInfo) -> None:
        try:
            check(node.auth, identity)
        except EtcdError as error:
            deny(node, call, key, error)
        else:
            then(_RevisionCheckedCall(call, node, identity.revision))

    node.identify(call, check_caller, partial(deny, node, call, key))


def deny(node: EtcdServer, call: Call, key: bytes, error: EtcdError) -> None:
    """Reject *call* with an *error* of authentication, and log that with the request's first *key*."""
    node.note_refusal(call, error, key)
    refuse(call, error)


def refuse(call: Call, error: EtcdError) -> None:
    """Reject *call* with etcd's status for *error*."""
    call.fail(status_of(error))


def is_root(rules: AuthRules, identity: AuthInfo) -> None:
    """Require an administrator."""
    rules.check_root(identity)


def is_known(rules: AuthRules, identity: AuthInfo) -> None:
    """Require an authenticated user."""
    rules.check_known(identity)


def require(node: EtcdServer, check: Check, method: UnaryMethod) -> UnaryMethod:
    """Wrap *method* with *check*.  As in etcd, a malformed message is reported before a missing permission."""

    def checked(call: Call, payload: bytes) -> None:
        def refused(error: EtcdError) -> None:
            call.fail(unreadable(call.method, payload) or status_of(error))

        if node.auth.enabled:
            admit(node, call, check, partial(method, call, payload), refused)
        else:
            method(call, payload)

    return checked


def require_stream(node: EtcdServer, check: Check, method: StreamMethod) -> StreamMethod:
    """Wrap a streaming *method* with *check*."""
    return lambda stream: _CheckedStreamHandler(node, check, method, stream) if node.auth.enabled else method(stream)


class CallWrapper(Call):
    """Base class of wrappers around a Call; passes everything on."""

    def __init__(self, call: Call) -> None:
        self._call = call

    @property
    @override
    def method(self) -> str:
        return self._call.method

    @property
    @override
    def metadata(self) -> Mapping[str, Sequence[str]]:
        return self._call.metadata

    @property
    @override
    def peer(self) -> str:
        return self._call.peer

    @property
    @override
    def common_name(self) -> str | None:
        return self._call.common_name

    @property
    @override
    def deadline_s(self) -> float | None:
        return self._call.deadline_s

    @property
    @override
    def done(self) -> bool:
        return self._call.done

    @override
    def reply(self, message: bytes) -> None:
        self._call.reply(message)

    @override
    def fail(self, status: Status) -> None:
        self._call.fail(status)

    @override
    def when_cancelled(self, then: Callable[[], None]) -> None:
        self._call.when_cancelled(then)


class ObservedCall(CallWrapper):
    """A wrapper that observes the status of a call before the response is sent."""

    @override
    def reply(self, message: bytes) -> None:
        self.note(Code.OK)
        self._call.reply(message)

    @override
    def fail(self, status: Status) -> None:
        self.note(status.code)
        self._call.fail(status)

    def note(self, code: Code) -> None:
        """Observe a response.  May be called again for later ones, which are ignored."""
        raise NotImplementedError


class _RevisionCheckedCall(CallWrapper):
    """Responds only if the auth revision has not changed since the caller was checked."""

    def __init__(self, call: Call, node: EtcdServer, revision: int) -> None:
        super().__init__(call)
        self._node = node
        self._revision = revision

    @override
    def reply(self, message: bytes) -> None:
        # Anonymous callers were checked without a revision.
        if self._revision in {self._node.auth.revision, ANONYMOUS.revision}:
            self._call.reply(message)
        else:
            self._call.fail(status_of(AuthOldRevision()))


class _CheckedStreamHandler(StreamHandler):
    """A stream handler that holds messages back until the caller has been checked."""

    def __init__(self, node: EtcdServer, check: Check, method: StreamMethod, stream: Stream) -> None:
        self._node = node
        self._check = check
        self._method = method
        self._stream = stream
        self._handler: StreamHandler | None = None
        self._held_events: list[Callable[[StreamHandler], None]] = []
        self._closed = False
        self._first: bytes | None = None
        self._refusal: EtcdError | None = None
        node.identify(stream, self._check_caller, self._refuse)

    @override
    def on_message(self, message: bytes) -> None:
        if self._first is None:
            self._first = message
            self._finish_refused()
        self._forward(lambda handler: handler.on_message(message))

    @override
    def on_half_close(self) -> None:
        self._first = self._first or b""
        self._finish_refused()
        self._forward(lambda handler: handler.on_half_close())

    @override
    def on_drained(self) -> None:
        self._forward(lambda handler: handler.on_drained())

    @override
    def on_closed(self, status: Status) -> None:
        self._closed = True
        if self._handler is not None:
            self._handler.on_closed(status)

    def _forward(self, event: Callable[[StreamHandler], None]) -> None:
        if self._handler is not None:
            event(self._handler)
        else:
            self._held_events.append(event)

    def _check_caller(self, identity: AuthInfo) -> None:
        try:
            self._check(self._node.auth, identity)
        except EtcdError as error:
            self._refuse(error)
            return
        if not self._closed:
            self._handler = self._method(self._stream)
            held_events, self._held_events = self._held_events, []
            for event in held_events:
                event(self._handler)

    def _refuse(self, error: EtcdError) -> None:
        self._node.note_refusal(self._stream, error)
        self._refusal = without_traceback(error)
        self._finish_refused()

    def _finish_refused(self) -> None:
        """Reject the stream, once the caller has failed the check and the first message can be checked as well."""
        if not self._closed and self._refusal is not None and self._first is not None:
            self._stream.finish(
                unreadable(self._stream.method, self._first, undecodable_message) or status_of(self._refusal)
            )

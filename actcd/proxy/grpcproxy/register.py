"""RegistryActor: registers this proxy, and lists the other proxies with the same prefix.

Each proxy stores its address below the prefix, in a key attached to a lease, and watches the keys of the others.  Keys
and values are those of etcd's client package ``naming/endpoints``, so etcd's proxies and these find each other.
"""

from __future__ import annotations

import json
from enum import IntEnum
from typing import TYPE_CHECKING, Final, assert_never, final, override

from google.protobuf.message import DecodeError

from actcd.actors.messages.common import Reply, Tick
from actcd.actors.messages.serve import Drain
from actcd.actors.runtime.actor import Dispatcher, NodeActor
from actcd.client.lease_clock import RETRY_S_MAX
from actcd.core.prefixes import prefix_end
from actcd.net.rpc import Code, Status
from actcd.proto.kv_pb2 import Event
from actcd.proto.paths import PATHS
from actcd.proto.rpc_pb2 import (
    LeaseGrantRequest,
    LeaseGrantResponse,
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    LeaseRevokeRequest,
    PutRequest,
    RangeRequest,
    RangeResponse,
    WatchCreateRequest,
    WatchRequest,
    WatchResponse,
)
from actcd.proxy.grpcproxy.messages import (
    CloseStream,
    Forward,
    MessageReceived,
    OpenStream,
    ProxyMembersUpdate,
    RegistryMessage,
    SendMessage,
    StreamEnded,
    StreamOpened,
)

if TYPE_CHECKING:
    import structlog

    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.proxy.grpcproxy.messages import FrontMessage, UpstreamMessage
    from actcd.proxy.grpcproxy.settings import ProxyOptions

RETRY_S: Final = 1.0
"""etcd's value."""

CALL_TIMEOUT_S: Final = 5.0


class CallToken(IntEnum):
    """Kinds of calls.  At most one call of each kind is in flight."""

    GRANT = 0
    PUT = 1
    LIST = 2
    REVOKE = 3


LEASE_STREAM: Final = 0
WATCH_STREAM: Final = 1


@final
class RegistryActor(NodeActor[RegistryMessage]):
    """Registers this proxy, and follows the registrations of the others.

    Owns: the lease, the registered proxies.  Tells: UpstreamActor, ProxyServerActor.  Fails when: never by itself.
    """

    def __init__(
        self,
        dispatcher: Dispatcher,
        *,
        settings: ProxyOptions,
        upstream: Address[UpstreamMessage],
        front: Address[FrontMessage],
        logger: structlog.stdlib.BoundLogger,
    ) -> None:
        super().__init__(dispatcher)
        self._settings = settings
        self._upstream = upstream
        self._front = front
        self._logger = logger
        self._prefix = settings.namespace + settings.resolver_prefix.encode() + b"/"
        self._lease = 0
        self._lease_stream_open = False
        self._registering = False
        self._register_at_s = 0.0
        self._renew_at_s: float | None = None
        """None while it is not registered."""
        self._expires_s = 0.0
        self._now_s = 0.0
        self._following = False
        self._follow_at_s = 0.0
        self._revision = 0
        self._proxies: dict[bytes, tuple[str, str]] = {}
        self._left: AnyDelivery | None = None
        """Sent after the registration has been removed; None until the proxy stops."""

    @override
    def handle(self, message: RegistryMessage) -> None:
        match message:
            case Tick():
                if self._left is None:
                    self._tick(message.now_s)
            case Drain():
                self._leave(message.after)
            case Reply():
                try:
                    self._take(message.token, message.outcome)
                except DecodeError as error:
                    self._take(message.token, Status(Code.INTERNAL, str(error)))
            case StreamOpened():
                if message.number == WATCH_STREAM:
                    self._watch()
            case MessageReceived():
                self._take_message(message)
            case StreamEnded():
                if message.number == WATCH_STREAM:
                    self._stop_following(message.status.message)
                else:
                    self._renew_on_new_stream()
            case _:
                assert_never(message)

    def _leave(self, after: AnyDelivery) -> None:
        """Revoke the lease, so that clients are no longer directed here; send *after* once a member has responded."""
        self._left = after
        if self._lease:
            revoke = LeaseRevokeRequest(ID=self._lease).SerializeToString()
            self._call(CallToken.REVOKE, PATHS["LeaseRevoke"], revoke)
        else:
            after.send()

    def _tick(self, now_s: float) -> None:
        self._now_s = now_s
        if self._renew_at_s is None:
            if not self._registering and now_s >= self._register_at_s:
                self._registering = True
                grant = LeaseGrantRequest(TTL=self._settings.resolver_ttl_s)
                self._call(CallToken.GRANT, PATHS["LeaseGrant"], grant.SerializeToString())
        elif now_s > self._expires_s:
            self._logger.warning("this proxy's lease has expired; registering again")
            self._close_session()
        elif now_s >= self._renew_at_s:
            self._renew_at_s = now_s + self._settings.resolver_ttl_s / 3
            request = LeaseKeepAliveRequest(ID=self._lease).SerializeToString()
            if not self._lease_stream_open:
                self._lease_stream_open = True
                method = PATHS["LeaseKeepAlive"]
                self._upstream.tell(OpenStream(LEASE_STREAM, method, (), None, self.actor_ref))
            self._upstream.tell(SendMessage(LEASE_STREAM, self.actor_ref, request))
        if not self._following and now_s >= self._follow_at_s:
            self._following = True
            listing = RangeRequest(key=self._prefix, range_end=prefix_end(self._prefix), serializable=True)
            self._call(CallToken.LIST, PATHS["Range"], listing.SerializeToString())

    def _call(self, token: int, method: str, body: bytes) -> None:
        self._upstream.tell(Forward(token, method, body, (), CALL_TIMEOUT_S, self.actor_ref))

    def _take(self, token: int, outcome: object) -> None:
        if self._left is not None:
            if token == CallToken.REVOKE:
                self._left.send()
            return
        if isinstance(outcome, Status):
            if token in {CallToken.GRANT, CallToken.PUT}:
                self._logger.warning("cannot register this proxy; retrying", error=outcome.message)
                self._close_session()
            elif token == CallToken.LIST:
                self._stop_following(outcome.message)
            return
        assert isinstance(outcome, bytes), outcome
        match token:
            case CallToken.GRANT:
                self._lease = LeaseGrantResponse.FromString(outcome).ID
                address = self._settings.advertise_client_url
                put = PutRequest(
                    key=self._prefix + address.encode(),
                    value=encode_endpoint(address, self._settings.host_name),
                    lease=self._lease,
                )
                self._call(CallToken.PUT, PATHS["Put"], put.SerializeToString())
            case CallToken.PUT:
                self._registering = False
                ttl_s = self._settings.resolver_ttl_s
                self._renew_at_s = self._now_s + ttl_s / 3
                self._expires_s = self._now_s + ttl_s
                self._logger.info(
                    "registered this proxy",
                    address=self._settings.advertise_client_url,
                    ttl_s=ttl_s,
                    lease_id=self._lease,
                )
            case CallToken.LIST:
                listed = RangeResponse.FromString(outcome)
                self._revision = listed.header.revision
                self._proxies = {}
                for pair in listed.kvs:
                    self._learn(pair.key, pair.value)
                self._tell_proxies()
                self._upstream.tell(OpenStream(WATCH_STREAM, PATHS["Watch"], (), None, self.actor_ref))

    # -- the lease ---------------------------------------------------------------------------------------------------

    def _renew_on_new_stream(self) -> None:
        """Renew soon, because a renewal may have been lost with the stream."""
        self._lease_stream_open = False
        if self._renew_at_s is not None:
            self._renew_at_s = min(self._renew_at_s, self._now_s + RETRY_S_MAX)

    def _close_session(self) -> None:
        if self._lease_stream_open:
            self._lease_stream_open = False
            self._upstream.tell(CloseStream(LEASE_STREAM, self.actor_ref))
        self._renew_at_s = None
        self._registering = False
        self._lease = 0
        self._register_at_s = self._now_s + RETRY_S

    # -- the other proxies -------------------------------------------------------------------------------------------

    def _watch(self) -> None:
        create = WatchCreateRequest(
            key=self._prefix, range_end=prefix_end(self._prefix), start_revision=self._revision + 1
        )
        body = WatchRequest(create_request=create).SerializeToString()
        self._upstream.tell(SendMessage(WATCH_STREAM, self.actor_ref, body))

    def _take_message(self, message: MessageReceived) -> None:
        try:
            if message.number == LEASE_STREAM:
                ttl_s = LeaseKeepAliveResponse.FromString(message.body).TTL
                if ttl_s <= 0:
                    self._logger.warning("this proxy's lease has expired; registering again")
                    self._close_session()
                else:
                    self._expires_s = self._now_s + ttl_s
                return
            answer = WatchResponse.FromString(message.body)
        except DecodeError as error:
            self._upstream.tell(CloseStream(message.number, self.actor_ref))
            if message.number == LEASE_STREAM:
                self._renew_on_new_stream()
            else:
                self._stop_following(str(error))
            return
        if answer.canceled:
            self._upstream.tell(CloseStream(WATCH_STREAM, self.actor_ref))
            self._stop_following(answer.cancel_reason)
            return
        for event in answer.events:
            if event.type == Event.PUT:
                self._learn(event.kv.key, event.kv.value)
            else:
                self._proxies.pop(event.kv.key, None)
        if answer.events:
            self._tell_proxies()

    def _stop_following(self, reason: str) -> None:
        self._following = False
        self._follow_at_s = self._now_s + RETRY_S
        self._logger.warning("cannot watch the other proxies; retrying", reason=reason)

    def _learn(self, key: bytes, value: bytes) -> None:
        found = decode_endpoint(value)
        if found is None:
            self._logger.warning("ignoring an invalid proxy registration", key=key)
        else:
            self._proxies[key] = found

    def _tell_proxies(self) -> None:
        self._front.tell(ProxyMembersUpdate(tuple(self._proxies[key] for key in sorted(self._proxies))))


def encode_endpoint(address: str, name: str) -> bytes:
    """Return the value under which a proxy is registered."""
    metadata = json.dumps({"name": name}, separators=(",", ":"))
    return json.dumps({"Op": 0, "Addr": address, "Metadata": metadata}, separators=(",", ":")).encode()


def decode_endpoint(value: bytes) -> tuple[str, str] | None:
    """Return the name and the address of a proxy; None if *value* is not a registration."""
    try:
        fields = json.loads(value)
        metadata = json.loads(fields["Metadata"])
        name, address = metadata["name"], fields["Addr"]
    except ValueError, TypeError, KeyError, RecursionError:
        return None
    return (name, address) if isinstance(name, str) and isinstance(address, str) else None

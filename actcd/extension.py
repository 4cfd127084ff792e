"""The public interface for extensions; see docs/adding-an-extension.md.

An extension is a subclass of ``ExtensionActor``.  It sends requests to the member through ``self.node``, a ``NodeApi``,
and receives their results and the requests of clients as messages, whose types are the other names here.
"""

from actcd.actors.extensions.api import ExtensionActor, NodeApi
from actcd.actors.extensions.founding import Founding, FoundingRefused
from actcd.actors.messages.common import SoftState
from actcd.actors.messages.extension import (
    Actors,
    Caller,
    CallResult,
    ClientStreamClosed,
    Metrics,
    ObservedCalls,
    PageRequest,
    RequestMessage,
    RequestsEnded,
    RpcRequest,
    StreamEnded,
    StreamMessage,
    StreamOpened,
    WatchUpdate,
)
from actcd.core.auth.rules import ANONYMOUS, AuthInfo, AuthRules
from actcd.core.errors import TooManyRequests
from actcd.core.metrics import Distribution, Sample
from actcd.core.seats.recovery import Predecessor
from actcd.net.rpc import OK, Code, Status
from actcd.services.interceptors.slow_requests import SlowRequest

__all__ = [
    "ANONYMOUS",
    "OK",
    "Actors",
    "AuthInfo",
    "AuthRules",
    "CallResult",
    "Caller",
    "ClientStreamClosed",
    "Code",
    "Distribution",
    "ExtensionActor",
    "Founding",
    "FoundingRefused",
    "Metrics",
    "NodeApi",
    "ObservedCalls",
    "PageRequest",
    "Predecessor",
    "RequestMessage",
    "RequestsEnded",
    "RpcRequest",
    "Sample",
    "SlowRequest",
    "SoftState",
    "Status",
    "StreamEnded",
    "StreamMessage",
    "StreamOpened",
    "TooManyRequests",
    "WatchUpdate",
]

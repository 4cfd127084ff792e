"""The public interface for extensions; see docs/adding-an-extension.md.

An extension is a subclass of ``ExtensionActor``.  It uses the store through ``self.client``, and the rest of its member
through ``self.node``, a ``NodeApi``.  The decorators ``page``, ``rpc``, ``stream`` and ``guard`` declare its tasks.
"""

from actcd.compiled import use_compiled

use_compiled()  # before any compiled module is imported

from actcd.actors.extensions.actor import ExtensionActor
from actcd.actors.extensions.declarations import guard, page, rpc, stream
from actcd.actors.extensions.founding import Founding, FoundingRefused
from actcd.actors.extensions.jobs import RetryLater
from actcd.actors.extensions.node_api import NodeApi
from actcd.actors.extensions.option_files import read_option_file, warn_of_option
from actcd.actors.extensions.values import Changes, Refused, Request, Response, Write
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
from actcd.core.clock import Clock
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
    "Changes",
    "ClientStreamClosed",
    "Clock",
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
    "Refused",
    "Request",
    "RequestMessage",
    "RequestsEnded",
    "Response",
    "RetryLater",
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
    "Write",
    "guard",
    "page",
    "read_option_file",
    "rpc",
    "stream",
    "warn_of_option",
]

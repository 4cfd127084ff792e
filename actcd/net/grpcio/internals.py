"""The private names of grpcio that the engine uses, with their types.  No other module imports `cygrpc`.

grpcio's public servers accept one call at a time, which leaves nothing to batch.  `cygrpc` is the layer below them: an
operation is started with a *tag*, which later returns in an event of a completion queue.  Its misuse can abort the
process.  tests/contracts/test_grpcio_internals.py has the behavior that the engine relies on.

The import raises ImportError or AttributeError if the installed grpcio lacks one of these names.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any, Final, Protocol

if TYPE_CHECKING:
    from collections.abc import Callable


_cygrpc: Final[Any] = import_module("grpc._cython.cygrpc")


def _required[P: type](protocol: P) -> P:
    """Check that grpcio has a class with the name and the members of *protocol*."""
    for name in vars(protocol):
        if not name.startswith("_"):
            getattr(getattr(_cygrpc, protocol.__name__), name)
    return protocol


@_required
class ReceiveMessageOperation(Protocol):
    def message(self) -> bytes | None:
        """Return the message; None after the client's last one, and if the call has ended."""


@_required
class Call(Protocol):
    """A server ends only after the last reference to each of its calls is gone."""

    def start_server_batch(self, operations: tuple[object, ...], tag: object) -> int:
        """Return 0, or the number of an error.  A call has one operation of each kind at a time."""


@_required
class CallDetails(Protocol):
    @property
    def host(self) -> bytes:
        """The field :authority."""


@_required
class BatchOperationEvent(Protocol):
    @property
    def tag(self) -> Callable[[Any], None] | None: ...

    @property
    def success(self) -> bool: ...

    @property
    def batch_operations(self) -> tuple[ReceiveMessageOperation, ...]: ...


@_required
class RequestCallEvent(Protocol):
    @property
    def success(self) -> bool:
        """False if the server has shut down instead.  The call must not be used then."""

    @property
    def call(self) -> Call: ...

    @property
    def call_details(self) -> CallDetails: ...


@_required
class CompletionQueue(Protocol):
    def poll(self, deadline: float | None = None) -> BatchOperationEvent:
        """Return the next event of any kind; at the deadline, one without a tag."""


@_required
class Server(Protocol):
    def register_completion_queue(self, queue: CompletionQueue) -> None: ...

    def add_http2_port(self, address: bytes) -> int:
        """Bind and listen; return 0 if that fails."""

    def start(self, *, backup_queue: bool) -> None: ...

    def request_call(self, call_queue: CompletionQueue, server_queue: CompletionQueue, tag: object) -> int: ...

    def shutdown(self, queue: CompletionQueue, tag: object) -> None:
        """Close the port, send GOAWAY, and cancel all further calls.  The tag returns after the last connection."""

    def cancel_all_calls(self) -> None:
        """Close the connections.  Only after `shutdown`."""

    def destroy(self) -> None:
        """Free the server.  Only after the tag of `shutdown` has returned."""


new_queue: Final[Callable[[], CompletionQueue]] = _cygrpc.CompletionQueue
new_server: Final[Callable[[list[tuple[str, int]], bool], Server]] = _cygrpc.Server
"""Takes the options, and whether to use xDS."""

# Operations.  None stands for metadata, and the last argument has the flags.
receive_message: Final[Callable[[int], ReceiveMessageOperation]] = _cygrpc.ReceiveMessageOperation
receive_close: Final[Callable[[int], object]] = _cygrpc.ReceiveCloseOnServerOperation
send_headers: Final[Callable[[None, int], object]] = _cygrpc.SendInitialMetadataOperation
send_message: Final[Callable[[bytes, int], object]] = _cygrpc.SendMessageOperation
send_status: Final[Callable[[None, int, bytes, int], object]] = _cygrpc.SendStatusFromServerOperation

"""ExtensionActor, the base class of extensions. The tutorial is docs/adding-an-extension.md."""

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING, Any, ClassVar, Final, NoReturn, override

import pykka

from actcd.actors.extensions.mailbox import ReplyFuture
from actcd.actors.extensions.options import NoOptions
from actcd.actors.runtime.actor import Dispatcher, NodeActor

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from typing import Protocol, overload

    from actcd.actors.extensions.founding import Founding
    from actcd.actors.extensions.node_api import NodeApi
    from actcd.actors.messages.extension import ExtensionMessage
    from actcd.client import Client
    from actcd.core.seats.recovery import Predecessor

    class _HasOptions[O](Protocol):
        @property
        def Options(self) -> Callable[..., O]: ...  # noqa: N802 - a nested class

    class _TypedNode:
        """Lets type checkers infer the type of ``self.node.options`` from the class's Options."""

        @overload
        def __get__[O](self, actor: _HasOptions[O], owner: object = None) -> NodeApi[O]: ...

        @overload  # for Pyright, an inherited Options does not fit the protocol
        def __get__(self, actor: object, owner: object = None) -> NodeApi[Any]: ...

        def __get__(self, actor: object, owner: object = None) -> NodeApi[Any]: ...

        def __set__(self, actor: object, node: NodeApi) -> None: ...


STARTED_BY_MEMBER: Final = (
    "only a member starts an extension: list it in `extensions`, with the arguments of its constructor as `options`, "
    "and find it by node.extension(name). For a worker, inherit from pykka.ThreadingActor"
)


class ExtensionActor(NodeActor[Any]):
    """Base class of extensions: a Pykka actor that its member starts, restarts and stops.

    All its methods run on a thread of its own, one at a time, and may block. Unless they are overridden, Pykka's hooks
    on_start and on_receive call setup and handle. teardown runs last, after on_stop or on_failure.

    Owns: its own state. Tells: the member, through *client* and *node*. Fails when: an exception escapes, except from a
    route, a guard or an ask. Then on_failure and teardown run, and a new object is created after a back-off.
    """

    Options: ClassVar[type[Any]] = NoOptions
    """A frozen dataclass of the settings below ``options``. Its __post_init__ may raise ValueError."""
    leader_only: ClassVar[bool] = False
    """Whether it runs only on the leader: one instance for each term, whose writes are refused after that term."""
    runs_on_learners: ClassVar[bool] = False
    """Whether it starts on a learner, which refuses most calls. Otherwise it waits for the promotion."""
    observes_calls: ClassVar[bool] = False
    """Whether it receives ObservedCalls."""
    pages: ClassVar[Sequence[str]] = ()
    """Paths whose HTTP requests `handle` receives. A final slash includes everything below."""
    methods: ClassVar[Sequence[str]] = ()
    """Unary gRPC methods whose calls `handle` receives, such as ``/shop.Orders/Cancel``."""
    streams: ClassVar[Sequence[str]] = ()
    """Streaming gRPC methods whose messages `handle` receives."""
    public_routes: ClassVar[Sequence[str]] = ()
    """The paths that need no login. All other routes need one while authentication is on."""

    node: _TypedNode
    """The interface to its member, a NodeApi."""

    def __init__(self, dispatcher: Dispatcher | None = None, node: NodeApi | None = None, /) -> None:
        """Call it without arguments, as in Pykka."""
        if dispatcher is not None and node is not None:
            self._attach(dispatcher, node)
        elif "actor_inbox" not in vars(self):
            raise TypeError(STARTED_BY_MEMBER)

    def _attach(self, dispatcher: Dispatcher, node: NodeApi) -> None:
        super().__init__(dispatcher)
        if type(self).handle is ExtensionActor.handle:  # classes with `handle` rely on late messages being dropped
            self.actor_ref = pykka.ActorRef(self)  # type: ignore[assignment]
        self.node = node
        node.set_address(self.actor_inbox)

    @classmethod
    @override
    def start(cls, *_args: Any, **_kwargs: Any) -> NoReturn:
        """Raise TypeError: only a member starts an extension."""
        raise TypeError(STARTED_BY_MEMBER)

    @staticmethod
    @override
    def _create_future() -> pykka.Future[Any]:
        return ReplyFuture()

    @cached_property  # not a property, so that subclasses can have an attribute of this name
    def client(self) -> Client:
        """A client of this member with root's permissions, for any thread. It is closed after teardown."""
        return self.node.links.client

    @classmethod
    def before_founding(cls, options: Any, founding: Founding) -> None:
        """Refuse an empty start by FoundingRefused, or restore data. Called before a member bootstraps a cluster."""

    @classmethod
    def local_backup(cls, options: Any, member_name: str) -> str:  # noqa: ARG003
        """Name a backup on the machine of an empty seat, if it has one, for the seat that bootstraps the cluster."""
        return ""

    @classmethod
    def required_log(cls, options: Any) -> str:  # noqa: ARG003
        """Name a file without which the member does not start. It is then not ready while this extension is failing."""
        return ""

    @classmethod
    def predecessor(cls, options: Any, cluster_ids: Sequence[int], given_up: Callable[[], bool]) -> Predecessor | None:
        """Return the cluster that a new one on the seats of *cluster_ids* succeeds, if any. Raises FoundingRefused."""

    @override
    def on_start(self) -> None:
        """Run before the first message. By default, call setup."""
        self.setup()

    @override
    def on_receive(self, message: Any) -> Any:
        """Process a message, and return the reply to an ask. By default, call handle."""
        return self.handle(message)

    @override
    def on_stop(self) -> None:
        """Run after the last message, unless the extension has crashed. teardown follows it."""

    @override
    def handle(self, message: ExtensionMessage | Any) -> Any:
        """Process a message that no declared method takes, and return the reply to an ask. By default, do nothing."""

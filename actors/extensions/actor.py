"""ExtensionActor, the base class of extensions. The tutorial is docs/adding-an-extension.md."""

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING, Any, ClassVar

from actcd.actors.extensions.options import NoOptions
from actcd.actors.runtime.actor import Dispatcher, NodeActor
from actcd.override import override

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.actors.extensions.api import NodeApi
    from actcd.actors.extensions.founding import Founding
    from actcd.actors.messages.extension import ExtensionMessage
    from actcd.client import Client
    from actcd.core.seats.recovery import Predecessor


class ExtensionActor(NodeActor[Any]):
    """Base class of extensions. All its methods run on a thread of its own, one at a time, and may block.

    Owns: its own state. Tells: the member, through *client* and *node*. Fails when: an exception escapes, except from a
    route or a guard. Then teardown runs, and a new object is created after a back-off.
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
    """Paths whose HTTP requests `handle` receives, even without a login. A final slash includes everything below."""
    methods: ClassVar[Sequence[str]] = ()
    """Unary gRPC methods whose calls `handle` receives, even without a login, such as ``/shop.Orders/Cancel``."""
    streams: ClassVar[Sequence[str]] = ()
    """Streaming gRPC methods whose messages `handle` receives, even without a login."""
    public_routes: ClassVar[Sequence[str]] = ()
    """The paths in these three lists that are open on purpose. The log warns of the others."""

    def __init__(self, dispatcher: Dispatcher, node: NodeApi, /) -> None:
        super().__init__(dispatcher)
        self.node = node
        node.set_address(self.actor_ref)

    @cached_property  # not a property, so that subclasses can have an attribute of this name
    def client(self) -> Client:
        """A client of this member with root's permissions, for any thread. It is closed after teardown."""
        return self.node.links.client

    @classmethod
    def before_founding(cls, options: Any, founding: Founding) -> None:
        """Refuse an empty start by FoundingRefused, or restore data. Called before a member founds a cluster."""

    @classmethod
    def predecessor(cls, options: Any, cluster_ids: Sequence[int], given_up: Callable[[], bool]) -> Predecessor | None:
        """Return the cluster that a new one on the seats of *cluster_ids* succeeds, if any. Raises FoundingRefused."""

    @override
    def handle(self, message: ExtensionMessage | Any) -> None:
        """Process a message that no declared method takes. By default, it is ignored."""

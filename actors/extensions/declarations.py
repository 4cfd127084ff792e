"""The decorators by which methods become routes and guards, and the reading of a class's declarations.

They are read before the extension starts, so that routes are closed and prefixes guarded while it does not run.
"""

from __future__ import annotations

import inspect
import re
from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING, Any, Final, NamedTuple
from weakref import WeakValueDictionary

from actcd.actors.extensions.annotations import parameters_of
from actcd.actors.extensions.checks import check_blocking
from actcd.inputs.pasted import meant_prefix, prefix_fault

if TYPE_CHECKING:
    from collections.abc import Mapping

    from google.protobuf.message import Message

    from actcd.actors.extensions.actor import ExtensionActor

Prefixes = str | bytes | Iterable[str | bytes]

MARKS: Final = "_actcd_declarations"
HOOKS: Final = ("setup", "handle", "teardown", "on_start", "on_receive", "on_stop")
RPC: Final = "rpc"
STREAM: Final = "stream"
ANY_VERB: Final = "*"
"""The verb of a page in the list `pages`."""
HTTP_METHODS: Final = ("GET", "POST", "PUT", "PATCH", "DELETE")

_decorated: Final[WeakValueDictionary[tuple[str, str], Callable[..., Any]]] = WeakValueDictionary()
"""The functions with declarations, by module and qualified name, even if another decorator hides them."""


class DeclarationError(Exception):
    """The class cannot run as an extension."""


class Route(NamedTuple):
    path: str
    verb: str
    """One of HTTP_METHODS, ANY_VERB, RPC or STREAM."""
    is_public: bool
    request: type[Message] | None = None
    handler: str = ""
    """The decorated method; empty for a route in one of the class's lists, whose requests are messages."""


class Declared(NamedTuple):
    """The routes and guards of one configured extension."""

    routes: Mapping[tuple[str, str], Route] = {}
    """By path and verb."""
    guards: tuple[tuple[bytes, str], ...] = ()
    """Each prefix, with the name of its method."""
    mistakes: tuple[tuple[str, str], ...] = ()
    """Each method whose path probably matches no request, with the remedy."""
    hosts: tuple[str, ...] = ()
    """Host names under which browsers open the pages. Only the console's options have them."""

    @property
    def pages(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys(path for path, verb in self.routes if verb not in {RPC, STREAM}))

    @property
    def methods(self) -> tuple[str, ...]:
        return tuple(path for path, verb in self.routes if verb == RPC)

    @property
    def streams(self) -> tuple[str, ...]:
        return tuple(path for path, verb in self.routes if verb == STREAM)

    @property
    def paths(self) -> tuple[str, ...]:
        return (*self.pages, *self.methods, *self.streams)

    @property
    def closed(self) -> set[str]:
        """The paths that need a login for every verb."""
        return {path for path, _ in self.routes} - {route.path for route in self.routes.values() if route.is_public}


def page[F: Callable[..., Any]](path: str, *, method: str = "GET", public: bool = False) -> Callable[[F], F]:
    """Serve *path* over HTTP; with a final slash, also the paths below it. It needs a login unless it is *public*.

    The decorated method takes a Request, and returns text, bytes, data for JSON, a Response, or None for 204.
    """
    if str(method).upper() not in HTTP_METHODS:
        raise ValueError(f"the method of a page is one of {', '.join(HTTP_METHODS)}, not {method!r}")
    return _route(Route(path, method.upper(), public))


def rpc[F: Callable[..., Any]](
    path: str, request: type[Message] | None = None, *, public: bool = False
) -> Callable[[F], F]:
    """Serve a unary gRPC method, such as ``/shop.Orders/Cancel``. It needs a login unless it is *public*.

    The decorated method takes a Request, whose `message` has the type *request*, and returns a message or bytes.
    """
    return _route(Route(path, RPC, public, request))


def stream[F: Callable[..., Any]](path: str, *, public: bool = False) -> Callable[[F], F]:
    """Serve a streaming gRPC method. It needs a login unless it is *public*.

    The decorated method takes a stream's StreamOpened and each of its messages: that StreamOpened, RequestMessage,
    RequestsEnded and ClientStreamClosed. It responds by `node.send_to_client` and `node.finish`.
    """
    return _route(Route(path, STREAM, public))


def guard[F: Callable[..., Any]](prefixes: Prefixes | Callable[[Any], Prefixes]) -> Callable[[F], F]:
    """Check writes below a prefix, below several, or below those that a function finds in the extension's options.

    The decorated method takes a Write, and raises Refused to refuse the whole request.
    """
    if inspect.isfunction(prefixes) and any(each.name == "self" for each in parameters_of(prefixes)):
        raise TypeError('a guard needs its prefix: @guard("/config/"), or @guard(lambda options: options.prefix)')
    return _mark(prefixes if callable(prefixes) else lambda _options: prefixes)


def _route[F: Callable[..., Any]](route: Route) -> Callable[[F], F]:
    if type(route.path) is not str or type(route.is_public) is not bool:
        raise TypeError('a route needs its path, as in @page("/hits"), and public is True or False')
    return _mark(route)


def _mark[F: Callable[..., Any]](declaration: object) -> Callable[[F], F]:
    def decorate(method: F) -> F:
        setattr(method, MARKS, (*getattr(method, MARKS, ()), declaration))
        if inspect.isfunction(method):
            _decorated[method.__module__, method.__qualname__] = method
        return method

    return decorate


def read_declarations(make: type[ExtensionActor], options: object) -> Declared:
    """Return what *make* declares with these *options*. Raises DeclarationError."""
    lists = {"pages": ANY_VERB, "methods": RPC, "streams": STREAM}
    routes = {(path, verb): Route(path, verb, False) for name, verb in lists.items() for path in _paths(make, name)}
    listed = {path for path, _ in routes}
    # A method that overrides a decorated one keeps its declarations, unless it has its own.
    marked = {
        name: vars(method)[MARKS]
        for base in reversed(make.__mro__)
        for name, member in vars(base).items()
        for method in ((member.__func__, member) if isinstance(member, staticmethod | classmethod) else (member,))
        if (callable(method) or isinstance(method, classmethod)) and MARKS in getattr(method, "__dict__", ())
    }
    for name in _hidden(make):
        raise DeclarationError(
            f"another decorator hides the guard or route {name}; use functools.wraps in that decorator"
        )
    guards: list[tuple[bytes, str]] = []
    for name in (*HOOKS, *marked):
        try:
            check_blocking(getattr(make, name))
        except TypeError as error:
            raise DeclarationError(str(error)) from None
    for name, mark in ((name, mark) for name, marks in marked.items() for mark in marks):
        if name in {*HOOKS, "node"}:
            raise DeclarationError(f"a route or guard needs another name than {name}")
        if not isinstance(mark, Route):
            guards += [(prefix, name) for prefix in _prefixes(name, mark(options))]
        elif mark.path in listed or (mark.path, mark.verb) in routes:
            raise DeclarationError(f"{mark.path} is declared twice")
        else:
            routes[mark.path, mark.verb] = mark._replace(handler=name)
    if guards and make.leader_only:
        raise DeclarationError("a guard cannot be leader_only, because each member checks the writes that it receives")
    public = _paths(make, "public_routes")
    routes |= {key: route._replace(is_public=True) for key, route in routes.items() if route.path in public}
    return Declared(routes, tuple(guards), tuple(_mistakes(routes.values())), getattr(options, "console_hosts", ()))


def _hidden(make: type) -> list[str]:
    """Return the methods that have lost a declaration to a decorator, unless a subclass declares them again."""
    lost: dict[str, bool] = {}
    for base in reversed(make.__mro__):
        for name, member in vars(base).items():
            own_name = f"{base.__qualname__}.{name}"
            method = member.__func__ if isinstance(member, staticmethod | classmethod) else member
            # A bare function is never hidden, although an earlier class of the same name may have decorated one.
            is_bare = inspect.isfunction(method) and method.__code__.co_qualname == own_name
            if any(MARKS in getattr(each, "__dict__", ()) for each in (member, method)):
                lost[name] = False
            elif (base.__module__, own_name) in _decorated and not is_bare:
                lost[name] = True
    return [name for name, is_lost in lost.items() if is_lost]


def _mistakes(routes: Iterable[Route]) -> Iterator[tuple[str, str]]:
    for route in routes:
        if route.verb in HTTP_METHODS and (found := re.search(r"(?<=/)(:|[^/]*[{<*])", route.path)):
            start = route.path[: found.start()]
            yield route.handler, f"a page's path has no placeholders; use {start!r}, and read request.path"


def _paths(make: type, name: str) -> list[str]:
    values = getattr(make, name)
    if isinstance(values, str) or not isinstance(values, Iterable) or not all(isinstance(each, str) for each in values):
        raise DeclarationError(f"its {name} must be a list of paths")
    return list(values)


def _prefixes(name: str, given: Any) -> list[bytes]:
    """Return the prefixes of the guard *name*. Those in bytes are taken as they are."""
    prefixes = [given] if isinstance(given, str | bytes) or not isinstance(given, Iterable) else list(given)
    if not all(isinstance(each, str | bytes) for each in prefixes):
        raise DeclarationError(f"the prefixes of a guard must be texts, not {given!r}")
    for each in prefixes:
        if isinstance(each, str) and (fault := prefix_fault(each)):
            raise DeclarationError(f"the guard {name} would miss its keys: {fault}")
    return [
        meant_prefix(each).encode("utf-8", "surrogateescape") if isinstance(each, str) else bytes(each)
        for each in prefixes
    ]

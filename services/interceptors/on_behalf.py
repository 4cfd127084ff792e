"""Gives the calls of `request.client` the address of the extension's caller, though callers share their connection."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import unquote

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.net.rpc import Context, Routes

CALLER_PEER: Final = "actcd-caller-peer"
"""Metadata with the percent-encoded address."""


class _OnBehalf:
    """A call or stream with another peer."""

    def __init__(self, context: Context, peer: str) -> None:
        self._context = context
        self.peer = peer

    def __getattr__(self, name: str) -> Any:
        return getattr(self._context, name)


def on_behalf(routes: Routes) -> Routes:
    """Return *routes* that trust CALLER_PEER.  Only for the listener without a port, after all other wrappers."""
    return replace(
        routes,
        unary={path: _with_peer(method) for path, method in routes.unary.items()},
        streams={path: _with_peer(method) for path, method in routes.streams.items()},
        on_refused=routes.on_refused and _with_peer(routes.on_refused),
    )


def _with_peer[T](method: Callable[..., T]) -> Callable[..., T]:
    def call(context: Context, *arguments: object) -> T:
        peers = context.metadata.get(CALLER_PEER)
        return method(_OnBehalf(context, unquote(peers[0], errors="surrogateescape")) if peers else context, *arguments)

    return call

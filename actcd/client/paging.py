"""Reads of a range in pages, in the ascending order of keys.  Pure: the caller makes each call."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from actcd.proto.rpc_pb2 import RangeRequest, RangeResponse


def turn_page(request: RangeRequest, page: RangeResponse, *, keeps_revision: bool = True) -> None:
    """Change *request* so that it asks for the keys after *page*, and for the same revision if it *keeps_revision*."""
    if keeps_revision and request.revision <= 0:
        request.revision = page.header.revision
    if page.more:
        request.key = page.kvs[-1].key + b"\0"


def pages_of(
    request: RangeRequest, read: Callable[[RangeRequest], RangeResponse], *, keeps_revision: bool = True
) -> Iterator[RangeResponse]:
    """Yield the pages of *request*; at least one.  Its limit is the size of a page, and may change between two."""
    while True:
        page = read(request)
        yield page
        if not page.more:
            return
        turn_page(request, page, keeps_revision=keeps_revision)

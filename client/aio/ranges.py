"""Reads of many keys, in pages that all show one revision."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.client.items import Item, item_of
from actcd.client.methods import LOCAL_RANGE, RANGE
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    from actcd.client.aio.caller import Caller

PAGE_KEYS: Final = 1000


class Page(NamedTuple):
    """One page of a range."""

    items: list[Item]
    revision: int
    """The revision of all pages."""


async def read_pages(
    caller: Caller,
    key: bytes,
    end: bytes,
    revision: int = 0,
    *,
    keys_only: bool = False,
    local: bool = False,
    timeout_s: float | None = None,
) -> AsyncIterator[Page]:
    """Yield the keys from *key* to *end* in their order, by pages; at least one page."""
    method = LOCAL_RANGE if local else RANGE
    request = rpc.RangeRequest(
        key=key, range_end=end, revision=revision, limit=PAGE_KEYS, keys_only=keys_only, serializable=local
    )
    while True:
        answer = await caller.call(method, request, key, end, timeout_s)
        request.revision = request.revision or answer.header.revision
        yield Page([item_of(kv) for kv in answer.kvs], request.revision)
        if not answer.more:
            return
        request.key = answer.kvs[-1].key + b"\0"

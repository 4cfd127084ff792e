"""Reads the keys that a cluster has now. The functions raise CallError."""

from __future__ import annotations

from functools import partial
from itertools import batched
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.cli.client.errors import CallError
from actcd.cli.keys.denials import denial, is_denied, reading_prefix
from actcd.cli.keys.plan import OPERATIONS_MAX
from actcd.cli.keys.showing import key_text
from actcd.client.errors import Compacted
from actcd.client.items import interval
from actcd.client.methods import RANGE, REPEATABLE_TXN
from actcd.client.paging import pages_of
from actcd.core.prefixes import is_stray_cursor
from actcd.core.progress import counted
from actcd.proto.rpc_pb2 import RangeRequest, TxnRequest

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from actcd.cli.client.connection import CommandClient
    from actcd.core.progress import ReportProgress
    from actcd.proto.kv_pb2 import KeyValue

_KEYS_PER_READ: Final = 1000
ATTEMPTS_MAX: Final = 3
"""Reads of a prefix that compactions may interrupt."""


class State(NamedTuple):
    """The keys of one revision, in their order."""

    keys: dict[bytes, KeyValue]
    revision: int


def read_prefix(client: CommandClient, prefix: bytes, progress: ReportProgress, revision: int = 0) -> State:
    """Return the keys below *prefix* at *revision*, or else at the latest one. A compaction makes that begin again.

    The cursors of extensions are left out, unless *prefix* names them.
    """
    for _ in range(0 if revision else ATTEMPTS_MAX - 1):
        try:
            return _read_pages(client, prefix, progress, revision)
        except CallError as error:
            if not isinstance(error.__cause__, Compacted):
                raise
    return _read_pages(client, prefix, progress, revision)


def _read_pages(client: CommandClient, prefix: bytes, progress: ReportProgress, revision: int) -> State:
    key, end = interval(None, prefix)
    request = RangeRequest(key=key, range_end=end, limit=_KEYS_PER_READ, revision=revision)
    keys: dict[bytes, KeyValue] = {}
    with reading_prefix(prefix):
        for page in pages_of(request, partial(client.call, RANGE)):
            progress("keys read", len(keys), len(keys) + page.count)
            keys.update((kv.key, kv) for kv in page.kvs if not is_stray_cursor(kv.key, prefix))
    return State(keys, request.revision)


def read_revision(client: CommandClient, key: bytes) -> int:
    """Return the current revision. The user must have the permission to read *key*."""
    revision: int = client.call(RANGE, RangeRequest(key=key, count_only=True)).header.revision
    return revision


def read_keys(client: CommandClient, keys: Collection[bytes], progress: ReportProgress) -> dict[bytes, KeyValue]:
    """Return those of *keys* that exist. The keys between them may be many, or another user's, and are not read."""
    parts = batched(counted(keys, progress, "keys read", len(keys)), OPERATIONS_MAX, strict=False)
    return {kv.key: kv for part in parts for kv in _read_together(client, part)}


def _read_together(client: CommandClient, keys: Sequence[bytes]) -> list[KeyValue]:
    request = TxnRequest()
    for key in keys:
        request.success.add().request_range.key = key
    try:
        return [kv for each in client.call(REPEATABLE_TXN, request).responses for kv in each.response_range.kvs]
    except CallError as error:
        half = len(keys) // 2
        if is_denied(error) and not half:
            raise denial(error, f"read {key_text(keys[0])}") from error.__cause__
        if not (half and (error.is_too_large or is_denied(error))):
            raise
    return _read_together(client, keys[:half]) + _read_together(client, keys[half:])

"""Counts a store for `actcd du`: at a running actcd or etcd, in a snapshot, or in the data of a stopped member."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from tempfile import TemporaryFile
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.compiled import use_compiled

use_compiled()  # before any compiled module is imported

from actcd.cli.client.errors import CallError, CommandError
from actcd.cli.tools.output import ProgressLine
from actcd.client.methods import METHODS, methods_in
from actcd.client.paging import pages_of
from actcd.core.mvcc.key_encoding import prefix_range
from actcd.core.usage.disk_usage import DiskUsage, Usage, UsageCounter
from actcd.proto import usage_pb2
from actcd.proto.rpc_pb2 import RangeRequest, SnapshotRequest

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from actcd.cli.client.connection import CommandClient
    from actcd.core.usage.disk_usage import Version
    from actcd.proto.usage_pb2 import DiskUsageRequest, DiskUsageResponse

DISK_USAGE: Final = methods_in(usage_pb2)["DiskUsage"]
UNIMPLEMENTED: Final = "rpc error: code = Unimplemented"
DENIED: Final = "permission denied"
PAGE_BYTES: Final = 8 << 20
PAGE_KEYS_MAX: Final = 50_000
"""etcd counts the rest of the range for each page, so small pages take long."""


class Counted(NamedTuple):
    """The result. Without *has_history*, the source shows only live keys."""

    usage: DiskUsage
    has_history: bool = True


def count_running(client: CommandClient, request: DiskUsageRequest, progress: ProgressLine) -> Counted:
    """Count in the best way that the member and the user's permissions allow. Raises CommandError or OSError."""
    try:
        return Counted(_ask(client, request, progress))
    except CallError as error:
        if not str(error).startswith(UNIMPLEMENTED):
            raise
    try:
        return Counted(_count_download(client, request))
    except CallError as error:
        if DENIED not in str(error):
            raise
    try:
        return Counted(_count(request, _streamed_versions(client, request.prefix, progress)), has_history=False)
    except CallError as error:
        if not str(error).startswith(UNIMPLEMENTED):
            raise
    return Counted(_count(request, _paged_versions(client, request.prefix, progress)), has_history=False)


def count_stopped(path: Path, request: DiskUsageRequest, progress: ProgressLine) -> Counted:
    """Count a snapshot or a data directory, without changing it. Raises CommandError or OSError."""
    from actcd.cli.data.errors import NotUsable
    from actcd.cli.data.sorted_versions import sorted_versions  # a running actcd needs none of these
    from actcd.cli.tools.offline import Kind, locate_store, lock_store, open_store
    from actcd.cli.tools.offline_flags import LOCK_TIMEOUT
    from actcd.core.usage.stored_versions import stored_versions
    from actcd.storage.bbolt.pages import BoltError
    from actcd.storage.schema import StorageError

    try:
        place = locate_store(path)
        with lock_store(place, LOCK_TIMEOUT.default):
            if place.kind is Kind.BBOLT:
                return Counted(_count(request, sorted_versions(place.store, request.prefix, progress)))
            with open_store(place, progress) as store:
                view = store.view().pin()
                total = sum(len(sizes) // 2 for sizes in view.revision_part_sizes()) if not request.prefix else 0
                return Counted(_count(request, _shown(stored_versions(view, request.prefix), total, progress)))
    except NotUsable as error:
        raise CommandError(str(error).replace("wait longer with --timeout", "use --endpoints")) from error
    except (BoltError, StorageError) as error:
        raise CommandError(str(error)) from error


def _ask(client: CommandClient, request: DiskUsageRequest, progress: ProgressLine) -> DiskUsage:
    for response in client.stream(DISK_USAGE, request, last=True):
        if response.HasField("total"):
            return DiskUsage(_usage(response.total), [*map(_usage, response.prefixes)], [*map(_usage, response.keys)])
        progress("keys", response.counted_keys, response.expected_keys)
    raise CommandError("the member sent no result")


def _usage(entry: DiskUsageResponse.Entry) -> Usage:
    return Usage(entry.name, entry.depth, entry.keys, entry.live_bytes, entry.history_bytes)


def _count_download(client: CommandClient, request: DiskUsageRequest) -> DiskUsage:
    with TemporaryFile() as file:  # without a name, so that not even a kill leaves a copy of the store
        with ProgressLine() as download:
            for response in client.stream(METHODS["Snapshot"], SnapshotRequest(), last=True):
                file.write(response.blob)
                download("bytes", file.tell(), file.tell() + response.remaining_bytes)
        file.flush()
        with ProgressLine() as progress:
            return count_stopped(Path(f"/dev/fd/{file.fileno()}"), request, progress).usage


def _streamed_versions(client: CommandClient, prefix: bytes, progress: ProgressLine) -> Iterator[list[Version]]:
    """Return the live versions from etcd 3.7 or later, which visits each key once."""
    key, range_end = prefix_range(prefix)
    counting = RangeRequest(key=key, range_end=range_end, count_only=True, serializable=True)
    total = client.call(METHODS["Range"], counting).count
    request = RangeRequest(key=key, range_end=range_end, serializable=True)
    chunks = client.stream(METHODS["RangeStream"], request, last=True)
    return _shown(([(kv.key, kv.ByteSize()) for kv in each.range_response.kvs] for each in chunks), total, progress)


def _paged_versions(client: CommandClient, prefix: bytes, progress: ProgressLine) -> Iterator[list[Version]]:
    """Return the live versions, each page as of its own moment, so that a compaction does not end the count."""
    key, range_end = prefix_range(prefix)
    request = RangeRequest(key=key, range_end=range_end, limit=16, serializable=True)
    count = 0
    for page in pages_of(request, partial(client.call, METHODS["Range"]), keeps_revision=False):
        versions = [(kv.key, kv.ByteSize()) for kv in page.kvs]
        progress("keys", count + len(versions), count + page.count)
        yield versions
        count += len(versions)
        if page.more:
            fitting = PAGE_BYTES * request.limit // sum(size for _, size in versions) + 1
            request.limit = min(fitting, 4 * request.limit, PAGE_KEYS_MAX)


def _shown(lists: Iterable[list[Version]], total: int, progress: ProgressLine) -> Iterator[list[Version]]:
    count = 0
    for versions in lists:
        count += len(versions)
        progress("versions", count, total)
        yield versions


def _count(request: DiskUsageRequest, lists: Iterable[list[Version]]) -> DiskUsage:
    counter = UsageCounter(request.prefix, request.depth, request.prefixes_max, request.keys_max, request.separator)
    for versions in lists:
        counter.add(versions)
    return counter.result()

"""Pass the changes from a watch of all keys to the recorder."""

from __future__ import annotations

from actcd.archive.errors import ArchiveError
from actcd.archive.jobs.shared import RETRY_S, Shared
from actcd.archive.puts import read_puts
from actcd.archive.recorder import OtherHistory
from actcd.archive.source import cluster_and_revision, watch
from actcd.client.errors import EtcdError, Unavailable
from actcd.proto.rpc_pb2 import WatchResponse


def receive(shared: Shared) -> None:
    """Watch while the buffer has room, and resume after errors. Raises OtherHistory."""
    recorder = shared.recorder
    while True:
        with shared.changed:
            shared.changed.wait_for(lambda: shared.ending.is_set() or recorder.has_room)
            if shared.ending.is_set():
                return
        try:
            _watch(shared)
        except EtcdError as error:
            if not shared.ending.is_set():
                shared.errors.note("watch", error)
                shared.ending.wait(RETRY_S)


def _watch(shared: Shared) -> None:
    try:
        with shared.opened(watch(shared.source, shared.recorder.next_revision)) as stream:
            if all(_take(shared, answer) for answer in stream):
                raise Unavailable("the watch has ended")
    finally:
        with shared.changed:
            shared.recorder.disconnect(shared.clocks())


def _take(shared: Shared, answer: bytes) -> bool:
    """Process a response. Return whether the watch continues."""
    recorder = shared.recorder
    puts = read_puts(answer, recorder.received_revision)
    response = WatchResponse() if puts else WatchResponse.FromString(answer)
    if not _take_status(shared, response):
        return False
    with shared.changed:
        had_changes = recorder.has_changes
        if puts:
            recorder.take_puts(puts, shared.clocks())
        else:
            recorder.take(response.events[:], response.header.revision, shared.clocks())  # a list is iterated faster
        if recorder.has_segment or not had_changes:
            shared.changed.notify_all()
        return not recorder.is_full


def _take_status(shared: Shared, response: WatchResponse) -> bool:
    """Process the creation or the end of the watch. Return whether it continues."""
    recorder, revision = shared.recorder, response.header.revision
    if response.compact_revision:
        shared.logger.warning(
            "changes were compacted before they could be archived",
            first_revision=recorder.received_revision + 1,
            last_revision=response.compact_revision,
        )
        with shared.changed:
            recorder.skip(response.compact_revision)
        return False
    if response.canceled:
        raise Unavailable(f"the watch was ended: {response.cancel_reason}")
    if response.created:
        _check_store(shared, response.header.cluster_id, revision)
        shared.errors.clear("watch")
        with shared.changed:
            recorder.connect(revision, shared.clocks())
    return True


def _check_store(shared: Shared, cluster_id: int, revision: int) -> None:
    """Raise an error unless the member of a new watch can continue the archive."""
    if cluster_id != shared.cluster_id:
        raise ArchiveError(f"the endpoint now belongs to cluster {cluster_id:x}")
    received = shared.recorder.received_revision
    if revision < received:
        _, current = cluster_and_revision(shared.source)
        if current < received:
            raise OtherHistory(f"the store is at revision {current}, and was at {received} before")
        raise Unavailable("the member lags behind the others")

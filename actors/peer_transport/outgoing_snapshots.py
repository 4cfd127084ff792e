"""Send snapshots of this member's store to other members.

A worker builds the file piece by piece, while it is sent. The peer verifies it before it responds.
"""

from __future__ import annotations

import asyncio
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final

from actcd.actors.messages.raft import SnapshotStatus
from actcd.actors.messages.state_questions import RaftSnapshot
from actcd.core.errors import without_traceback
from actcd.core.secret import shown_beginning
from actcd.core.snapshot_metrics import SnapshotMetrics
from actcd.net.rafthttp.client import PeerUnreachable
from actcd.net.rafthttp.messages import EntryEncoder, encode_message

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable

    import structlog

    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.messages.worker import Work
    from actcd.actors.pending_replies import PendingReplies
    from actcd.actors.runtime.address import Address
    from actcd.core.clock import Clock
    from actcd.core.mvcc.view import View
    from actcd.core.raft.messages import Message, Snapshot
    from actcd.net.rafthttp.headers import Identity
    from actcd.net.rafthttp.transport import RaftTransport
    from actcd.services.server import Export

PIECE_BYTES: Final = 256 * 1024
BATCH_BYTES: Final = 2 << 20
"""The worker builds this much at a time. Each batch takes several turns of the loop, and a busy leader's turns are
long: with single pieces, the transfer would be slower than the clients' writes."""
BATCH_S: Final = 0.25
"""A batch also ends after this time, because the peer gives up a transfer that is silent for its read timeout."""

SNAPSHOT_RETRY_S: Final = 1.0
"""Delay before a failed snapshot is sent again, because creating one is expensive."""

REJECTED_RETRY_S_MAX: Final = 16.0
"""That delay doubles up to this while the peer rejects snapshots, as it does on a full disk."""

PIECE_TIMEOUT_S: Final = 60.0
"""Timeout for the peer to accept a piece of a snapshot."""

CHECKED_BYTES_PER_S_MIN: Final = 1 << 20
"""Minimum rate at which the peer is expected to verify a snapshot before it responds."""


class OutgoingSnapshots:
    """The snapshots that one actor sends. Belongs to its thread. *worker* builds the files."""

    def __init__(
        self,
        replies: PendingReplies,
        raft: Address[RaftMessage],
        worker: Address[Work],
        make_export: Callable[[View], Export],
        links: RaftTransport,
        identity: Identity,
        clock: Clock,
        logger: structlog.stdlib.BoundLogger,
    ) -> None:
        self.metrics = SnapshotMetrics("send")
        self._replies = replies
        self._raft = raft
        self._worker = worker
        self._make_export = make_export
        self._links = links
        self._identity = identity
        self._clock = clock
        self._logger = logger
        self._retry_s: dict[int, float] = {}
        """The delay for each peer that has rejected its last snapshot."""

    async def send(self, message: Message) -> None:
        """Send *message* with a snapshot of the current store, which is at its index or later.

        Report the result to raft.
        """
        started_s = self._clock.monotonic_s()
        self.metrics.began(message.to)
        log = self._logger.bind(peer_id=f"{message.to:x}")
        try:
            index, size_bytes = await self._transfer(message)
        except (PeerUnreachable, OSError) as error:
            self.metrics.ended(message.to, self._clock.monotonic_s() - started_s, succeeded=False)
            log.warning("could not send a snapshot", reason=str(error))
            failed = SnapshotStatus(message.to, ok=False)
            delay_s = self._retry_s.get(message.to, SNAPSHOT_RETRY_S)
            asyncio.get_running_loop().call_later(delay_s, self._raft.tell, failed)
        else:
            self._retry_s.pop(message.to, None)
            taken_s = self._clock.monotonic_s() - started_s
            self.metrics.ended(message.to, taken_s, succeeded=True)
            log.info("sent a snapshot", index=index, size_bytes=size_bytes, took_s=round(taken_s, 3))
            self._raft.tell(SnapshotStatus(message.to, ok=True, took_s=taken_s))

    async def _transfer(self, message: Message) -> tuple[int, int]:
        """Send the snapshot, and return its index and size. Raises PeerUnreachable or OSError."""
        peer = self._links.peer(message.to)
        if peer is None:
            raise PeerUnreachable("this member is unknown")
        snapshot, export = await self._export_store()
        try:
            while not await self._run_in_worker(export.prepare):
                pass
            head = encode_message(message._replace(snapshot=snapshot), EntryEncoder())
            start = len(head).to_bytes(8, "big") + head

            async def pieces() -> AsyncIterator[bytes]:
                yield start
                while batch := await self._run_in_worker(partial(read_batch, export, self._clock.monotonic_s)):
                    for piece in batch:
                        yield piece

            headers = [("Content-Type", "application/octet-stream"), *self._identity.request_headers()]
            answer = await self._links.client.upload(
                peer.url,
                "/raft/snapshot",
                headers,
                pieces(),
                PIECE_TIMEOUT_S,
                PIECE_TIMEOUT_S + export.size_bytes / CHECKED_BYTES_PER_S_MIN,
            )
        finally:
            await self._run_in_worker(export.close)
        if answer.status != HTTPStatus.NO_CONTENT:
            before_s = self._retry_s.get(message.to, SNAPSHOT_RETRY_S / 2)
            self._retry_s[message.to] = min(2 * before_s, REJECTED_RETRY_S_MAX)
            raise PeerUnreachable(
                f"{answer.status} {shown_beginning(answer.body, 200).decode(errors='replace').strip()}"
            )
        return snapshot.metadata.index, export.size_bytes

    async def _export_store(self) -> tuple[Snapshot, Export]:
        """Return the raft snapshot of the current store and its export, which holds the only reference to the view."""
        future: asyncio.Future[tuple[Snapshot, View]] = asyncio.get_running_loop().create_future()
        self._replies.query(RaftSnapshot(), partial(resolve, future))
        snapshot, view = await future
        return snapshot, self._make_export(view)

    async def _run_in_worker(self, job: Callable[[], Any]) -> Any:
        """Run *job* on the worker's thread and return its result. Raises OSError."""
        future: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
        self._replies.run_in_worker(self._worker, partial(call_or_os_error, job), partial(resolve, future))
        outcome = await future
        if isinstance(outcome, OSError):
            try:
                raise outcome
            finally:
                del outcome  # its traceback refers to this frame, which would be a cycle
        return outcome


def read_batch(export: Export, now_s: Callable[[], float]) -> list[bytes]:
    """Return the next pieces; none at the end. Raises OSError."""
    batch, size_bytes, until_s = [], 0, now_s() + BATCH_S
    while piece := export.read(PIECE_BYTES):
        batch.append(piece)
        size_bytes += len(piece)
        if size_bytes >= BATCH_BYTES or now_s() >= until_s:
            break
    return batch


def resolve(future: asyncio.Future[Any], outcome: object) -> None:
    """Set the result of *future*, unless the coroutine that waits for it was cancelled."""
    if not future.done():
        future.set_result(outcome)


def call_or_os_error(job: Callable[[], object]) -> object:
    """Return the result of *job*, or the OSError that it raises."""
    try:
        return job()
    except OSError as error:
        return without_traceback(error)

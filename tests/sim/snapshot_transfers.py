"""Snapshots between members, which are exported, received and verified by the real code.

Only the connection is simulated.  It can break before any part, and either process can crash in the meantime.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any

from actcd.actors.messages.raft import SnapshotStatus
from actcd.actors.messages.state_questions import RaftSnapshot
from actcd.actors.peer_transport.incoming_snapshots import IncomingSnapshots
from actcd.actors.peer_transport.outgoing_snapshots import SNAPSHOT_RETRY_S
from actcd.actors.pending_replies import PendingReplies

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.messages.apply import ApplyMessage
    from actcd.actors.messages.common import Reply
    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.messages.worker import Work
    from actcd.actors.runtime.address import Address
    from actcd.core.mvcc.view import View
    from actcd.core.raft.messages import Message, Snapshot
    from actcd.services.server import Export
    from actcd.storage.received_snapshot import SnapshotFile
    from tests.sim.host import SimDispatcher
    from tests.sim.network import Network, SimPeers

PIECES = 4
READ_BYTES = 1 << 20
NOTICED_AFTER_S = 0.5
BREAKS = 0.05
"""Probability that a connection breaks before the next part."""


class BusyWorker:
    """The worker that creates and verifies snapshots, as slow as with a large store."""

    def __init__(self, worker: Address[Work], network: Network) -> None:
        self._worker = worker
        self._network = network

    def tell(self, message: Work) -> None:
        """Run the job, and add its virtual duration."""

        def job() -> object:
            outcome = message.job()
            self._network.schedule.spent_s += self._network.check_s()
            return outcome

        self._worker.tell(message._replace(job=job))


class SnapshotTransfers:
    """The snapshots that one run of a member's process sends and receives.  It is also the address for replies."""

    def __init__(self, peers: SimPeers, network: Network, dispatcher: SimDispatcher, given: dict[str, Any]) -> None:
        """*given* contains the arguments of PeerTransportActor, and *dispatcher* is its thread."""
        self.peers = peers
        self.dispatcher = dispatcher
        self._network = network
        self._apply: Address[ApplyMessage] = given["apply"]
        self._raft: Address[RaftMessage] = given["raft"]
        self._worker = BusyWorker(given["worker"], network)
        self._make_export: Callable[[View], Export] = given["make_export"]
        self._replies = PendingReplies(self, self._apply)
        self.incoming = IncomingSnapshots(self._replies, self._raft, self._worker, given["snap_folder"], given["fs"])

    @property
    def is_busy(self) -> bool:
        """Whether a worker or another actor has not replied yet."""
        return bool(self._replies._waiting)

    def tell(self, message: Reply) -> None:
        """Handle a reply, on the thread of PeerTransportActor."""
        self.dispatcher.call(lambda: self._replies.take(message.token, message.outcome))

    def send(self, message: Message) -> None:
        """Send *message* with the current store."""
        self._replies.query(RaftSnapshot(), partial(self._export, message))

    def _export(self, message: Message, found: tuple[Snapshot, View]) -> None:
        snapshot, view = found
        upload = partial(self._upload, message._replace(snapshot=snapshot))
        self._replies.run_in_worker(self._worker, partial(exported, self._make_export(view)), upload)

    def _upload(self, message: Message, content: bytes | OSError) -> None:
        if isinstance(content, OSError):
            self.sent(message, ok=False)
        else:
            Upload(self._network, self, message, content)

    def sent(self, message: Message, *, ok: bool) -> None:
        """Report the result to raft, a failure with the same delay as in a process."""
        status = SnapshotStatus(message.to, ok=ok)
        self._network.schedule.after(0.0 if ok else SNAPSHOT_RETRY_S, lambda: self._raft.tell(status))


class Upload:
    """The transfer of one snapshot."""

    def __init__(self, network: Network, sender: SnapshotTransfers, message: Message, content: bytes) -> None:
        size = len(content) // PIECES + 1
        self._network = network
        self._sender = sender
        self._message = message
        self._pieces = [content[start : start + size] for start in range(0, len(content), size)]
        self._file: SnapshotFile | None = None
        self._receiver = network.connected(sender.peers, message.to)
        self._over = False
        self._later(self._arrive)
        self._look()

    def _later(self, act: Callable[[], None]) -> None:
        self._network.schedule.after(self._network.delay_s(), act)

    def _look(self) -> None:
        """Detect a broken connection, whichever side has failed."""
        if (
            self._receiver is None
            or self._network.connected(self._sender.peers, self._message.to) is not self._receiver
        ):
            self._break_off()
        elif not self._over:
            self._network.schedule.after(NOTICED_AFTER_S, self._look)

    def _arrive(self) -> None:
        if self._network.loses(BREAKS):
            self._break_off()
        elif self._receiver is not None:
            self._receiver.dispatcher.call(self._take)

    def _take(self) -> None:
        """Let the receiver store the next part, on its own thread."""
        receiver = self._receiver
        if receiver is None or self._over:
            return
        try:
            if self._file is None:
                self._file = receiver.incoming.begin(self._message)
            self._file.write(self._pieces.pop(0))
        except OSError:
            self._break_off()
            return
        if self._pieces:
            self._later(self._arrive)
        else:
            self._file.finish()
            file, self._file = self._file, None
            receiver.incoming.end(self._message, file, lambda fault: self._later(lambda: self._end(ok=not fault)))

    def _break_off(self) -> None:
        file, self._file = self._file, None
        if file is not None and self._receiver is not None:
            self._receiver.dispatcher.call(file.discard)
        self._end(ok=False)

    def _end(self, *, ok: bool) -> None:
        if not self._over:
            self._over = True
            self._sender.sent(self._message, ok=ok)


def exported(export: Export) -> bytes | OSError:
    """Return the whole file."""
    try:
        while not export.prepare():
            pass
        content = []
        while piece := export.read(READ_BYTES):
            content.append(piece)
    except OSError as error:
        return error
    finally:
        export.close()
    return b"".join(content)

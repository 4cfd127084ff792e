"""What programs get from a queue: a held job, the status of all jobs, and operations for transactions."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from actcd.client.conditions import Condition
from actcd.client.errors import LeaseLost
from actcd.client.items import decode, name_of
from actcd.client.queues.entries import State

if TYPE_CHECKING:
    from collections.abc import Iterable

    from actcd.client.items import Item
    from actcd.client.queues.entries import Entry
    from actcd.client.queues.layout import Layout


class _Lease(Protocol):
    @property
    def lost(self) -> bool: ...


class Attempt:
    """What a block, its job and its lease share.  It refers to none of them, so that a dropped block can end."""

    has_seen_loss = False
    """Whether the program was told that the job is lost.  It may then have skipped its work."""
    is_acknowledged = False
    """Whether a transaction of the program has deleted the job."""


class Taken(NamedTuple):
    """A job whose attempt has begun."""

    entry: Entry
    item: Item
    attempt: Attempt


class Job:
    """A value that the block of ``queue.take()`` holds."""

    def __init__(self, taken: Taken, lease: _Lease) -> None:
        self._entry, self._item, self._attempt = taken
        self._lease = lease

    def __repr__(self) -> str:
        return f"Job(key={self.key!r}, attempt={self.attempt})"

    @property
    def key(self) -> str:
        """The key of the value."""
        return self._item.key

    @property
    def value(self) -> bytes:
        """The value that was put."""
        return self._item.value

    @property
    def text(self) -> str:
        """The value as text; raises UnicodeDecodeError if it is not UTF-8."""
        return self._item.text

    def json(self) -> Any:
        """Return the value, parsed as JSON; raises ValueError if it is not JSON."""
        return self._item.json()

    @property
    def attempt(self) -> int:
        """One more than the number of attempts that have failed, also by the death of their consumer."""
        return self._entry.record.attempts

    @property
    def revision(self) -> int:
        """A fencing token: it is higher for each later holder."""
        return self._entry.record_revision

    @property
    def held(self) -> Condition:
        """The condition, for transactions, that this attempt is not over, and no other consumer has taken the job."""
        return Condition(*self._entry.unchanged)

    @property
    def lost(self) -> bool:
        """Whether another consumer may have the job now, by this machine's clock; true after the block.

        Once it has been true, the end of the block does not delete the job, because the work may be incomplete.
        """
        if self._lease.lost:
            self._attempt.has_seen_loss = True
            return True
        return False

    def check(self) -> None:
        """Raise LeaseLost if another consumer may have the job now."""
        if self.lost:
            raise LeaseLost(f"{name_of(self._entry.keys.value)} is no longer held, so another consumer may get it")

    def acknowledgement(self) -> Acknowledgement:
        """Return the operation that deletes the job in a transaction, instead of at the end of the block.

        If another consumer has taken the job, that transaction does nothing, and raises LeaseLost.
        """
        return Acknowledgement(self._entry, self._attempt)


class Acknowledgement(NamedTuple):
    """The operation of ``job.acknowledgement()``.  Its result is None."""

    entry: Entry
    attempt: Attempt


class Addition(NamedTuple):
    """The operation of ``queue.addition()``.  Its result is None, and each transaction adds another job."""

    layout: Layout
    value: bytes
    priority: int = 0


class JobInfo(NamedTuple):
    """A job in the status of its queue."""

    key: str
    """The key of its value, for ``client.get()``, ``queue.retry()`` and ``queue.discard()``."""
    attempts: int
    """The attempts that have failed, and the present one of a held job."""
    holder: str
    """HOST:PID of the consumer that holds it; otherwise empty."""
    error: str
    """The type of the last error, which is LeaseLost after a consumer's death; empty if it has not failed."""


class QueueStatus(NamedTuple):
    """The jobs of a queue, each list in the queue's order."""

    waiting: list[JobInfo]
    paused: list[JobInfo]
    held: list[JobInfo]
    failed: list[JobInfo]


def status_of(entries: Iterable[Entry]) -> QueueStatus:
    """Return the status of a queue with these jobs."""
    jobs: dict[State, list[JobInfo]] = {state: [] for state in State}
    for entry in sorted(entries):
        record = entry.record if entry.state is State.HELD else entry.record.ended()
        jobs[entry.state].append(JobInfo(decode(entry.keys.value), *record))
    return QueueStatus(jobs[State.WAITING], jobs[State.PAUSED], jobs[State.HELD], jobs[State.FAILED])

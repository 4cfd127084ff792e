"""Decides how many writes a listener may propose, so that committed entries wait only briefly to be applied.

An entry in the log is applied even if its client has left, so under overload writes wait before they are proposed.
Each write that ends earns credit for further ones: more than its own size while the backlog is short, and less while it
is long. So nothing has to predict the cost of a write. Times are monotonic seconds.
"""

from __future__ import annotations

from collections import deque
from typing import Final

TARGET_S: Final = 0.1
"""The wanted age of the oldest committed entry that is not applied. If a commit takes longer, its duration is the
target: a slow disk commits large batches, which are no overload."""

MAJORITY_TARGETS: Final = 2
"""The backlog of a majority may be this many times longer, because heartbeats report it late. Without that limit, the
fastest member would admit writes at its own pace, and the clients of all others would miss their deadlines."""

TARGET_COUNT: Final = 4000
"""The wanted number of these entries, below etcd's limit of 5,000."""

ENTRY_BYTES: Final = 256
"""Each write counts with this size in addition to its own."""

LIGHT_BYTES: Final = 16 << 10
LIGHT_SHARE: Final = 8
"""A listener needs no credit while its writes in flight are smaller than this, or an eighth of the backlog."""

OVERLOAD_S: Final = 5.0
OVERLOAD_WAIT_SHARE: Final = 0.25
"""For this time after a missed deadline, or until the queue is empty, writes wait for this share of their timeouts."""

STALL_S: Final = 0.5
"""A longer time without any result is a stall, as in an election. An overloaded member has results all the time."""

_GAIN: Final = 0.5
"""Without a backlog, the writes in flight grow by this share in each round trip."""


class Backlog:
    def __init__(self) -> None:
        self._commits: deque[tuple[int, float]] = deque()
        """The commit indexes that are not applied yet, each with the time at which it became known."""
        self._count = 0
        self._own_fullness = 0.0
        self._target_s = TARGET_S
        self.majority_age_s = 0.0
        self._credit_bytes = 0.0
        self._overloaded_until_s = self._missed_timeout_s = 0.0
        self.latency_s = 0.0
        """The time that the last write has taken from its proposal to its result."""
        self.progress_s = 0.0
        """When a write was last applied."""
        self._resumed_s = 0.0
        """The end of the last stall."""

    @property
    def _fullness(self) -> float:
        """The backlog in multiples of its target."""
        return max(self._own_fullness, self.majority_age_s / (MAJORITY_TARGETS * self._target_s))

    @property
    def is_long(self) -> bool:
        return self._fullness > 1.0

    @property
    def has_credit(self) -> bool:
        return self._credit_bytes > 0.0

    def is_light(self, in_flight_count: int, size_bytes: int) -> bool:
        """Whether so many writes of this size cannot be the cause of the backlog."""
        return in_flight_count * (size_bytes + ENTRY_BYTES) < LIGHT_BYTES or in_flight_count * LIGHT_SHARE < self._count

    def drops(self, since_s: float, deadline_s: float, now_s: float) -> bool:
        """Decide whether a queued write is too late: it has waited half its time, and would miss its deadline.

        That proves an overload, in which each write would be proposed at its last moment, and many answers would be
        late. So for a while, writes that are no more patient wait only briefly (CoDel, as in "Fail at Scale").
        A stall proves nothing, so the wait counts from its end.
        """
        since_s = now_s if self._is_stalled(now_s) else max(since_s, self._resumed_s)
        waited_s, timeout_s = now_s - since_s, deadline_s - since_s
        if deadline_s - now_s < min(2 * self.latency_s, waited_s):
            self._overloaded_until_s, self._missed_timeout_s = now_s + OVERLOAD_S, timeout_s
            return True
        return self.is_too_long(waited_s, timeout_s, now_s)

    def is_too_long(self, wait_s: float, timeout_s: float, now_s: float) -> bool:
        """Whether there is an overload, in which a write with this timeout does not wait for so long."""
        is_overloaded = now_s < self._overloaded_until_s and timeout_s < 2 * self._missed_timeout_s
        return is_overloaded and wait_s > OVERLOAD_WAIT_SHARE * timeout_s

    def publish(self, applied_index: int, commit_index: int, now_s: float) -> None:
        commits, self._count = self._commits, commit_index - applied_index
        while commits and commits[0][0] <= applied_index:
            commits.popleft()
        if commit_index > (commits[-1][0] if commits else applied_index):
            commits.append((commit_index, now_s))
        age_s = now_s - commits[0][1] if commits else 0.0
        self._target_s = max(TARGET_S, self.latency_s - age_s)
        self._own_fullness = max(age_s / self._target_s, self._count / TARGET_COUNT)

    def note_applied(self, proposed_s: float, now_s: float) -> None:
        if self._is_stalled(now_s):
            self._resumed_s = now_s
        self.latency_s, self.progress_s = now_s - proposed_s, now_s

    def _is_stalled(self, now_s: float) -> bool:
        return now_s - self.progress_s > STALL_S

    def tick(self) -> None:
        """Allow one write if there is no backlog. Those in flight may never end, as when the leader drops them."""
        if not self._commits:
            self._credit_bytes = max(self._credit_bytes, 1.0)

    def earn(self, size_bytes: int) -> None:
        """Count a write that has ended while others wait."""
        self._credit_bytes += (size_bytes + ENTRY_BYTES) * max(0.0, 1.0 + _GAIN * (1.0 - self._fullness))

    def spend(self, size_bytes: int) -> None:
        self._credit_bytes = max(self._credit_bytes, 0.0) - size_bytes - ENTRY_BYTES

    def forfeit(self) -> None:
        """Give up credit that cannot be spent now. Saved up, it would allow a burst."""
        self._credit_bytes = 0.0

    def reset(self) -> None:
        """Handle an empty queue."""
        self._credit_bytes = self._overloaded_until_s = 0.0

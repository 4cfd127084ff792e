"""When the store made each revision that a webhook has not delivered yet. The store itself keeps no times."""

from __future__ import annotations

from collections import deque
from contextlib import suppress
from datetime import UTC, datetime
from itertools import islice
from threading import Event, Lock, Thread
from typing import TYPE_CHECKING, Final

from actcd.client import EtcdError

if TYPE_CHECKING:
    from collections.abc import Callable

SAMPLE_EVERY_S: Final = 1.0
SAMPLES_MAX: Final = 100_000
"""About a day of an outage, in 12 MB. Beyond that, every second sample is dropped."""


class RevisionTimes:
    """Samples the store's revision on a thread of its own, because the webhook's thread waits for the receiver."""

    def __init__(self, newest: Callable[[], int], delivered: Callable[[], int]) -> None:
        """Both functions return a revision, on any thread."""
        self._newest = newest
        self._delivered = delivered
        self._samples: deque[tuple[int, datetime]] = deque()
        """Rising revisions, and when each was first seen."""
        self._lock = Lock()
        self._closed = Event()

    def start(self) -> None:
        Thread(target=self._run, name="WebhookTimes", daemon=True).start()

    def close(self) -> None:
        self._closed.set()

    def time_of(self, revision: int) -> datetime:
        """Return when *revision* was first seen, the same at each call. Earlier revisions are forgotten."""
        with self._lock:
            self._forget_before(revision)
            self._add(revision)
            return self._samples[0][1]

    def sample(self) -> None:
        """Record the store's revision. Raises EtcdError."""
        newest = self._newest()
        with self._lock:
            self._add(newest)
            self._forget_before(self._delivered() + 1)
            if len(self._samples) > SAMPLES_MAX:
                self._samples = deque(islice(self._samples, 0, None, 2))

    def _run(self) -> None:
        while not self._closed.is_set():
            with suppress(EtcdError):
                self.sample()
            self._closed.wait(SAMPLE_EVERY_S)

    def _add(self, revision: int) -> None:
        if not self._samples or self._samples[-1][0] < revision:
            self._samples.append((revision, datetime.now(UTC)))

    def _forget_before(self, revision: int) -> None:
        while self._samples and self._samples[0][0] < revision:
            self._samples.popleft()

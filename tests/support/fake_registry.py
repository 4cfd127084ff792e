"""A registry for cluster discovery in memory that fails on request, and waits that end immediately."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.daemon.discovery.registry import Listing, Registration, Unavailable

if TYPE_CHECKING:
    from collections.abc import Callable


class FakeRegistry:
    """Each call raises the next of *failures*. Each wait for new members returns the next of *arrivals*."""

    name = "fake"

    def __init__(self, size: str | None = "3") -> None:
        self.wanted = size
        self.found: list[Registration] = []
        self.arrivals: list[Registration] = []
        self.failures: list[Exception | None] = []
        self.revision = 10

    def put(self, key: str, contents: str) -> Registration:
        """Register a member."""
        self.revision += 1
        registration = Registration(key, contents, self.revision)
        self.found.append(registration)
        return registration

    def size(self) -> str | None:
        self._may_fail()
        return self.wanted

    def members(self) -> Listing:
        """Return all members, the latest first, because the order must not matter."""
        self._may_fail()
        return Listing(tuple(reversed(self.found)), self.revision)

    def register(self, own: str, contents: str) -> None:
        self._may_fail()
        self.put(own, contents)

    def later(self, position: int) -> Listing:
        """Return the next arrival."""
        self._may_fail()
        assert position == self.revision, (position, self.revision)
        assert self.arrivals, "no further arrival is expected"
        arrival = self.arrivals.pop(0)
        return Listing((self.put(arrival.key, arrival.contents),), self.revision)

    def _may_fail(self) -> None:
        failure = self.failures.pop(0) if self.failures else None
        if failure is not None:
            raise failure


class Eager:
    """Does not wait, but records the durations."""

    def __init__(self) -> None:
        self.slept_s: list[float] = []

    def sleep(self, seconds: float) -> None:
        """Record the duration."""
        self.slept_s.append(seconds)

    def wait_for[T](self, work: Callable[[], T]) -> T:
        """Run *work* immediately."""
        return work()


UNAVAILABLE = Unavailable("nobody there")

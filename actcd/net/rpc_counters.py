"""Counters of calls and messages per method, updated by the engines on their event loop's thread.

Plain integers, because a whole call takes only a few dozen microseconds.  To publish them, read them between two turns
of the event loop.
"""

from __future__ import annotations

from typing import Final

VERSIONS_MAX: Final = 64
"""Most client versions that are counted separately: clients can send any text as their version."""

UNKNOWN: Final = "unknown"


class MethodCounters:
    """Counters of one method, for clients of one version."""

    __slots__ = ("ended", "received", "received_bytes", "replied", "sent", "sent_bytes", "started")

    def __init__(self) -> None:
        self.started = 0
        self.received = 0
        """Messages received on streams.  A unary call receives one, which is not counted here."""
        self.received_bytes = 0
        self.sent = 0
        """Messages sent on streams.  A successful unary call sends one, which is not counted here."""
        self.sent_bytes = 0
        self.replied = 0
        """Successful unary calls."""
        self.ended: dict[int, int] = {}
        """All other ended calls, by status code."""

    def end(self, code: int) -> None:
        """Count a call that ended with *code*."""
        self.ended[code] = self.ended.get(code, 0) + 1


class RpcCounters:
    """The counters of one listener."""

    def __init__(
        self,
        version_field: bytes = b"client-api-version",
        no_version: str = "etcdserver: invalid client api version",
    ) -> None:
        """Read clients' versions from the metadata *version_field*; *no_version* is the error for one not in UTF-8."""
        self.version_field: Final = version_field
        self.no_version: Final = no_version
        self.counts: Final[dict[tuple[str, str], MethodCounters]] = {}
        """By path and version."""
        self._versions = {UNKNOWN}

    def find(self, path: str, version: str = UNKNOWN) -> MethodCounters:
        """Return the counters of *path*, which must be a method of this listener."""
        if version not in self._versions:
            if len(self._versions) >= VERSIONS_MAX or not version.isprintable() or len(version) > VERSIONS_MAX:
                version = UNKNOWN
            self._versions.add(version)
        key = path, version
        return self.counts.get(key) or self.counts.setdefault(key, MethodCounters())

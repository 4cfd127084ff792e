"""Requests, time and bytes by user, address, connection, method and prefix, and the most written keys.

A table keeps a limited number of rows, so any number of clients and keys fits. Those with the smallest shares of the
load are dropped.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.core.usage.disk_usage import next_level

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence
    from random import Random

TABLES: Final = ("users", "addresses", "connections", "methods", "prefixes", "written_keys")
ROWS_MAX: Final = 100
"""Rows of a table in a report. While it counts, a table has up to four times as many."""
PREFIX_DEPTH: Final = 2
"""The levels of ``/registry/pods/`` and ``/tenants/one/``."""
SAMPLES_PER_TICK: Final = 10
"""For each kind of request. A sample costs about as much as a get."""
DURATION_S_MIN: Final = 0.1
DURATION_S_MAX: Final = 60.0
"""Bounds of one measurement."""
REQUEST_S_MAX: Final = 0.0005
"""The most processor time that is estimated for a short request: that of a lone put in plain Python."""
RECEIVED_BYTES_PER_REQUEST: Final = 4 << 10
SENT_BYTES_PER_REQUEST: Final = 64 << 10
"""Handling this many bytes counts as another request."""
UNATTRIBUTED: Final = b"(unattributed)"


class LoadRow(NamedTuple):
    """The load of one user, address and so on."""

    table: str
    name: bytes
    user: str
    """Only for connections."""
    requests: int
    time_s: float
    """The sum of the times from request to response."""
    received_bytes: int
    sent_bytes: int
    processor_s: float = 0.0
    """The processor time that was measured. `with_other_work` adds an estimate for short requests."""


class RequestOrigin(NamedTuple):
    """The sender and the subject of a request."""

    user: str
    peer: str
    method: str
    key: bytes | None
    """The first key that it names."""


class _Sums:
    __slots__ = ("processor_s", "received_bytes", "requests", "sent_bytes", "time_s")

    def __init__(self) -> None:
        self.requests = self.received_bytes = self.sent_bytes = 0
        self.time_s = self.processor_s = 0.0

    def add(self, requests: int, time_s: float, received_bytes: int, sent_bytes: int, processor_s: float) -> None:
        self.requests += requests
        self.time_s += time_s
        self.received_bytes += received_bytes
        self.sent_bytes += sent_bytes
        self.processor_s += processor_s


class Load:
    """All tables for one period."""

    def __init__(self) -> None:
        self._tables: dict[str, dict[tuple[bytes, str], _Sums]] = {table: {} for table in TABLES}

    def add(
        self,
        origin: RequestOrigin,
        requests: int,
        time_s: float,
        received_bytes: int,
        sent_bytes: int,
        processor_s: float = 0.0,
    ) -> None:
        user, peer, method, key = origin
        names = [
            ("users", _encoded(user), ""),
            ("addresses", _encoded(host_of(peer)), ""),
            ("connections", _encoded(peer), user),
            ("methods", method.encode(), ""),
        ]
        if key is not None:
            names.append(("prefixes", prefix_of(key), ""))
        for table, name, owner in names:
            self._sums(table, name, owner).add(requests, time_s, received_bytes, sent_bytes, processor_s)

    def add_write(self, key: bytes, weight: int, size_bytes: int) -> None:
        """Add a sample that stands for *weight* writes. The first of a key counts once: it may be the only write."""
        sums = self._sums("written_keys", key, "")
        count = weight if sums.requests else 1
        sums.add(count, 0.0, count * size_bytes, 0, 0.0)

    def merge(self, rows: Iterable[LoadRow]) -> None:
        for table, name, user, requests, time_s, received_bytes, sent_bytes, processor_s in rows:
            self._sums(table, name, user).add(requests, time_s, received_bytes, sent_bytes, processor_s)

    def rows(self) -> tuple[LoadRow, ...]:
        """Return the heaviest rows of each table, the heaviest first."""
        found: list[LoadRow] = []
        for table, rows in self._tables.items():
            for (name, user), sums in _heaviest(rows).items():
                found.append(
                    LoadRow(
                        table,
                        name,
                        user,
                        sums.requests,
                        sums.time_s,
                        sums.received_bytes,
                        sums.sent_bytes,
                        sums.processor_s,
                    )
                )
        return tuple(found)

    def _sums(self, table: str, name: bytes, user: str) -> _Sums:
        rows = self._tables[table]
        sums = rows.get((name, user))
        if sums is None:
            if len(rows) >= 4 * ROWS_MAX:
                rows = self._tables[table] = _heaviest(rows)
            sums = rows[name, user] = _Sums()
        return sums


def with_other_work(rows: Sequence[LoadRow], process_s: float) -> list[LoadRow]:
    """Return *rows* with their parts of the processor time *process_s* that were not measured.

    Short requests are handled in batches, so that time is divided by their number and bytes. What they cannot explain,
    such as upkeep and the work for other members, becomes a further method, UNATTRIBUTED.
    """
    methods = [row for row in rows if row.table == "methods"]
    rest_s = max(process_s - sum([row.processor_s for row in methods]), 0.0)
    requests = sum([_as_requests(row) for row in methods])
    explained_s = min(rest_s, requests * REQUEST_S_MAX)
    request_s = explained_s / (requests or 1.0)
    found = [
        row
        if row.table == "written_keys"
        else row._replace(processor_s=row.processor_s + _as_requests(row) * request_s)
        for row in rows
    ]
    if rest_s > explained_s:
        found.append(LoadRow("methods", UNATTRIBUTED, "", 0, 0.0, 0, 0, rest_s - explained_s))
    return found


def _as_requests(row: LoadRow) -> float:
    return row.requests + row.received_bytes / RECEIVED_BYTES_PER_REQUEST + row.sent_bytes / SENT_BYTES_PER_REQUEST


def _heaviest(rows: dict[tuple[bytes, str], _Sums]) -> dict[tuple[bytes, str], _Sums]:
    """Return the rows with the largest sums of their shares of requests, bytes, and both kinds of time."""
    values = list(rows.values())
    requests = sum([each.requests for each in values]) or 1
    time_s = sum([each.time_s for each in values]) or 1.0
    processor_s = sum([each.processor_s for each in values]) or 1.0
    size_bytes = sum([each.received_bytes + each.sent_bytes for each in values]) or 1
    shares = {
        name: each.requests / requests
        + each.time_s / time_s
        + each.processor_s / processor_s
        + (each.received_bytes + each.sent_bytes) / size_bytes
        for name, each in rows.items()
    }
    return {name: rows[name] for name in sorted(shares, key=shares.__getitem__, reverse=True)[:ROWS_MAX]}


def host_of(peer: str) -> str:
    """Return a client's address without its port. The path of a unix socket stays as it is."""
    host, _, port = peer.rpartition(":")
    return host.strip("[]") if host and port.isdigit() else peer


def prefix_of(key: bytes) -> bytes:
    """Return the first PREFIX_DEPTH levels of *key*, or as many as it has."""
    size = 0
    for _ in range(PREFIX_DEPTH):
        size = next_level(key, size) or size
    return key[:size]


def _encoded(text: str) -> bytes:
    return text.encode(errors="backslashreplace")


class Sampler:
    """Selects the requests of one kind that are measured: all while they are few, else some at random distances."""

    def __init__(self, random: Random) -> None:
        self._random = random
        self._distance = self._left = 1
        self._skipped = self._seen = 0

    def weight(self) -> int:
        """Return the number of requests for which the next one counts; 0 if it is not measured."""
        self._skipped += 1
        if self._skipped < self._left:
            return 0
        weight, self._skipped = self._skipped, 0
        self._seen += weight
        self._distance = max(self._distance, self._seen // SAMPLES_PER_TICK)  # within a tick, a burst may begin
        self._left = 1 + int(self._random.random() * (2 * self._distance - 1))
        return weight

    def tick(self) -> None:
        """Adapt the distance to the number of requests since the last tick."""
        if not self._seen:
            self._skipped = 0  # the end of a burst must not count for a later client
        self._distance, self._seen = self._seen // SAMPLES_PER_TICK or 1, 0
        self._left = min(self._left, 2 * self._distance - 1)

"""Logs slow requests: individually up to the rate of `request-slow`, the others as a single line with their number.

etcd logs each one.  An overloaded server then spends its remaining time on the log, and the cause is hard to find in
it.  The newest slow requests are also kept for /debug/requests.
"""

from __future__ import annotations

from collections import Counter, deque
from typing import TYPE_CHECKING, Any, Final, NamedTuple
from urllib.parse import unquote

from actcd.core.log_rates import LogRates
from actcd.proto.paths import PATHS
from actcd.proto.rpc_pb2 import RangeRequest
from actcd.services.interceptors.request_stringer import entry_to_string, request_to_string

if TYPE_CHECKING:
    from collections.abc import Callable

    from google.protobuf.message import Message

    from actcd.net.rpc import Call

PERIOD_S: Final = 10.0
"""A summary covers this time from its first request."""
EXTENSION_NAME: Final = "actcd-extension-name"
"""Metadata of an extension's calls: its percent-encoded name."""
KEPT_MAX: Final = 100
"""Number of the newest slow requests that are kept."""


class SlowRequest(NamedTuple):
    """One slow request."""

    ended_s: float
    """Seconds since 1970."""
    method: str
    peer: str
    took_s: float


class SlowRequests:
    """The slow requests of one listener, used on its event loop's thread.  *wall_s* returns seconds since 1970."""

    def __init__(
        self,
        log: Any,  # structlog's loggers have no common type
        wall_s: Callable[[], float],
        threshold_s: float = 0.0,
        tell: Callable[[SlowRequest], None] = lambda _request: None,
    ) -> None:
        """Log requests that took longer than *threshold_s*.

        Callers check the threshold first, because few requests are slow.  *tell* is called for each slow request.
        """
        self.threshold_s = threshold_s
        self.is_inside = False
        """Whether the listener is the one that extensions call.  Elsewhere, a client could pose as one."""
        self._log = log
        self._wall_s = wall_s
        self._on_slow_request = tell
        self.newest: deque[SlowRequest] = deque(maxlen=KEPT_MAX)
        self._period_end_s = 0.0
        self._rates = LogRates()
        self._not_logged: Counter[str] = Counter()
        self._longest_s = 0.0

    def note(self, call: Call, took_s: float, now_s: float, request: Message | bytes, answer_bytes: int) -> None:
        """Record a request that ended at *now_s*, on the clock of `tick`.

        *request* may be the bytes proposed to raft.
        """
        if self.is_inside and _is_poll(call, request):
            return
        method, peer = call.method, call.peer
        took_s = round(took_s, 3)
        slow = SlowRequest(self._wall_s(), method, peer, took_s)
        self.newest.append(slow)
        self._on_slow_request(slow)
        self.tick(now_s)
        fields = {"method": method, "peer": peer}
        if self._rates.admit("request-slow", fields, now_s):
            self._log.warning(
                "request stats",
                **fields,
                **self._author_of(call),
                took_s=took_s,
                request=entry_to_string(request) if isinstance(request, bytes) else request_to_string(request),
                request_bytes=len(request) if isinstance(request, bytes) else request.ByteSize(),
                response_bytes=answer_bytes,
            )
        else:
            if not self._not_logged:
                self._period_end_s = now_s + PERIOD_S
            self._not_logged[method] += 1
            self._longest_s = max(self._longest_s, took_s)

    def _author_of(self, call: Call) -> dict[str, str]:
        names = call.metadata.get(EXTENSION_NAME) if self.is_inside else None
        return {"extension": unquote(names[0])} if names else {}

    def note_read_index(self, waited_s: float, retry_s: float) -> None:
        """Log that the leader has not confirmed a round of linearizable reads yet."""
        self._log.warning(
            "waiting for ReadIndex response took too long, retrying", waited_s=round(waited_s, 3), retry_s=retry_s
        )

    def tick(self, now_s: float) -> None:
        """Log the number of requests that were not logged individually, when the period is over."""
        if not self._not_logged or now_s < self._period_end_s:
            return
        self._log.warning(
            "more slow requests",
            count=self._not_logged.total(),
            methods=dict(self._not_logged.most_common()),
            longest_s=self._longest_s,
            period_s=PERIOD_S,
        )
        self._longest_s = 0.0
        self._not_logged.clear()


def _is_poll(call: Call, request: Message | bytes) -> bool:
    """Whether it asks only for the revision of the store or of auth, as the archive does all the time.

    Such a request is never the cause of a delay.
    """
    if isinstance(request, RangeRequest):
        return request.key == b"\0" and not request.range_end
    return call.method == PATHS["AuthStatus"]

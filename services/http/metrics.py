"""The page /metrics: samples of the actors and the process, in Prometheus' text format.

The samples are collected first, and then formatted on a worker's thread (services/http/exposition.py).
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, override

from actcd.core.metrics import Sample
from actcd.services.server import ReplyTarget

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.net.rpc import HttpRequest, HttpResponder, Status
    from actcd.services.server import EtcdServer


class MetricsHandler:
    """Serves /metrics."""

    def __init__(self, node: EtcdServer) -> None:
        self._node = node
        self._counts_by_status = dict.fromkeys((200, 500, 503), 0)
        self._in_flight: list[HttpResponder] = []
        """The scrapes that were not done at the last one."""

    def handle(self, request: HttpRequest, responder: HttpResponder) -> None:
        """Request samples from all actors; the response is sent when all have replied."""
        self._in_flight.append(responder)
        self._node.queries.gather(partial(self._write, request, responder))

    def samples(self) -> list[Sample]:
        """Return the metrics of this page itself."""
        self._in_flight = [each for each in self._in_flight if not each.done]
        return [
            Sample("promhttp_metric_handler_requests_in_flight", len(self._in_flight)),
            *(
                Sample("promhttp_metric_handler_requests_total", count, (str(status),))
                for status, count in self._counts_by_status.items()
            ),
        ]

    def _count(self, status: int) -> None:
        self._counts_by_status[status] += 1

    def _write(self, request: HttpRequest, responder: HttpResponder, samples: Sequence[Sample]) -> None:
        if responder.done:
            return
        zipped = "gzip" in request.headers.get("accept-encoding", "")
        answer = _PageAnswer(responder, self._count, zipped=zipped)
        self._node.reads.run_in_worker(answer, partial(answer.write, samples))


class _PageAnswer(ReplyTarget):
    """Formats the page on a worker's thread and sends the result."""

    def __init__(self, responder: HttpResponder, count: Callable[[int], None], *, zipped: bool) -> None:
        self._responder = responder
        self._count = count
        self._zipped = zipped
        self._headers = [("content-encoding", "gzip")] if zipped else []

    def write(self, samples: Sequence[Sample]) -> bytes:
        """Return the page.  Runs on a worker's thread, before any other method is called."""
        # Slow to import, so the worker's thread does it.
        from actcd.services.http.exposition import CONTENT_TYPE, exposition

        self._headers.append(("content-type", CONTENT_TYPE))
        return exposition(samples, zipped=self._zipped)

    @property
    @override
    def done(self) -> bool:
        return self._responder.done

    @override
    def reply(self, body: bytes) -> None:
        self._count(200)
        self._responder.reply(200, self._headers, body)

    @override
    def fail(self, status: Status) -> None:
        self._count(500)
        self._responder.reply(500, [("content-type", "text/plain; charset=utf-8")], status.message.encode())

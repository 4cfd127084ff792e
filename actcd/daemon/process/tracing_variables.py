"""The variables of OpenTelemetry that its library for Python reads differently from the specification.

That library refuses the compression ``none`` and a queue that is smaller than the default batch, and takes timeouts for
seconds.  A value that makes no sense is ignored here, as in etcd.  The library reads all other variables itself.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping

MILLISECONDS_MIN: Final = 100
"""Smaller timeouts were written for Python's library, and are seconds."""
NUMBER_MAX: Final = 2**31 - 1
"""The largest number that the specification asks to support."""


class Export(NamedTuple):
    """How spans are sent."""

    endpoint: str
    """Applies only if the setting distributed-tracing-address is empty."""
    uses_gzip: bool
    timeout_s: float
    queue_size: int
    batch_size: int
    delay_ms: float
    batch_timeout_ms: float


def export_in(environment: Mapping[str, str]) -> Export:
    """Return the values in *environment*, or else the defaults of the specification."""

    def of_exporter(name: str) -> str:
        values = (environment.get(f"OTEL_EXPORTER_OTLP_{scope}{name}", "").strip() for scope in ("TRACES_", ""))
        return next(filter(None, values), "")

    def of_batches(name: str, default: int) -> float:
        return _number(environment.get(f"OTEL_BSP_{name}", ""), default, lowest=1)

    timeout = _number(of_exporter("TIMEOUT"), 10_000, lowest=0.001)
    queue_size = int(of_batches("MAX_QUEUE_SIZE", 2048))
    return Export(
        endpoint=of_exporter("ENDPOINT") or "localhost:4317",
        uses_gzip=of_exporter("COMPRESSION").lower() == "gzip",
        timeout_s=timeout if timeout < MILLISECONDS_MIN else timeout / 1000,
        queue_size=queue_size,
        batch_size=min(int(of_batches("MAX_EXPORT_BATCH_SIZE", 512)), queue_size),
        delay_ms=of_batches("SCHEDULE_DELAY", 5000),
        batch_timeout_ms=of_batches("EXPORT_TIMEOUT", 30_000),
    )


def _number(text: str, default: float, lowest: float) -> float:
    try:
        number = float(text)
    except ValueError:
        return default
    return min(number, NUMBER_MAX) if number >= lowest else default

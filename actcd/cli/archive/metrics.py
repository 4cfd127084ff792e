"""The metrics of `actcd archive run`, in Prometheus' format."""

from __future__ import annotations

from typing import TYPE_CHECKING, override

from prometheus_client import start_http_server
from prometheus_client.core import CollectorRegistry, CounterMetricFamily, GaugeMetricFamily
from prometheus_client.registry import Collector

from actcd.cli.client.errors import CommandError
from actcd.inputs.addresses import split_host_port
from actcd.services.http.metric_families import FAMILIES

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.archive.writing.recording import Recording


class _RecordingCollector(Collector):
    def __init__(self, recording: Recording) -> None:
        self._recording = recording

    @override
    def collect(self) -> Iterator[CounterMetricFamily | GaugeMetricFamily]:
        for name, value in self._recording.status().metrics():
            make = CounterMetricFamily if FAMILIES[name].kind == "counter" else GaugeMetricFamily
            family = make(name, FAMILIES[name].text, labels=FAMILIES[name].labels)
            family.add_metric([self._recording.url], value)
            yield family


def serve_metrics(address: str, recording: Recording) -> None:
    """Serve the metrics of *recording* at *address*, on a thread of their own. Raises CommandError."""
    try:
        host, port = split_host_port(address)
    except ValueError as error:
        raise CommandError(f"--metrics {address}: expected HOST:PORT") from error
    registry = CollectorRegistry()
    registry.register(_RecordingCollector(recording))
    try:
        start_http_server(port, host or "0.0.0.0", registry)  # noqa: S104 - as the flag says
    except (OSError, ValueError) as error:
        raise CommandError(f"--metrics {address}: {error}") from error

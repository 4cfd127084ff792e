"""OpenTelemetry's variables, and collectors' addresses. Nothing connects."""

import os

import pytest
from opentelemetry.sdk import environment_variables

from actcd.config.schema import Tracing
from actcd.daemon.process.tracing import NoTracing, is_loopback, start_tracing
from actcd.daemon.process.tracing_variables import Export, export_in

DEFAULTS = Export(
    "localhost:4317", False, timeout_s=10, queue_size=2048, batch_size=512, delay_ms=5000, batch_timeout_ms=30_000
)
STANDARD = [name for name in vars(environment_variables) if name.startswith("OTEL_")]


@pytest.mark.parametrize(
    ("variables", "changes"),
    [
        ({}, {}),
        ({"EXPORTER_OTLP_COMPRESSION": "none"}, {}),
        ({"EXPORTER_OTLP_COMPRESSION": " GZIP"}, {"uses_gzip": True}),
        ({"EXPORTER_OTLP_COMPRESSION": "gzip", "EXPORTER_OTLP_TRACES_COMPRESSION": "none"}, {}),
        ({"EXPORTER_OTLP_COMPRESSION": "gzip", "EXPORTER_OTLP_TRACES_COMPRESSION": ""}, {"uses_gzip": True}),
        ({"EXPORTER_OTLP_TIMEOUT": "30000"}, {"timeout_s": 30}),
        ({"EXPORTER_OTLP_TIMEOUT": "100"}, {"timeout_s": 0.1}),
        ({"EXPORTER_OTLP_TIMEOUT": "99"}, {"timeout_s": 99}),
        ({"EXPORTER_OTLP_TIMEOUT": "30000", "EXPORTER_OTLP_TRACES_TIMEOUT": "0.5"}, {"timeout_s": 0.5}),
        ({"EXPORTER_OTLP_ENDPOINT": "http://a:1"}, {"endpoint": "http://a:1"}),
        ({"BSP_MAX_QUEUE_SIZE": "256"}, {"queue_size": 256, "batch_size": 256}),
        ({"BSP_MAX_QUEUE_SIZE": "9" * 30}, {"queue_size": 2**31 - 1}),
        ({"BSP_EXPORT_TIMEOUT": "500"}, {"batch_timeout_ms": 500}),
        ({"BSP_MAX_EXPORT_BATCH_SIZE": "4096"}, {"batch_size": 2048}),
        ({"BSP_MAX_EXPORT_BATCH_SIZE": "1", "BSP_SCHEDULE_DELAY": "1"}, {"batch_size": 1, "delay_ms": 1}),
    ],
)
def test_variables_change_the_export(variables, changes):
    assert export_in({f"OTEL_{name}": value for name, value in variables.items()}) == DEFAULTS._replace(**changes)


@pytest.mark.parametrize("value", ["", "0", "-1", "nan", "10s"])
def test_a_number_that_makes_no_sense_is_ignored(value):
    assert export_in({name: value for name in STANDARD if "ENDPOINT" not in name}) == DEFAULTS


@pytest.mark.parametrize("value", ["", "0", "1", "10000"])
def test_tracing_starts_with_empty_variables_and_with_any_valid_number(value, monkeypatch):
    for name in STANDARD:
        if not value or name.endswith(("LIMIT", "TIMEOUT", "SIZE", "DELAY")):
            monkeypatch.setitem(os.environ, name, value)
    start, end = start_tracing(Tracing())
    assert start("/etcdserverpb.KV/Put", {}) is None
    end()


def test_a_value_that_the_library_refuses_is_reported(monkeypatch):
    monkeypatch.setenv("OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT", "many")
    with pytest.raises(NoTracing, match=r"OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT must be .* many"):
        start_tracing(Tracing())


@pytest.mark.parametrize("form", ["{}:4317", "http://{}:4317/", "https://{}", "dns:///{}:4317"])
def test_only_a_collector_on_this_machine_bypasses_the_proxy(form):
    hosts = ["localhost", "127.0.0.2", "[::1]", "collector.test", "10.0.0.1"]
    assert [host for host in hosts if is_loopback(form.format(host))] == hosts[:3]

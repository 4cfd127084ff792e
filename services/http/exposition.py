"""Formats samples as a page in Prometheus' text format, with prometheus-client.

The page has thousands of lines, so it is made on a worker's thread.  This module is imported there, too, because the
library also imports Python's HTTP server and client.  Spec: Prometheus exposition formats; the metric families are in
services/http/metric_families.py.
"""

from __future__ import annotations

import gzip
import re
from itertools import accumulate
from typing import TYPE_CHECKING

from prometheus_client import CollectorRegistry, ProcessCollector
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily, Metric
from prometheus_client.exposition import generate_latest
from prometheus_client.registry import Collector
from prometheus_client.utils import floatToGoString

from actcd.core.metrics import Distribution, Sample
from actcd.services.http.metric_families import FAMILIES, OwnSample

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from actcd.services.http.metric_families import Family

BARE_COUNTERS = tuple(
    name for name, family in FAMILIES.items() if family.kind == "counter" and not name.endswith("_total")
)
"""Counters whose names in etcd lack the suffix _total, which prometheus-client always adds."""

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"

CHECK_RESULTS = frozenset(("etcd_server_healthcheck",))
"""Families that several listeners report for the same check.  Their values are not added."""

_SUFFIXED = re.compile(rf"\b({'|'.join(BARE_COUNTERS)})_total\b".encode()) if BARE_COUNTERS else None


class _SampleCollector(Collector):
    """Provides samples to prometheus-client."""

    def __init__(self, samples: Iterable[Sample]) -> None:
        self._by_family: dict[str, list[Sample]] = {}
        self._own: dict[str, Metric] = {}
        for sample in samples:
            if isinstance(sample, OwnSample):
                self._add_own(sample)
            else:
                self._by_family.setdefault(sample.family, []).append(sample)

    def _add_own(self, sample: OwnSample) -> None:
        kind, text, labels = sample.definition
        family = self._own.setdefault(sample.group, Metric(sample.group, text, kind))
        assert not isinstance(sample.value, Distribution), sample
        family.add_sample(sample.family, dict(zip(labels, sample.labels, strict=True)), sample.value)

    def collect(self) -> Iterator[Metric]:
        """Yield the families that have samples, sorted by name, then those of extensions."""
        for name in sorted(self._by_family):
            yield metric(name, FAMILIES[name], self._by_family[name])
        yield from self._own.values()


def exposition(samples: Sequence[Sample], *, zipped: bool) -> bytes:
    """Return the page.  Like etcd's, it is always in the text format, because OpenMetrics would rename counters."""
    registry = CollectorRegistry(auto_describe=False)
    registry.register(_SampleCollector(samples))
    ProcessCollector(registry=registry)
    page = generate_latest(registry)
    if _SUFFIXED is not None:
        page = _SUFFIXED.sub(rb"\1", page)
    return gzip.compress(page, 1) if zipped else page


def metric(name: str, family: Family, samples: Iterable[Sample]) -> Metric:
    """Return one family for prometheus-client; samples with equal labels are added."""
    values: dict[tuple[str, ...], float | Distribution] = {}
    merge = worse if name in CHECK_RESULTS else added
    for sample in samples:
        before = values.get(sample.labels)
        if before is None:
            values[sample.labels] = sample.value
        else:
            values[sample.labels] = merge(before, sample.value)
    if family.kind == "histogram":
        histogram = HistogramMetricFamily(name, family.text, labels=family.labels)
        for labels, value in values.items():
            assert isinstance(value, Distribution), name
            bounds = [*(go_float(bound) for bound in value.bounds), "+Inf"]
            histogram.add_metric(labels, list(zip(bounds, accumulate(value.counts), strict=True)), value.total)
        return histogram
    kind = CounterMetricFamily if family.kind == "counter" else GaugeMetricFamily
    made = kind(name, family.text, labels=family.labels)
    for labels, value in values.items():
        assert not isinstance(value, Distribution), name
        made.add_metric(labels, value)
    return made


def worse(one: float | Distribution, other: float | Distribution) -> float | Distribution:
    """Return the worse of two results of a check, which is the lower one."""
    return min(one, other)


def added(one: float | Distribution, other: float | Distribution) -> float | Distribution:
    """Return the sum of two values, as each listener has its own counters."""
    if isinstance(one, Distribution):
        assert isinstance(other, Distribution), other
        return one.plus(other) if one.bounds == other.bounds else one  # an extension may publish other bounds
    assert not isinstance(other, Distribution), other
    return one + other


def go_float(bound: float) -> str:
    """Format *bound* as Go does, so that bucket labels equal etcd's."""
    text = str(floatToGoString(bound))  # type: ignore[no-untyped-call]  # prometheus-client has no types for it
    return text.removesuffix(".0")

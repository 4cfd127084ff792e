"""Formats samples as a page in Prometheus' text format.

The page has thousands of lines, so it is made on a worker's thread.  Names and labels rarely change, so their text is
cached.  prometheus-client, which would take several times as long, formats only the metrics of the process and of
extensions.  This module is imported on the worker, too, because that library also imports Python's HTTP server and
client.  Spec: Prometheus exposition formats; the metric families are in services/http/metric_families.py.
"""

from __future__ import annotations

import gzip
import re
from decimal import Decimal
from functools import cache, lru_cache
from itertools import accumulate
from typing import TYPE_CHECKING

from prometheus_client import PROCESS_COLLECTOR, CollectorRegistry
from prometheus_client.core import Metric
from prometheus_client.exposition import generate_latest
from prometheus_client.registry import Collector

from actcd.core.metrics import Distribution, Sample
from actcd.services.http.metric_families import FAMILIES, OwnSample

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"

CHECK_RESULTS = frozenset(("etcd_server_healthcheck",))
"""Families that several listeners report for the same check.  Their values are not added."""

SERIES_CACHED_MAX = 4096
"""Series whose text is kept.  A member has about a third as many."""

_VALUE = re.compile(r"^([^#\n].* )(\S+)\n", re.MULTILINE)
"""A sample's line, split before its value, which prometheus-client does not spell as Go does."""

Values = dict[tuple[str, ...], float | Distribution]
"""The values of one family, by their labels."""


class _OtherMetrics(Collector):
    """Provides the samples of extensions, and those of the process, to prometheus-client."""

    def __init__(self) -> None:
        self._own: dict[str, Metric] = {}

    def add(self, sample: OwnSample) -> None:
        kind, text, labels = sample.definition
        family = self._own.setdefault(sample.group, Metric(sample.group, text, kind))
        assert not isinstance(sample.value, Distribution), sample
        family.add_sample(sample.family, dict(zip(labels, sample.labels, strict=True)), sample.value)

    def collect(self) -> Iterator[Metric]:
        yield from self._own.values()
        yield from PROCESS_COLLECTOR.collect()


def exposition(samples: Sequence[Sample], *, zipped: bool) -> bytes:
    """Return the page; samples with equal labels are added.

    Like etcd's, it is always in the text format, because OpenMetrics would rename counters.
    """
    families: dict[str, Values] = {name: {} for name in FAMILIES}
    others = _OtherMetrics()
    for sample in samples:
        if isinstance(sample, OwnSample):
            others.add(sample)
            continue
        name, value, labels = sample
        values = families[name]
        if labels in values:
            value = (worse if name in CHECK_RESULTS else added)(values[labels], value)
        values[labels] = value
    registry = CollectorRegistry(auto_describe=False)
    registry.register(others)
    page = "".join([_family(name, values) for name, values in families.items() if values]).encode()
    page += _VALUE.sub(lambda line: line[1] + _number(float(line[2])), generate_latest(registry).decode()).encode()
    return gzip.compress(page, 1) if zipped else page


def _family(name: str, values: Values) -> str:
    """Return the lines of one family."""
    parts = [_head(name)]
    for labels, value in values.items():
        if isinstance(value, Distribution):
            counts = list(accumulate(value.counts))
            numbers = map(_number, (*counts, counts[-1], value.total))
            for series, number in zip(_histogram_series(name, labels, value.bounds), numbers, strict=True):
                parts += (series, number)
        else:
            parts += (_series(name, labels), _number(value))
    return "".join(parts)


@cache
def _head(name: str) -> str:
    kind, text, _ = FAMILIES[name]
    return f"# HELP {name} {_escaped(text)}\n# TYPE {name} {kind}\n"


@lru_cache(SERIES_CACHED_MAX)
def _series(name: str, labels: tuple[str, ...]) -> str:
    """Return a line up to its value."""
    return _named(name, zip(FAMILIES[name].labels, labels, strict=False))


@lru_cache(SERIES_CACHED_MAX)
def _histogram_series(name: str, labels: tuple[str, ...], bounds: tuple[float, ...]) -> tuple[str, ...]:
    """Return the lines of the buckets, the count and the sum, up to their values."""
    pairs = list(zip(FAMILIES[name].labels, labels, strict=False))
    buckets = [_named(f"{name}_bucket", [*pairs, ("le", bound)]) for bound in (*map(go_float, bounds), "+Inf")]
    return (*buckets, _named(f"{name}_count", pairs), _named(f"{name}_sum", pairs))


def _named(name: str, labels: Iterable[tuple[str, str]]) -> str:
    ordered = sorted(labels, key=lambda pair: (pair[0] == "le", pair))
    pairs = [(label, _escaped(value).replace('"', r"\"")) for label, value in ordered]
    listed = ",".join(f'{label}="{value}"' for label, value in pairs)
    return f"{name}{{{listed}}} " if listed else f"{name} "


def _escaped(text: str) -> str:
    return text.replace("\\", r"\\").replace("\n", r"\n")


@lru_cache(256)  # most values are zero, or repeat in the buckets of a histogram
def _number(value: float) -> str:
    """Return the end of a line."""
    return f"{go_float(value)}\n"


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


def go_float(value: float) -> str:
    """Format *value* as Go does, because scripts and the labels of buckets depend on the spelling."""
    text = repr(value + 0.0)
    if abs(value) < 1e6:
        return text.removesuffix(".0")
    if not text[-1].isdigit():
        return {"inf": "+Inf", "-inf": "-Inf", "nan": "NaN"}[text]
    digits, exponent = f"{Decimal(text):e}".split("e+")
    return f"{digits.rstrip('0').rstrip('.')}e+{exponent:0>2}"

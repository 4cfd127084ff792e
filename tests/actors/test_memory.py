"""MemoryActor: only lasting growth without an explanation leads to a full collection."""

import gc

import pytest

from actcd.actors.metrics import MetricsActor
from actcd.core.metrics import Sample
from actcd.daemon.process.memory import BYTES_EACH, CHECK_S, LASTING_CHECKS, MemoryActor
from actcd.services.http.metric_families import FAMILIES
from tests.actors.dispatcher import Later, TestDispatcher


class Process:
    def __init__(self):
        self.used_mib, self.garbage_mib, self.streams, self.collections = 50, 0, 0, 0
        self.store_mib = 0
        self.dispatcher = dispatcher = TestDispatcher()
        self._later = Later(dispatcher.clock)
        self.actor = dispatcher.spawn(
            MemoryActor,
            metrics=dispatcher.spawn(MetricsActor, own=self._samples, clock=dispatcher.clock).actor_ref,
            later=self._later,
            clock=dispatcher.clock,
            logger=dispatcher.logger,
            measure=lambda: (self.used_mib + self.garbage_mib) << 20,
        )

    def _samples(self):
        streams = Sample("grpc_server_started_total", self.streams, ("Watch", "etcdserverpb.Watch", "bidi_stream"))
        return [streams, Sample("actcd_store_memory_bytes", self.store_mib << 20)]

    def collect(self):
        self.garbage_mib, self.collections = 0, self.collections + 1
        self._later.advance(0.5)
        return 7

    def run(self, checks=100):
        for _ in range(checks):
            self._later.advance(CHECK_S)
            self.dispatcher.run()


@pytest.fixture
def process(monkeypatch):
    thresholds, made = gc.get_threshold(), Process()
    monkeypatch.setattr(gc, "collect", made.collect)
    yield made
    made.dispatcher.stop(made.actor)
    assert gc.get_threshold() == thresholds


def test_the_metrics_that_explain_memory_exist():
    assert BYTES_EACH.keys() <= FAMILIES.keys()


def test_streams_and_short_peaks_cause_no_collection(process):
    process.used_mib, process.streams = 550, 100_000
    process.run()
    process.used_mib += 2000
    process.run(LASTING_CHECKS - 1)
    process.used_mib -= 2000
    process.run()
    assert process.collections == 0


def test_the_memory_of_the_store_causes_no_collection_and_hides_no_garbage_after_it_is_freed(process):
    """A history without live keys, as after a large deletion, is explained by no other metric."""
    for process.store_mib in (200, 2000, 0):
        process.used_mib = 50 + process.store_mib * 3 // 2
        process.run()
    assert process.collections == 0
    process.garbage_mib = 200
    process.run()
    assert process.collections == 1


def test_unexplained_memory_that_is_alive_causes_one_collection_which_is_logged(process):
    process.used_mib = 1000
    process.run()
    assert process.collections == 1
    assert process.dispatcher.logged("a garbage collection took long")[0]["freed_count"] == 7


def test_garbage_is_bounded_also_after_a_peak(process):
    for process.used_mib in (4000, 50):
        process.run()
    for _ in range(300):
        process.garbage_mib += 5
        process.run(1)
        assert process.garbage_mib < 200

"""A client's traffic that goes on during a fault."""

import threading
import uuid

from actcd.client import (
    OutcomeUnknown,
)
from tests.e2e.harness import wait_for


class Traffic:
    """A client that writes numbers, and another one that watches them."""

    def __init__(self, make_client, endpoints):
        self.writer, self.reader = make_client(endpoints, ordered=True), make_client(endpoints, ordered=True)
        self.written = {}
        self.unknown = set()
        self.seen = []
        self._is_over = threading.Event()
        self._key = f"n/{uuid.uuid4()}"  # a member that lags may still apply the writes of an earlier test
        self._watch = self.reader.watch(self._key).__enter__()
        self._threads = [threading.Thread(target=self._write), threading.Thread(target=self._read)]
        for each in self._threads:
            each.start()

    def _write(self):
        number = 0
        while not self._is_over.is_set():
            number += 1
            try:
                self.written[number] = self.writer.put(self._key, number, timeout=30)
            except OutcomeUnknown:
                self.unknown.add(number)

    def _read(self):
        self.seen.extend((event.revision, int(event.text)) for event in self._watch)

    def wait_for_more(self, count=20):
        """Wait for *count* more acknowledged writes, and for as many events."""
        for entries in (self.written, self.seen):
            goal = len(entries) + count
            wait_for(lambda goal=goal, entries=entries: len(entries) >= goal, 40, "traffic goes on")

    def check(self):
        """Stop, and compare the acknowledged writes with the events."""
        self._is_over.set()
        self._threads[0].join()
        last_revision = max(self.written.values())
        wait_for(lambda: self.seen and self.seen[-1][0] >= last_revision, 40, "the last event")
        self._watch.close()
        self._threads[1].join()
        revisions = [revision for revision, _ in self.seen]
        assert revisions == sorted(set(revisions)), "in order, and none twice"
        assert len({number for _, number in self.seen}) == len(self.seen), "no write was sent twice"
        by_number = {number: revision for revision, number in self.seen}
        assert by_number.keys() - self.unknown == self.written.keys(), "all that was written, and nothing else"
        assert {number: by_number[number] for number in self.written} == self.written

"""Writes with actcd's client, which retries. The Writer of cluster.py sends plain calls, and sees each failure."""

import threading
from itertools import count

from actcd.client.errors import EtcdError
from tests.e2e.harness import wait_for

PATIENCE_S = 240.0


class ClientWriter(threading.Thread):
    """Puts a new key twenty times a second. Like the client of a service, it connects again if its members change."""

    def __init__(self, endpoints, connect):
        """*endpoints* returns the members that are ready, and *connect* a client for some of them."""
        super().__init__()
        self._endpoints, self._connect = endpoints, connect
        self.acknowledged, self.errors = [], []
        self._done = threading.Event()

    def run(self):
        keys = (f"written/{number}" for number in count())
        while not self._done.wait(0.05):
            if endpoints := self._endpoints():
                with self._connect(endpoints) as client:
                    while not self._done.wait(0.05) and endpoints == self._endpoints():
                        try:
                            client.put(key := next(keys), "x")
                        except EtcdError as error:
                            self.errors.append(error)
                        else:
                            self.acknowledged.append(key)

    def assert_nothing_is_lost(self):
        """Writes go on, and each member has all that were acknowledged."""
        before = len(self.acknowledged)
        wait_for(lambda: len(self.acknowledged) > before, PATIENCE_S, f"a write succeeds: {self.errors[-1:]}")
        acknowledged, endpoints = set(self.acknowledged), self._endpoints()
        assert endpoints
        for endpoint in endpoints:
            with self._connect([endpoint]) as client:
                assert acknowledged - {each.key for each in client.range(prefix="written/")} == set()
        print(f"{len(acknowledged)} writes were acknowledged so far, and {len(self.errors)} failed: {self.errors[-3:]}")

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self._done.set()
        self.join()

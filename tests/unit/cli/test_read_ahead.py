"""The buffer between a watch and its slow consumer."""

import threading
from itertools import count, islice

import pytest

from actcd.cli.client.read_ahead import ReadAhead
from actcd.client.blocking.workers import Workers
from actcd.proto.rpc_pb2 import WatchResponse


def numbered(number):
    return WatchResponse(watch_id=number, cancel_reason="x" * 10_000)


def test_reading_stops_at_the_limit():
    numbers, is_full, workers = count(1), threading.Event(), Workers()

    def endless():
        for number in numbers:
            if number == 105:
                is_full.set()
            yield numbered(number)

    ahead = ReadAhead(endless(), workers, bytes_max=50_000)
    assert [each.watch_id for each in islice(ahead, 100)] == list(range(1, 101))
    assert is_full.wait(60)
    ahead.close()
    workers.join()
    assert next(numbers) == 106


def test_an_error_follows_the_responses_before_it():
    def failing():
        yield numbered(1)
        raise ValueError("broken")

    workers = Workers()
    responses = iter(ReadAhead(failing(), workers))
    workers.join()
    assert next(responses) == numbered(1)
    with pytest.raises(ValueError, match="broken"):
        next(responses)

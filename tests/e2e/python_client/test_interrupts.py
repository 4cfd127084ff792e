"""Ctrl-C at any point of a call of the blocking client."""

import gc
import sys
from concurrent.futures import ThreadPoolExecutor
from itertools import count

import pytest

from actcd import Client
from tests.e2e.client import CALL_TIMEOUT_S
from tests.e2e.harness import SHORT_TIMEOUTS, Server, actcd, running

# An interrupt directly after a socket's creation leaves closing it to the garbage collector.
pytestmark = [pytest.mark.e2e, pytest.mark.filterwarnings("ignore::ResourceWarning")]


def interrupt_get(client, at):
    """Raise KeyboardInterrupt at the *at*th place where Python checks for signals. Returns False if there are fewer."""
    places = count()

    def check(frame, event, function):
        is_check = event == "call" or (event == "c_return" and function.__name__ != "__enter__")
        if is_check and frame.f_globals["__name__"].startswith("actcd.client") and next(places) == at:
            raise KeyboardInterrupt

    try:
        sys.setprofile(check)
        client.get("key")
    except KeyboardInterrupt:
        return True
    finally:
        sys.setprofile(None)
    return False


def test_the_client_stays_usable(tmp_path):
    """The interrupt reaches the program. Later calls get their answers, also on other threads, and close() returns."""
    gc.collect()  # an interrupt in the finalizer of another test's object would be ignored
    with running(Server(actcd(), tmp_path, SHORT_TIMEOUTS)) as server, ThreadPoolExecutor(1) as other:
        with Client(server.endpoint, timeout=CALL_TIMEOUT_S) as client:
            client.put("key", "value")
            expected = client.get("key")
        for at in count():
            client = Client(server.endpoint, timeout=CALL_TIMEOUT_S)
            was_interrupted = interrupt_get(client, at)
            assert other.submit(client.get, "key").result() == expected, at
            client.close()
            if not was_interrupted:
                break
    gc.collect()
    assert at > 100

"""Each test runs for both forms of the client, and most of them at both programs."""

import os
import threading
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from tests.e2e import releases
from tests.e2e.harness import Server, actcd, real_etcd, running
from tests.e2e.python_client.forms import Forms


def newest_etcd():
    """Return the etcd of `make reference` if it is built, else 3.5.1."""
    return real_etcd() if releases.missing(releases.NEWEST) else releases.etcd()


@pytest.fixture(scope="module", params=["actcd", "etcd"])
def member(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """A server of each program: `make test` uses etcd 3.5.1, and `make test-client` the newest."""
    etcd = newest_etcd if os.environ.get("ACTCD_TEST_CLIENT") else real_etcd
    program = actcd() if request.param == "actcd" else etcd()
    with running(Server(program, tmp_path_factory.mktemp(request.param), {"unsafe-no-fsync": True})) as started:
        yield started


@pytest.fixture(autouse=True)
def patient_calls(monkeypatch):
    """A busy machine must not make the calls of acquire(timeout=0) time out."""
    for form in ("aio", "blocking"):
        monkeypatch.setattr(f"actcd.client.{form}.connections.CALL_S_MIN", 30.0)


@pytest.fixture(params=["blocking", "asyncio"])
def make_client(request: pytest.FixtureRequest) -> Iterator[Callable[..., Any]]:
    """Makes clients of each form."""
    threads = set(threading.enumerate())
    forms = Forms(request.param)
    yield forms
    forms.close()
    assert [each.name for each in set(threading.enumerate()) - threads if each.name.startswith("etcd")] == []


@pytest.fixture
def client(make_client: Callable[..., Any], member: Server) -> Any:
    """A client of each form, of each program, whose store is empty."""
    made = make_client(member.endpoint)
    made.delete(prefix="")
    return made

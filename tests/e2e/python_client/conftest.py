"""Each test runs for both forms of the client, and most of them at both programs."""

import json
import threading
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from actcd import Client
from tests.e2e import releases
from tests.e2e.harness import Server, actcd, real_etcd, running
from tests.e2e.python_client.forms import Forms
from tests.e2e.python_client.secured_member import secure_options, secured  # noqa: F401 - fixtures
from tests.e2e.python_client.waiting import WAIT_S

PROGRAMS = {"actcd": actcd, "etcd": real_etcd, "newest-etcd": releases.etcd}


@pytest.fixture(
    scope="module",
    params=[
        "actcd",
        pytest.param("etcd", marks=pytest.mark.client),
        pytest.param("newest-etcd", marks=[pytest.mark.client, pytest.mark.reference]),
    ],
)
def member(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    program = PROGRAMS[request.param]()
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
    made.delete("\0", end="\0")
    return made


@pytest.fixture
def other(member):
    """A blocking client of an empty store."""
    with Client(member.endpoint, timeout=WAIT_S) as made:
        made.delete("\0", end="\0")
        yield made


@pytest.fixture(params=["queue", "priority_queue"])
def make_queue(request):
    return lambda client: getattr(client, request.param)("q")


@pytest.fixture
def queue(client, make_queue):
    return make_queue(client)


@pytest.fixture
def plain_options(member):
    """The options of a client, as JSON, for programs that also run with secure_options."""
    return json.dumps({"endpoints": member.endpoint})


@pytest.fixture
def often(monkeypatch):
    """Renewals and progress requests follow each other quickly."""
    monkeypatch.setattr("actcd.client.lease_clock.RENEWALS", 1000)
    for form in ("aio", "blocking"):
        monkeypatch.setattr(f"actcd.client.{form}.watch_streams.PROGRESS_S", 0.05)

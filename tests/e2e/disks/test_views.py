"""Every view of the store is closed after its use, because a store cannot free the space of an open view.

The nodes run inside the test without the garbage collector, which runs too rarely to rely on.
"""

import gc
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any
from urllib.request import urlopen

import pytest

from actcd.daemon.embed import Node
from actcd.proto import rpc_pb2 as pb
from tests.e2e.auth_client import CHEAP, AuthClient
from tests.e2e.auth_table import OK, TABLE
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.harness import reserve_port, wait_for

pytestmark = pytest.mark.e2e


@pytest.fixture
def no_collector() -> Iterator[None]:
    gc.disable()
    yield
    gc.enable()


@pytest.mark.usefixtures("no_collector")
@pytest.mark.parametrize("engine", ["native", "grpcio"])
@pytest.mark.extended
def test_requests_leave_no_view_open(engine: str) -> None:
    """Successful and rejected calls and streams, without a token, as a user and as root, leave no view open."""
    with ExitStack() as stack:
        metrics = f"http://127.0.0.1:{stack.enter_context(reserve_port()).getsockname()[1]}"
        settings = {**CHEAP, "engine": engine, "listen-metrics-urls": metrics}
        node: Any = stack.enter_context(Node(settings=settings))
        client = AuthClient(node, stack.enter_context(connect(node.endpoint)))
        status = ("nobody", "maintenance", "Status", pb.StatusRequest())
        wait_for(lambda: client.end(*status) == OK, CALL_TIMEOUT_S, "grpcio listens, which takes a moment")
        client.set_up()
        for group in TABLE.values():
            for row in group:
                for who in ("nobody", "user", "root"):
                    client.end_of(row, who)

        def none_open() -> bool:
            with urlopen(f"{metrics}/metrics", timeout=CALL_TIMEOUT_S) as page:
                return b"\nactcd_store_views 0\n" in page.read()

        wait_for(none_open, CALL_TIMEOUT_S, "no view is open")

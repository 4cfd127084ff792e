"""Keeps a test with one of our fixtures from writing to a real cluster.

A module that calls ``Client()`` at its import reads the environment before a fixture can change it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.client.errors import PermissionDenied
from actcd.client.log import warn_once
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from actcd.client.endpoints import Endpoint

ports: frozenset[int] = frozenset()
"""The ports of the running test's nodes, and that of --etcd-port, which may be 0.  Empty in other tests."""
has_set_environment = False
"""Whether a fixture has set ETCD_ENDPOINTS."""


def check_write(endpoints: list[Endpoint], request: object) -> None:
    """Raise PermissionDenied if *request* may change another store than the test's."""
    others = [str(each) for each in endpoints if each.host not in {"127.0.0.1", "localhost"} or each.port not in ports]
    if others and not _only_reads(request):
        text = (
            f"a test with an etcd fixture may not write to {', '.join(others)}, which this client chose before the "
            "fixture set ETCD_ENDPOINTS; create the client within the test, or pass its endpoints as an argument"
        )
        warn_once(text)  # the program under test may catch the error
        raise PermissionDenied(text)


def _only_reads(request: object) -> bool:
    if isinstance(request, rpc.TxnRequest):
        return all(each.HasField("request_range") for each in (*request.success, *request.failure))
    return isinstance(request, rpc.AlarmRequest) and request.action == rpc.AlarmRequest.GET

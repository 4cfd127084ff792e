"""Keeps a test with one of our fixtures from writing to the store whose address the fixture has replaced.

A module that reads the address at its import, like the settings of Django, has it before a fixture can change it.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final

from actcd.client.endpoints import DEFAULT, read_endpoints
from actcd.client.errors import PermissionDenied
from actcd.client.log import warn_once
from actcd.daemon.embed import client_ports
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from actcd.client.endpoints import Endpoint

_LOCAL: Final = "127.0.0.1"
_OTHER_LOCAL_NAMES: Final = frozenset({"localhost", "::1", "0.0.0.0"})  # noqa: S104 - only compared


class RealStores:
    """The default address, and those that the variables have had outside of our fixtures."""

    def __init__(self) -> None:
        self._addresses = set(map(_address_of, read_endpoints(DEFAULT)))

    def add(self, addresses: str) -> None:
        """Add *addresses*, which have commas between them."""
        for text in addresses.split(","):
            with suppress(ValueError):  # no client can write there
                self._addresses.update(map(_address_of, read_endpoints(text)))

    def check_write(self, endpoints: list[Endpoint], request: object) -> None:
        """Raise PermissionDenied if *request* may change a store at one of these addresses that is no test's node."""
        real = [str(each) for each in endpoints if self._is_real(*_address_of(each))]
        if real and not _only_reads(request):
            text = (
                f"a test with an etcd fixture may not write to {', '.join(real)}, which the fixture has replaced in "
                "ETCD_ENDPOINTS; read the address within the test, or set etcd_early = true in pytest's configuration"
            )
            warn_once(text)  # the program under test may catch the error
            raise PermissionDenied(text)

    def _is_real(self, host: str, port: int | None) -> bool:
        return (host, port) in self._addresses and not (host == _LOCAL and port in client_ports)


def _address_of(endpoint: Endpoint) -> tuple[str, int | None]:
    host = endpoint.host.lower()
    return _LOCAL if host in _OTHER_LOCAL_NAMES else host, endpoint.port


def _only_reads(request: object) -> bool:
    if isinstance(request, rpc.TxnRequest):
        return all(each.HasField("request_range") for each in (*request.success, *request.failure))
    return isinstance(request, rpc.AlarmRequest) and request.action == rpc.AlarmRequest.GET

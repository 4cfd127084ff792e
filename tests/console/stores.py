"""Members with a console that permits changes, and their data."""

from __future__ import annotations

from contextlib import contextmanager
from itertools import batched
from typing import TYPE_CHECKING, Any
from urllib.request import urlopen

from actcd.proto import rpc_pb2 as pb
from tests.console.browsing import extension
from tests.e2e.client import connect
from tests.e2e.harness import Server, actcd, running, wait_for

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping
    from pathlib import Path


class Store:
    """A member, and a client of it."""

    def __init__(self, server: Server, client: Any) -> None:
        self.server = server
        self.client = client

    def url(self, address: str) -> str:
        return f"http://{self.server.endpoint}/console/#{address}"

    def put(self, key: bytes, value: bytes = b"", lease: int = 0) -> int:
        """Return the revision."""
        return int(self.client.kv.Put(pb.PutRequest(key=key, value=value, lease=lease)).header.revision)

    def put_all(self, keys: Iterable[bytes], lease: int = 0) -> None:
        for some in batched(keys, 128, strict=False):
            puts = [pb.RequestOp(request_put=pb.PutRequest(key=key, lease=lease)) for key in some]
            self.client.kv.Txn(pb.TxnRequest(success=puts))

    def grant(self, ttl_s: int = 3600, lease: int = 0) -> int:
        return int(self.client.lease.LeaseGrant(pb.LeaseGrantRequest(TTL=ttl_s, ID=lease)).ID)

    def count(self, key: bytes, range_end: bytes = b"") -> int:
        return int(self.client.kv.Range(pb.RangeRequest(key=key, range_end=range_end, count_only=True)).count)

    def enable_auth(self, *users: str) -> None:
        """Each user has the role root, and their name as the password."""
        for name in users:
            self.client.auth.UserAdd(pb.AuthUserAddRequest(name=name, password=name))
            self.client.auth.UserGrantRole(pb.AuthUserGrantRoleRequest(user=name, role="root"))
        self.client.auth.AuthEnable(pb.AuthEnableRequest())

    def as_root(self) -> list[tuple[str, str]]:
        """Return the metadata for a call of root."""
        return [("token", self.client.auth.Authenticate(pb.AuthenticateRequest(name="root", password="root")).token)]

    def wait_for_watchers(self, count: int) -> None:
        def has_them() -> bool:
            with urlopen(f"http://{self.server.endpoint}/metrics") as metrics:
                return b"\netcd_debugging_mvcc_watcher_total %d\n" % count in metrics.read()

        wait_for(has_them, 20, f"the member has {count} watchers")


@contextmanager
def store_in(folder: Path, settings: Mapping[str, object] | None = None) -> Iterator[Store]:
    with (
        running(Server(actcd(), folder, {**extension(changes=True), **(settings or {})})) as server,
        connect(server.endpoint) as client,
    ):
        yield Store(server, client)

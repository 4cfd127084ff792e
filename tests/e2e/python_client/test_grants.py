"""After a grant, a role has exactly that permission for that range."""

from itertools import product

import pytest

from actcd.client import Permission
from actcd.proto import rpc_pb2 as rpc

pytestmark = pytest.mark.e2e


@pytest.fixture
def admin(client):
    client.admin.add_role("some")
    yield client.admin
    client.admin.delete_role("some")


def test_a_grant_replaces_the_permission_also_beside_another_with_the_same_key(admin):
    others = [Permission("write", "a", ""), Permission("write", "a", "c")]
    for each in others:
        admin.grant_permission("some", each.access, each.key, end=each.end or None)
    for accesses in product(("read", "readwrite"), repeat=2):
        for access in accesses:
            admin.grant_permission("some", access, prefix="a")
            assert sorted(admin.permissions("some")) == sorted([*others, Permission(access, "a", "b")])


def test_a_grant_revokes_nothing_if_the_server_replaces_the_permission(admin, client):
    def changes_by(access):
        before = client.call("AuthStatus", rpc.AuthStatusRequest()).authRevision
        admin.grant_permission("some", access, prefix="a")
        return client.call("AuthStatus", rpc.AuthStatusRequest()).authRevision - before

    assert [changes_by(access) for access in ("read", "readwrite", "readwrite", "read")] == [1, 1, 0, 1]

"""Leases and signed tokens that are older than the last change of users or roles, compared with each release of etcd.

Every member decides this when it applies the entry, so a different result would divide a mixed cluster.
"""

import grpc
import pytest

from actcd.proto import auth_pb2
from actcd.proto import rpc_pb2 as pb
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.harness import Server, actcd, running
from tests.e2e.releases import RELEASES, etcd

pytestmark = [pytest.mark.e2e, pytest.mark.reference]


def call(method, request, token=""):
    return method(request, timeout=CALL_TIMEOUT_S, metadata=[("token", token)] if token else [])


def result(method, request, token):
    try:
        call(method, request, token)
    except grpc.RpcError as error:
        return error.details()
    return "OK"


def results(program, folder):
    """Return for root and a user the results of a put, of revoking a lease with a key, and of revoking an empty one."""
    (folder / "secret").write_text("s" * 32)
    settings = {"auth-token": f"jwt,priv-key={folder / 'secret'},sign-method=HS256", "bcrypt-cost": 4}
    leases = {"root": (1, 2), "ann": (3, 4)}
    with running(Server(program, folder / program.name, settings)) as server, connect(server.endpoint) as client:
        for user, ids in leases.items():
            call(client.auth.UserAdd, pb.AuthUserAddRequest(name=user, password="p"))
            call(client.auth.RoleAdd, pb.AuthRoleAddRequest(name=user))
            call(client.auth.UserGrantRole, pb.AuthUserGrantRoleRequest(user=user, role=user))
            for lease in ids:
                call(client.lease.LeaseGrant, pb.LeaseGrantRequest(ID=lease, TTL=600))
            call(client.kv.Put, pb.PutRequest(key=user.encode(), lease=ids[0]))
        permission = auth_pb2.Permission(permType=auth_pb2.Permission.READWRITE, key=b"ann")
        call(client.auth.RoleGrantPermission, pb.AuthRoleGrantPermissionRequest(name="ann", perm=permission))
        call(client.auth.AuthEnable, pb.AuthEnableRequest())
        tokens = {
            user: call(client.auth.Authenticate, pb.AuthenticateRequest(name=user, password="p")).token
            for user in leases
        }
        call(client.auth.RoleAdd, pb.AuthRoleAddRequest(name="later"), tokens["root"])
        return {
            user: [
                result(client.kv.Put, pb.PutRequest(key=user.encode(), lease=ids[0]), tokens[user]),
                *(result(client.lease.LeaseRevoke, pb.LeaseRevokeRequest(ID=lease), tokens[user]) for lease in ids),
            ]
            for user, ids in leases.items()
        }


@pytest.mark.parametrize("release", RELEASES)
def test_only_root_revokes_a_lease_with_keys_by_an_old_token(tmp_path, release):
    expected = results(etcd(release), tmp_path)
    assert expected["root"][1] == "OK" != expected["ann"][1]
    assert results(actcd(), tmp_path) == expected

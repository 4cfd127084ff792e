"""Authentication under the nemesis.  The run has its cluster's JWT key, so it gets tokens even without a quorum."""

from __future__ import annotations

import hmac
import json
import time
from base64 import urlsafe_b64encode
from typing import TYPE_CHECKING, Final

from actcd.proto.rpc_pb2 import AuthEnableRequest, AuthUserAddRequest, AuthUserGrantRoleRequest, RangeRequest
from tests.e2e.client import CALL_TIMEOUT_S, connect

if TYPE_CHECKING:
    from pathlib import Path

    from tests.e2e.cluster import Cluster

KEY: Final = b"the key of a cluster under the nemesis"
AUTH_REVISION: Final = 3
"""That of the users and roles after `enable_auth`.  Members reject reads with any other."""
TTL_S: Final = 5
"""Most watches outlive their token."""


def jwt_settings(directory: Path) -> dict[str, object]:
    (directory / "jwt.key").write_bytes(KEY)
    return {"auth-token": f"jwt,priv-key={directory / 'jwt.key'},sign-method=HS256", "bcrypt-cost": 4}


def enable_auth(cluster: Cluster) -> None:
    with connect(cluster.members[0].endpoint) as client:
        client.auth.UserAdd(AuthUserAddRequest(name="root", password="secret"), timeout=CALL_TIMEOUT_S)
        client.auth.UserGrantRole(AuthUserGrantRoleRequest(user="root", role="root"), timeout=CALL_TIMEOUT_S)
        client.auth.AuthEnable(AuthEnableRequest(), timeout=CALL_TIMEOUT_S)
        client.kv.Range(RangeRequest(key=b"a"), timeout=CALL_TIMEOUT_S, metadata=as_root(60))  # tokens must work
    for member in cluster.members:
        member.metadata = as_root(ttl_s=86_400)


def as_root(ttl_s: int = TTL_S) -> tuple[tuple[str, str], ...]:
    """Return metadata with a new token."""
    claims = {"username": "root", "revision": AUTH_REVISION, "exp": int(time.time()) + ttl_s}
    signed = b".".join(_encoded(json.dumps(each).encode()) for each in ({"alg": "HS256", "typ": "JWT"}, claims))
    return (("token", (signed + b"." + _encoded(hmac.digest(KEY, signed, "sha256"))).decode()),)


def _encoded(data: bytes) -> bytes:
    return urlsafe_b64encode(data).rstrip(b"=")

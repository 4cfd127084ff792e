# Generated from actcd/client/aio/grants.py by `make generate`; do not edit.
"""Grants a permission so that it is the role's only one for its range.

The server replaces a permission only if it is the role's first one that begins at that key.  Otherwise it adds a second
one, and a grant of `read` would leave an earlier `readwrite` in effect.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Callable

    from google.protobuf.message import Message

    from actcd.proto.auth_pb2 import Permission


def grant_exactly(
    call: Callable[[str, Message], Any], request: rpc.AuthRoleGrantPermissionRequest
) -> rpc.AuthRoleGrantPermissionResponse:
    """Return the response to *request*.  *call* sends a request to a method by its name.

    The role lacks access for a moment only if the server has added a second permission.
    """
    wanted, get_role = request.perm, rpc.AuthRoleGetRequest(role=request.name)
    role = call("RoleGet", get_role)
    earlier = _for_same_range(role, wanted)
    if earlier == [wanted]:
        return rpc.AuthRoleGrantPermissionResponse(header=role.header)
    response: rpc.AuthRoleGrantPermissionResponse = call("RoleGrantPermission", request)
    if earlier and _for_same_range(call("RoleGet", get_role), wanted) != [wanted]:
        revocation = rpc.AuthRoleRevokePermissionRequest(role=request.name, key=wanted.key, range_end=wanted.range_end)
        call("RoleRevokePermission", revocation)
        response = call("RoleGrantPermission", request)
    return response


def _for_same_range(role: rpc.AuthRoleGetResponse, wanted: Permission) -> list[Permission]:
    return [each for each in role.perm if (each.key, each.range_end) == (wanted.key, wanted.range_end)]

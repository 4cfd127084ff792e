"""Methods of etcd's API that the console's pages can call, with their messages as JSON.

The pages use the same JSON as the gateway.  Calls are made with the permissions of the visitor.
The methods for leases are missing, because they would bypass the rules of leases.py.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from google.protobuf.json_format import MessageToDict, ParseDict, ParseError

from actcd.client.methods import METHODS, Method
from actcd.extensions.console.access import READ_ONLY, Denied
from actcd.proto import rpc_pb2 as pb

if TYPE_CHECKING:
    from google.protobuf.message import Message


def _methods(*names: str) -> dict[str, Method]:
    """Return methods by the pages' names for them, such as KV/Range."""
    return {METHODS[name].path.partition(".")[2]: METHODS[name] for name in names}


READS: Final = _methods("Range", "Txn", "UserList", "UserGet", "RoleList", "RoleGet")
"""Methods that are always allowed.  Transactions that write are allowed only with the option ``changes``."""

CHANGES: Final = _methods("Compact", "MoveLeader", "Defragment", "Alarm")
"""Methods that are allowed only with the option ``changes``."""


def find_call(name: str, fields: dict[str, Any], *, changes: bool) -> tuple[Method, Message]:
    """Return the method *name* and its request with *fields*.  Raises Denied if the page may not call it."""
    method = READS.get(name) or CHANGES.get(name)
    if method is None:
        raise Denied(404, f"the console cannot call {name}")
    request = filled(method.request(), fields)
    if not changes and (name in CHANGES or (isinstance(request, pb.TxnRequest) and not is_read(request))):
        raise Denied(403, READ_ONLY)
    return method, request


def filled[R: Message](request: R, fields: dict[str, Any]) -> R:
    """Return *request* with *fields* from the page.  Raises Denied."""
    try:
        ParseDict(_url_safe(fields, request.DESCRIPTOR), request)
    except (ParseError, OverflowError, RecursionError, SystemError) as error:  # SystemError: unpaired surrogates
        raise Denied(400, str(error)) from error
    return request


def _url_safe(given: Any, kind: Any) -> Any:
    """Return the message *given* with its bytes in base64's alphabet for URLs.  *kind* is its descriptor.

    protobuf decodes them by a function that warns of + and / from Python 3.15 on, and will later drop them.
    """
    if isinstance(given, list):
        return [_url_safe(each, kind) for each in given]
    if kind is None:  # a field of bytes
        return given.replace("+", "-").replace("/", "_") if isinstance(given, str) else given
    if not isinstance(given, dict):
        return given
    return given | {
        name: _url_safe(given[name], field.message_type)
        for field in kind.fields
        for name in given.keys() & {field.name, field.json_name}
        if field.type in {field.TYPE_BYTES, field.TYPE_MESSAGE}
    }


def is_read(request: pb.TxnRequest) -> bool:
    """Whether all operations of *request* are ranges."""
    return all(each.WhichOneof("request") == "request_range" for each in (*request.success, *request.failure))


def as_json(message: Message) -> dict[str, object]:
    """Return *message* as the JSON gateway would encode it."""
    fields: dict[str, object] = MessageToDict(message, preserving_proto_field_name=True)
    return fields

"""The data of the pages Space and Load, from the member's Usage service, with the visitor's permissions."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.extension import StreamEnded, StreamMessage
from actcd.extensions.console.calls import as_json, filled
from actcd.extensions.console.pending import reply_to
from actcd.extensions.console.refusals import refusal
from actcd.proto.paths import PATHS
from actcd.proto.rpc_pb2 import StatusRequest, StatusResponse
from actcd.proto.usage_pb2 import DiskUsageRequest, DiskUsageResponse, TopRequest, TopResponse
from actcd.services.rpc.usage import DISK_USAGE, TOP

if TYPE_CHECKING:
    from actcd.extension import NodeApi
    from actcd.extensions.console.pending import Answer, PendingRequests, Question, Visitor


async def space(node: NodeApi, pending: PendingRequests, visitor: Visitor, question: Question) -> Answer:
    request = filled(DiskUsageRequest(), question)
    token = pending.ask(lambda: node.open_stream(DISK_USAGE, caller=visitor.caller))
    node.send(token, request.SerializeToString(), last=True)
    while True:
        match await reply_to(token):
            case StreamMessage(message=message) if (response := DiskUsageResponse.FromString(message)).HasField(
                "total"
            ):
                node.close(token)
                return as_json(response)
            case StreamEnded(status=status):
                raise refusal(status)


async def quota(pending: PendingRequests, visitor: Visitor, _question: Question) -> Answer:
    """Return the size of the store and its quota, which is negative if there is none."""
    status = await pending.call(PATHS["Status"], StatusRequest(), StatusResponse, visitor.caller)
    return {"size_bytes": status.dbSize, "quota_bytes": status.dbSizeQuota}


async def load(pending: PendingRequests, visitor: Visitor, _question: Question) -> Answer:
    return as_json(await pending.call(TOP, TopRequest(duration_s=1.0), TopResponse, visitor.caller))

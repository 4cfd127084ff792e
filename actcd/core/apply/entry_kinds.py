"""The kinds of requests that a log entry can contain: the fields of InternalRaftRequest, by their tags."""

from __future__ import annotations

from typing import Final

from actcd.core.wire.varint import varint
from actcd.proto.raft_internal_pb2 import InternalRaftRequest

ENTRY_FIELDS: Final[dict[bytes, str]] = {
    varint(each.number << 3 | 2): each.name
    for each in InternalRaftRequest.DESCRIPTOR.fields
    if each.name not in {"ID", "header", "v2"}
}
"""The name of each field, such as lease_grant."""

METRIC_LABELS: Final = {tag: name.title().replace("_", "") for tag, name in ENTRY_FIELDS.items()}
"""The name of each request in etcd's metrics, such as LeaseGrant."""


def metric_label(request: InternalRaftRequest) -> str:
    tags = (varint(field.number << 3 | 2) for field, _ in request.ListFields())
    return next(METRIC_LABELS[tag] for tag in tags if tag in METRIC_LABELS)

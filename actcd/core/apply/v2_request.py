"""Entries of etcd's retired v2 API, with which members of etcd up to 3.5 publish their attributes.

Such an entry is an etcdserverpb.Request instead of an InternalRaftRequest; their first fields distinguish them. Only
two kinds are relevant: a member's attributes and the cluster version. The others change the v2 store, which actcd does
not have: v2_keys.py only follows its keys.
"""

from __future__ import annotations

import json
import re
from typing import NamedTuple

from actcd.core.membership.v2store import NO_EXPIRY
from actcd.core.types import MemberId, RequestId
from actcd.core.wire.varint import read_varint

_ID_TAG, _METHOD_TAG, _PATH_TAG, _VALUE_TAG = 0x08, 0x12, 0x1A, 0x22
_DIR_TAG, _PREV_VALUE_TAG, _PREV_INDEX_TAG, _PREV_EXIST_TAG = 0x28, 0x32, 0x38, 0x40
_EXPIRATION_TAG, _RECURSIVE_TAG, _TIME_TAG = 0x48, 0x60, 0x78
_ATTRIBUTES_PATH = re.compile(r"/0/members/([0-9a-f]{1,16})/attributes")
_VERSION_PATH = "/0/version"


class V2Request(NamedTuple):
    """The relevant fields of an etcdserverpb.Request."""

    id: RequestId
    method: str
    path: str
    value: str
    is_folder: bool = False
    is_conditional: bool = False
    is_recursive: bool = False
    expiry_ns: int = 0
    """0 without a TTL."""
    time_ns: int = 0
    """For SYNC, which deletes the keys that have expired by then."""


class Attributes(NamedTuple):
    """A member publishes its name and client URLs."""

    member: MemberId
    name: str
    client_urls: tuple[str, ...]


class ClusterVersion(NamedTuple):
    """The cluster version was set."""

    version: str


def v2_request(data: bytes) -> V2Request | None:
    """Return the request in *data*, or None if the entry is of another type."""
    if data[0] != _ID_TAG:
        return None
    try:
        request_id, at = read_varint(data, 1)
        if data[at] != _METHOD_TAG:
            return None
        texts: dict[int, str] = {}
        numbers: dict[int, int] = {}
        while at < len(data):
            tag, at = read_varint(data, at)
            numbers[tag], at = read_varint(data, at)
            if tag & 7 == 2:  # the wire type of a text: the number is its length
                texts[tag] = data[at : at + numbers[tag]].decode(errors="replace")
                at += numbers[tag]
    except IndexError:
        return None
    return V2Request(
        RequestId(request_id),
        texts.get(_METHOD_TAG, ""),
        texts.get(_PATH_TAG, ""),
        texts.get(_VALUE_TAG, ""),
        is_folder=bool(numbers.get(_DIR_TAG)),
        is_conditional=bool(numbers.get(_PREV_VALUE_TAG) or numbers.get(_PREV_INDEX_TAG)) or _PREV_EXIST_TAG in numbers,
        is_recursive=bool(numbers.get(_RECURSIVE_TAG)),
        expiry_ns=min(numbers.get(_EXPIRATION_TAG, 0), NO_EXPIRY),
        time_ns=min(numbers.get(_TIME_TAG, 0), NO_EXPIRY - 1),
    )


def decode_v2_request(request: V2Request) -> Attributes | ClusterVersion | None:
    """Return the change that *request* makes to the cluster, or None."""
    if request.method != "PUT":
        return None
    if request.path == _VERSION_PATH:
        return ClusterVersion(request.value)
    match = _ATTRIBUTES_PATH.fullmatch(request.path)
    if match is None:
        return None
    try:
        fields = json.loads(request.value)
        name, urls = str(fields.get("name", "")), tuple(map(str, fields.get("clientURLs") or ()))
    except ValueError, AttributeError, TypeError, RecursionError:
        return None
    return Attributes(MemberId(int(match[1], 16)), name, urls)

"""Metadata of clients' calls, as it is forwarded to the members."""

from __future__ import annotations

import base64
import binascii
import re
from typing import TYPE_CHECKING, Final

from actcd.proxy.grpcproxy.messages import Group, Metadata

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from actcd.net.rpc import Context

OWN_HOP: Final = (":", "grpc-")
"""Prefixes of header names that apply to a single connection and are not forwarded."""

LEGAL_NAME: Final = re.compile(r"[a-z0-9._-]+")
NAMES: Final = frozenset({"user-agent", "te", "content-type", "content-length", "host", "connection"})
TOKENS: Final = ("token", "authorization")
IDENTITY: Final = (*TOKENS, "hasleader")
"""Headers that identify the user, or request an error without a leader.  Shared streams forward only these."""


class InvalidMetadataError(Exception):
    """Metadata that cannot be forwarded.  The text names it."""


def metadata_of(context: Context) -> Metadata:
    """Return the metadata for a member.  Raises InvalidMetadataError."""
    found: list[tuple[str, str | bytes]] = []
    for name, values in context.metadata.items():
        if name in NAMES or name.startswith(OWN_HOP):
            continue
        if not LEGAL_NAME.fullmatch(name):
            raise InvalidMetadataError(f'metadata "{name}" has an illegal name')
        found.extend((name, checked(name, value)) for value in values)
    return tuple(found)


def checked(name: str, value: str) -> str | bytes:
    """Return *value* in the form that grpcio accepts.  Raises InvalidMetadataError."""
    if name.endswith("-bin"):
        try:
            return base64.b64decode(value + "=" * (-len(value) % 4), validate=True)
        except (binascii.Error, ValueError) as error:
            raise InvalidMetadataError(f'metadata "{name}" is not base64') from error
    if not value.isascii() or (value and not value.isprintable()):
        raise InvalidMetadataError(f'metadata "{name}" is not printable ASCII')
    return value


def group_of(context: Context) -> Group:
    """Return the group of clients with which a stream can be shared.  Raises InvalidMetadataError."""
    metadata = context.metadata
    kept = tuple((name, checked(name, value)) for name in IDENTITY for value in metadata.get(name, ()))
    return Group(_first(metadata, "token") or _first(metadata, "authorization"), wants_leader(metadata), kept)


def wants_leader(metadata: Mapping[str, Sequence[str]]) -> bool:
    """Whether the client wants its stream to end when there is no leader."""
    return _first(metadata, "hasleader") == "true"


def _first(metadata: Mapping[str, Sequence[str]], name: str) -> str:
    values = metadata.get(name)
    return values[0] if values else ""

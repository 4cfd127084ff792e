"""Inspects and changes a store for a test, independently of the client under test.

Uses only etcd's API, so it works with any server of that.  Keys and values are text here.  Bytes that are not UTF-8
become surrogates, as in os.fsdecode, so that different values never look the same.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, NamedTuple

from actcd.cli.client.errors import CallError
from actcd.client.methods import METHODS
from actcd.core.errors import Compacted
from actcd.core.prefixes import prefix_end
from actcd.proto import rpc_pb2

if TYPE_CHECKING:
    from collections.abc import Mapping

    from actcd.cli.client.connection import CommandClient
    from actcd.proto.kv_pb2 import Event

ALL: Final = b"\0"
"""As key and range_end: all keys."""

ROOT: Final = "root"
USER_AGENT: Final = "actcd.testing"
"""Identifies the test's own calls to the node."""


class Change(NamedTuple):
    """The change of one key at one revision."""

    revision: int
    key: str
    value: str | None
    """None if the key was deleted."""
    lease: int = 0


class Store:
    """The keys of a running node.

    Use it from one thread at a time.  Raises CallError if the node rejects a request.
    """

    def __init__(self, client: CommandClient) -> None:
        self._client = client

    def close(self) -> None:
        """Drop the connection and the token.  The next request gets new ones."""
        self._client.close()

    def status(self) -> Any:  # a StatusResponse, which mypy cannot see
        return self._client.call(METHODS["Status"], rpc_pb2.StatusRequest())

    def check(self) -> None:
        """Wait for a linearizable read, which proves that the node is up to date with its cluster."""
        self._client.call(METHODS["Range"], rpc_pb2.RangeRequest(key=ALL, count_only=True))

    def revision(self) -> int:
        """Return the latest revision that the node itself has applied."""
        request = rpc_pb2.RangeRequest(key=ALL, count_only=True, serializable=True)
        return int(self._client.call(METHODS["Range"], request).header.revision)

    def contents(self) -> tuple[int, list[bytes]]:
        """Return the latest revision that the node itself has applied, and its keys as encoded KeyValues."""
        found = self._client.call(METHODS["Range"], rpc_pb2.RangeRequest(key=ALL, range_end=ALL, serializable=True))
        return int(found.header.revision), [kv.SerializeToString(deterministic=True) for kv in found.kvs]

    def dump(self, prefix: str = "", revision: int = 0) -> dict[str, str]:
        """Return the keys below *prefix* with their values, in order, at *revision*; 0 is the latest."""
        request = rpc_pb2.RangeRequest(key=raw(prefix) or ALL, range_end=prefix_end(raw(prefix)), revision=revision)
        found = self._client.call(METHODS["Range"], request)
        return {text(kv.key): text(kv.value) for kv in found.kvs}

    def changes(self, first_revision: int = 1) -> list[Change]:
        """Return the changes from *first_revision* on that are not compacted, oldest first."""
        newest = self.revision()
        found: list[Change] = []
        compacted = 0
        # The first revision changes nothing, and compacted revisions may have no changes left.  Every other revision
        # has one, so the result is complete once the latest one has been read.
        while newest > 1 and compacted < newest:
            cut = self._read_changes(compacted + 1, newest, found)
            if not cut:
                break
            compacted = cut
        return [change for change in found if change.revision >= first_revision]

    def history(self, key: str) -> list[Change]:
        """Return the changes of *key* that are not compacted, oldest first."""
        return [change for change in self.changes() if change.key == key]

    def fill(self, data: Mapping[str, str | bytes]) -> None:
        for key, value in data.items():
            self._client.call(METHODS["Put"], rpc_pb2.PutRequest(key=raw(key), value=raw(value)))

    def compact(self) -> int:
        """Compact the history up to the current revision, wait until it is removed, and return that revision."""
        revision = self.revision()
        self._compact(revision, physical=True)
        return revision

    def _compact(self, revision: int, *, physical: bool) -> None:
        try:
            self._client.call(METHODS["Compact"], rpc_pb2.CompactionRequest(revision=revision, physical=physical))
        except CallError as error:
            if str(error) != Compacted.text:  # nothing has changed since the last compaction
                raise

    def expire(self, lease: int) -> None:
        """Revoke *lease*, which deletes its keys, as if it had expired."""
        self._client.call(METHODS["LeaseRevoke"], rpc_pb2.LeaseRevokeRequest(ID=lease))

    def require_users(self) -> None:
        """Enable authentication, with the user of this store's client as the first one."""
        name, password = self._client.settings.user, self._client.settings.password
        assert isinstance(password, str)
        self._client.call(METHODS["UserAdd"], rpc_pb2.AuthUserAddRequest(name=name, password=password))
        self._client.call(METHODS["UserGrantRole"], rpc_pb2.AuthUserGrantRoleRequest(user=name, role=ROOT))
        self._client.call(METHODS["AuthEnable"], rpc_pb2.AuthEnableRequest())
        self.close()

    def set_full(self, *, is_full: bool) -> None:
        """Activate or deactivate the alarm that a used-up storage quota raises."""
        action = rpc_pb2.AlarmRequest.ACTIVATE if is_full else rpc_pb2.AlarmRequest.DEACTIVATE
        member = self.status().header.member_id
        self._client.call(METHODS["Alarm"], rpc_pb2.AlarmRequest(action=action, memberID=member, alarm=rpc_pb2.NOSPACE))

    def auth_status(self) -> Any:  # an AuthStatusResponse
        """Return whether authentication is enabled, and the revision of users and roles."""
        return self._client.call(METHODS["AuthStatus"], rpc_pb2.AuthStatusRequest())

    def wipe(self) -> int:
        """Remove all keys, leases and history; return the revision of users and roles (see auth_status())."""
        users = self.auth_status()
        deleted = self._client.call(METHODS["DeleteRange"], rpc_pb2.DeleteRangeRequest(key=ALL, range_end=ALL))
        # The leases have no keys left, so revoking them does not change the revision.
        for lease in self._client.call(METHODS["LeaseLeases"], rpc_pb2.LeaseLeasesRequest()).leases:
            self._client.call(METHODS["LeaseRevoke"], rpc_pb2.LeaseRevokeRequest(ID=lease.ID))
        self._compact(deleted.header.revision, physical=False)
        return int(users.authRevision)

    def _read_changes(self, first: int, newest: int, found: list[Change]) -> int:
        """Add the changes from revision *first* to *newest* to *found*.

        If *first* is compacted, return the first revision that can be read; otherwise 0.
        """
        create = rpc_pb2.WatchCreateRequest(key=ALL, range_end=ALL, start_revision=first)
        answers = self._client.stream(METHODS["Watch"], rpc_pb2.WatchRequest(create_request=create))
        try:
            for answer in answers:
                if answer.compact_revision:
                    return int(answer.compact_revision)
                for event in answer.events:
                    if event.kv.mod_revision > newest:
                        return 0
                    found.append(_change(event))
                if answer.events and answer.events[-1].kv.mod_revision >= newest:
                    return 0
        finally:
            answers.close()
        return 0


def _change(event: Event) -> Change:
    kv = event.kv
    if event.type == event.DELETE:
        return Change(kv.mod_revision, text(kv.key), None)
    return Change(kv.mod_revision, text(kv.key), text(kv.value), kv.lease)


def text(data: bytes) -> str:
    """Return *data* as text from which raw() restores the same bytes."""
    return data.decode("utf-8", "surrogateescape")


def raw(data: str | bytes) -> bytes:
    """Return the bytes of a key or value."""
    return data if isinstance(data, bytes) else data.encode("utf-8", "surrogateescape")

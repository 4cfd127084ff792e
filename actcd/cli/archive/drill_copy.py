"""The copy that a drill restores: a member inside the command's process, which only that process can use.

It takes no setting from the environment, and has no extension. It listens on loopback, and admits only the certificate
that the drill creates for it. That certificate names the user root, so the drill needs no password.
"""

from __future__ import annotations

from contextlib import contextmanager
from pathlib import Path
from secrets import token_hex
from typing import TYPE_CHECKING, Final, NamedTuple, Self

from actcd.cli.cert.authority import Authority, Holder, new_authority, new_key
from actcd.cli.client.connection import CommandClient
from actcd.cli.client.errors import CallError
from actcd.cli.data.restore import RestoreOptions, restore
from actcd.client.blocking.admin import Admin
from actcd.client.methods import METHODS
from actcd.client.settings import Settings
from actcd.config.urls import parse_initial_cluster, parse_urls
from actcd.daemon.embed import ConfigError, Node, NodeError, StartError
from actcd.files.filesystem import DISK
from actcd.files.streams import new_file
from actcd.net.ports import LOOPBACK
from actcd.proto.rpc_pb2 import HashKVRequest, RangeRequest

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from actcd.archive.reading.state import State
    from actcd.config.schema import Config
    from actcd.core.progress import ReportProgress
    from actcd.storage.bbolt.load import Database

_NAME: Final = "drill"
_CERTIFICATE_DAYS: Final = 7
_CONNECT_S: Final = 60.0
_PATIENCE_S: Final = 3600.0
"""Limit of the copy's start, and of each call. The hash of a large store takes minutes."""


class CopyFailed(Exception):
    """The copy does not start, or does not answer. The text is for the operator."""


class Contents(NamedTuple):
    """The answers of the copy about one revision."""

    hash: int
    """HashKV: of all keys and values, with their history since the compaction."""
    compact_revision: int
    key_count: int
    users: list[str]
    roles: list[str]
    is_auth_enabled: bool

    def differences_from(self, state: State) -> str:
        """Name the parts that differ from the archived *state*; empty if none does."""
        buckets = dict(state.buckets(keys_max=0))  # the bucket of keys is not read
        users, roles = ({name.decode() for name, _ in buckets.get(each, ())} for each in ("authUsers", "authRoles"))
        is_auth_enabled = dict(buckets.get("auth", ())).get(b"authEnabled") == b"\x01"
        is_equal = {
            "keys": self.hash == state.hash(self.compact_revision).hash,
            "users": set(self.users) == users,
            "roles": set(self.roles) == roles,
            "authentication": self.is_auth_enabled == is_auth_enabled,
        }
        return " and ".join(part for part in is_equal if not is_equal[part])


class _PrivateNode(Node):
    """A node with TLS on both of its ports."""

    def __init__(self, data_dir: Path, tls: Mapping[str, object]) -> None:
        super().__init__(data_dir, name=_NAME)
        self.peer_url = f"https://{LOOPBACK}:{self.peer_port}"
        self._tls = tls

    @property
    def url(self) -> str:
        return f"https://{self.endpoint}"

    def settings(self) -> dict[str, object]:
        return super().settings() | {
            "listen-peer-urls": self.peer_url,
            "client-transport-security": self._tls,
            "peer-transport-security": self._tls,
            "quota-backend-bytes": -1,  # none, because that of production is unknown
        }

    def config(self) -> Config:
        """Drop the root password of the image's variables, which would turn authentication on."""
        config = super().config()
        return config._replace(own=config.own._replace(initial_root_password_file=""))


class Copy:
    """A cluster of one member in the new *folder*. A context manager, whose end stops the member."""

    def __init__(self, folder: Path) -> None:
        folder.mkdir()
        ca, cert, key = map(str, _create_certificates(folder))
        tls = {"cert-file": cert, "key-file": key, "trusted-ca-file": ca, "client-cert-auth": True}
        self._node = _PrivateNode(folder / "data", tls)
        settings = Settings(ca=ca, cert=cert, key=key, connect_timeout_s=_CONNECT_S, timeout_s=_PATIENCE_S)
        self._client = CommandClient([self._node.url], settings)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        with _failures():
            self._node.close()

    def restore(self, database: Database, progress: ReportProgress) -> None:
        """Create the data directory. It keeps its revisions, so that they can be compared."""
        options = RestoreOptions(
            snapshot=Path(),
            name=_NAME,
            data_dir=self._node.data_dir,
            wal_dir=self._node.data_dir / "member" / "wal",
            initial_cluster=parse_initial_cluster(f"{_NAME}={self._node.peer_url}"),
            initial_cluster_token=token_hex(),  # the ids are those of no other cluster
            initial_advertise_peer_urls=parse_urls(self._node.peer_url),
            revision_bump=0,
        )
        restore(options, DISK, progress, lambda _: database)

    def start(self) -> None:
        """Wait until the member serves clients. Raises CopyFailed."""
        with _failures():
            self._node.start(_PATIENCE_S)

    def contents(self, revision: int) -> Contents:
        """Ask the member as a client, about *revision*, because leases may expire meanwhile. Raises CopyFailed."""
        all_keys = RangeRequest(key=b"\0", range_end=b"\0", revision=revision, count_only=True)
        with _failures(), self._client as client:
            hashed = client.call(METHODS["HashKV"], HashKVRequest(revision=revision))
            return Contents(
                hashed.hash,
                hashed.compact_revision,
                client.call(METHODS["Range"], all_keys).count,
                client.administer(Admin.users),
                client.administer(Admin.roles),
                client.administer(Admin.is_auth_enabled),
            )


def _create_certificates(folder: Path) -> tuple[Path, Path, Path]:
    """Return the files of a new CA, and of its only certificate and that one's key. The CA's key is not kept."""
    ca_key, key = new_key(), new_key()
    ca = new_authority(ca_key)
    cert = Authority(ca, ca_key).sign(Holder("root", (LOOPBACK,)), key, _CERTIFICATE_DAYS)
    paths = folder / "ca.pem", folder / "root.pem", folder / "root.key"
    for path, content in zip(paths, (ca, cert, key), strict=True):
        with new_file(path) as file:
            file.write(content)
    return paths


@contextmanager
def _failures() -> Iterator[None]:
    try:
        yield
    except (ConfigError, StartError, TimeoutError) as error:
        raise CopyFailed(f"the copy does not start: {error}") from error
    except NodeError as error:
        raise CopyFailed(f"the copy has crashed: {error.__cause__}") from error
    except CallError as error:
        raise CopyFailed(f"the copy does not answer: {error}") from error

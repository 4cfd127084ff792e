"""Fills servers, and saves and restores their snapshots."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from actcd.proto.auth_pb2 import Permission
from actcd.proto.rpc_pb2 import (
    AuthRoleAddRequest,
    AuthRoleGetRequest,
    AuthRoleGrantPermissionRequest,
    AuthStatusRequest,
    AuthUserAddRequest,
    AuthUserGetRequest,
    AuthUserGrantRoleRequest,
    CompactionRequest,
    DeleteRangeRequest,
    HashKVRequest,
    LeaseGrantRequest,
    LeaseLeasesRequest,
    LeaseTimeToLiveRequest,
    PutRequest,
    RangeRequest,
    RequestOp,
    TxnRequest,
)
from tests.e2e.forked import run_command
from tests.e2e.harness import (
    ROOT,
    SHORT_TIMEOUTS,
    Program,
    Server,
    actcd,
    real_etcd,
    run_etcdctl,
)

if TYPE_CHECKING:
    from tests.e2e.client import Stubs


EVERY_KEY: Final = b"\x00"
COMPACTED: Final = 40
LONG_TTL_S: Final = 5000
PROGRAMS: Final = {"actcd": actcd, "etcd": real_etcd}
MAKERS: Final = ("actcd", "etcd")


def run_actcd(*arguments: str, **variables: str) -> subprocess.CompletedProcess[str]:
    """Run a command of actcd. The caller checks the return code."""
    return run_command(arguments, variables)


def _run(command: list[str]) -> subprocess.CompletedProcess[str]:
    environment = {"PATH": os.environ["PATH"]}
    return subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, timeout=60.0, check=False)


def fill(client: Stubs) -> None:
    """Write all kinds of data: versions, deletes, leases, large and unusual keys, a compaction, a user."""
    for lease in (7, 1 << 62):
        client.lease.LeaseGrant(LeaseGrantRequest(ID=lease, TTL=LONG_TTL_S))
    put = client.kv.Put
    for number in range(60):
        put(PutRequest(key=b"k/%d" % (number % 20), value=b"v%d" % number, lease=7 if number % 20 == 3 else 0))
    client.kv.DeleteRange(DeleteRangeRequest(key=b"k/1", range_end=b"k/13"))
    put(PutRequest(key=b"k/10", value=b"again", lease=1 << 62))
    for size_bytes in (4070, 9000, 1_000_000):
        put(PutRequest(key=b"large/%d" % size_bytes, value=bytes([size_bytes % 251]) * size_bytes))
    put(PutRequest(key=b"\x00\xff", value=b""))
    put(PutRequest(key=b"\xff" * 300, value=b"odd"))
    operations = [RequestOp(request_put=PutRequest(key=b"t/%d" % number, value=b"one")) for number in range(100)]
    client.kv.Txn(TxnRequest(success=operations))
    client.kv.Compact(CompactionRequest(revision=COMPACTED, physical=True))
    client.auth.RoleAdd(AuthRoleAddRequest(name="reader"))
    permission = Permission(permType=Permission.READ, key=b"k/", range_end=b"k0")
    client.auth.RoleGrantPermission(AuthRoleGrantPermissionRequest(name="reader", perm=permission))
    client.auth.UserAdd(AuthUserAddRequest(name="rita", password="secret of rita"))
    client.auth.UserGrantRole(AuthUserGrantRoleRequest(user="rita", role="reader"))


def keys_state(client: Stubs) -> dict[str, Any]:
    """Everything that a client can read of the keys, at all revisions."""
    now = client.kv.Range(RangeRequest(key=EVERY_KEY, range_end=EVERY_KEY))
    revision = now.header.revision
    requests = {
        at: RangeRequest(key=EVERY_KEY, range_end=EVERY_KEY, revision=at) for at in range(COMPACTED, revision + 1)
    }
    hashes = [client.maintenance.HashKV(HashKVRequest(revision=at)) for at in (0, COMPACTED + 1, revision - 1)]
    return {
        "revision": revision,
        "ranges": {at: list(client.kv.Range(request).kvs) for at, request in requests.items()},
        "hashes": [(found.hash, found.compact_revision) for found in hashes],
    }


def state(client: Stubs) -> dict[str, Any]:
    """Everything that a client can read of keys, leases, users and roles."""
    lease_ids = sorted(lease.ID for lease in client.lease.LeaseLeases(LeaseLeasesRequest()).leases)
    leases = [client.lease.LeaseTimeToLive(LeaseTimeToLiveRequest(ID=lease, keys=True)) for lease in lease_ids]
    return {
        **keys_state(client),
        "leases": [(lease.ID, lease.grantedTTL, sorted(lease.keys)) for lease in leases],
        "auth revision": client.auth.AuthStatus(AuthStatusRequest()).authRevision,
        "roles of rita": list(client.auth.UserGet(AuthUserGetRequest(name="rita")).roles),
        "permissions of reader": list(client.auth.RoleGet(AuthRoleGetRequest(role="reader")).perm),
    }


def saved(server: Server, path: Path) -> Path:
    """Save a snapshot of *server* with etcdctl."""
    done = run_etcdctl(server, "snapshot", "save", str(path))
    assert done.returncode == 0, done.stderr
    return path


def restored(
    program: Program, snapshot: Path, directory: Path, *flags: str, expect_code: int = 0
) -> tuple[Server, subprocess.CompletedProcess[str]]:
    """Return a server that is not started yet, with data restored from *snapshot* by the program's own tool.

    Both keep the history, unless the *flags* raise the revision.
    """
    server = Server(program, directory, {**SHORT_TIMEOUTS, "data-dir": str(directory / "restored")})
    directory.mkdir()
    config = server.config()
    arguments = (
        *("snapshot", "restore", str(snapshot), f"--data-dir={server.data_dir}"),
        f"--initial-cluster={config['initial-cluster']}",
        f"--initial-advertise-peer-urls={config['initial-advertise-peer-urls']}",
        *["--bump-revision=0"] * (program.name == "actcd"),  # the etcdutl of 3.5.1 lacks this flag
        *flags,
    )
    if program.name == "actcd":
        done = run_actcd(*arguments)
    else:  # etcdutl is in the same folder
        done = _run([str(Path(program.command[0]).with_name("etcdutl")), *arguments])
    assert done.returncode == expect_code, done.stderr
    return server, done

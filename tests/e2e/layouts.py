"""One data directory for each stored format, kept as a text file with the answers that it must give.

    store-layout-1   the last version with the records in LevelDB
    store-mixed      46b554d, continued by b7bd5fc1: no sizes of garbage, and no small files
    store-layout-2   a seat of 0.9.0 after a restore, with its small files and a received snapshot
    store-layout-3   removed records, and a saved index that lacks the last record
    raft-log         46b554d, without the store, so that all data comes from the log and its snapshots

``python -m tests.e2e.layouts NAME`` makes tests/e2e/layouts/NAME.json with the server of this checkout. Make a new file
for a new format. Never make an existing one again: the data on users' disks does not change either.
"""

import base64
import json
import sys
import zlib
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

from google.protobuf.json_format import MessageToDict
from google.protobuf.message import Message

from actcd.proto import rpc_pb2 as pb
from actcd.proto.auth_pb2 import Permission
from tests.e2e.client import Stubs, connect
from tests.e2e.harness import Program, Server, actcd, running

FOLDER: Final = Path(__file__).with_suffix("")
EVERY_KEY: Final = b"\0"
COMPACTED: Final = 12
SETTINGS: Final = {"snapshot-count": 20}
"""Makes the server write raft snapshots, with entries after the last one."""

_SAVE_EARLY: Final = """
from actcd.cli.__main__ import main
from actcd.compiled import use_compiled
use_compiled()
from actcd.core.mvcc.index import saving
saving.UNSAVED_BYTES_MIN = 100_000
main()
"""
SAVING_EARLY: Final = Program("actcd", (sys.executable, "-c", _SAVE_EARLY))
"""A server that saves its index at a stop after a few changes, and while it runs after fifty."""

_NOT_KEPT: Final = frozenset({"lock", "reserve", "LOCK", "LOG", "LOG.old", "second-names"})


def fill(client: Stubs) -> None:
    """Write data of every kind."""
    client.lease.LeaseGrant(pb.LeaseGrantRequest(ID=7, TTL=1_000_000_000))
    for number in range(30):
        key, lease = b"key%d" % (number % 10), 7 if number % 10 == 4 else 0
        client.kv.Put(pb.PutRequest(key=key, value=b"value %d" % number, lease=lease))
    client.kv.DeleteRange(pb.DeleteRangeRequest(key=b"key2", range_end=b"key4"))
    put = pb.RequestOp(request_put=pb.PutRequest(key=b"\xff\x00", value=bytes(range(256))))
    client.kv.Txn(pb.TxnRequest(success=[put, pb.RequestOp(request_put=pb.PutRequest(key=b"key2"))]))
    client.kv.Compact(pb.CompactionRequest(revision=COMPACTED, physical=True))
    client.auth.RoleAdd(pb.AuthRoleAddRequest(name="reader"))
    permission = Permission(permType=Permission.READ, key=b"key", range_end=b"kez")
    client.auth.RoleGrantPermission(pb.AuthRoleGrantPermissionRequest(name="reader", perm=permission))
    client.auth.UserAdd(pb.AuthUserAddRequest(name="rita", password="secret"))
    client.auth.UserGrantRole(pb.AuthUserGrantRoleRequest(user="rita", role="reader"))


def answers(client: Stubs, compacted: int = COMPACTED) -> dict[str, Any]:
    """Everything that a client can request, in a form that JSON can represent."""

    def told(message: Message) -> dict[str, Any]:
        answer = MessageToDict(message)
        answer.pop("header", None)
        return answer

    now = client.kv.Range(pb.RangeRequest(key=EVERY_KEY, range_end=EVERY_KEY))
    # The hash at the compaction revision itself changes at the next start, as in etcd.
    revisions = range(compacted + 1, now.header.revision + 1, 7)
    return {
        "cluster": now.header.cluster_id,
        "member": now.header.member_id,
        "revision": now.header.revision,
        "keys": [
            told(client.kv.Range(pb.RangeRequest(key=EVERY_KEY, range_end=EVERY_KEY, revision=revision)))
            for revision in revisions
        ],
        "hashes": [client.maintenance.HashKV(pb.HashKVRequest(revision=revision)).hash for revision in revisions],
        "leases": told(client.lease.LeaseLeases(pb.LeaseLeasesRequest())),
        "leased": [
            key.decode() for key in client.lease.LeaseTimeToLive(pb.LeaseTimeToLiveRequest(ID=7, keys=True)).keys
        ],
        "user": told(client.auth.UserGet(pb.AuthUserGetRequest(name="rita"))),
        "role": told(client.auth.RoleGet(pb.AuthRoleGetRequest(role="reader"))),
        "auth": told(client.auth.AuthStatus(pb.AuthStatusRequest())),
    }


def pack(data_dir: Path) -> dict[str, Any]:
    """Return every file that a start needs, by path: its size, and its content without the zeros at the end."""
    files = [path for path in sorted(data_dir.rglob("*")) if path.is_file() and _NOT_KEPT.isdisjoint(path.parts)]
    return {
        str(path.relative_to(data_dir)): {
            "size": path.stat().st_size,
            "content": base64.b64encode(zlib.compress(path.read_bytes().rstrip(b"\0"), 9)).decode(),
        }
        for path in files
    }


def unpack(files: dict[str, Any], data_dir: Path) -> None:
    """Write the files that pack() returned."""
    for name, kept in files.items():
        path = data_dir / name
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        path.write_bytes(zlib.decompress(base64.b64decode(kept["content"])))
        with path.open("r+b") as file:
            file.truncate(kept["size"])


def main(name: str) -> None:
    """Write the file of this version."""
    path = FOLDER / f"{name}.json"
    if path.exists():
        raise SystemExit(f"{path} is kept as it is: choose another name")
    with TemporaryDirectory() as folder, running(Server(SAVING_EARLY, Path(folder), SETTINGS)) as server:
        with connect(server.endpoint) as client:
            fill(client)
        server.stop()
        server.program = actcd()
        server.start()
        with connect(server.endpoint) as client:
            client.kv.Put(pb.PutRequest(key=b"last", value=b"in the log alone"))
            holds = answers(client)
        server.kill()
        kept = {"compacted": COMPACTED, "holds": holds, "files": pack(server.data_dir)}
    path.write_text(json.dumps(kept, indent=1) + "\n")


if __name__ == "__main__":
    main(sys.argv[1])

"""Sequences of etcdctl's commands, and a session that runs them."""

import re
import subprocess
from collections.abc import Sequence
from typing import Final

from actcd.proto import rpc_pb2
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.harness import (
    Server,
    run_etcdctl,
)

Step = str | tuple[str, str]
"""A command line with words separated by blanks ('' is an empty word), or a pair of it and its standard input.

$R+N is the revision N after the one at which the script began.
"""
KEY_VALUE: Final[Sequence[Step]] = (
    "get nothing",
    "put a 1",
    "put a 2 --prev-kv",
    "put b",
    "put --ignore-value a",
    "put --ignore-value nothing",
    "put --ignore-lease a 3",
    "put --lease=1234 a 3",
    ("put piped", "from standard input"),
    "put k/1 one",
    "put k/2 two",
    "put k/3 three",
    "get a",
    "get a -w json",
    "get a -w fields",
    "get a -w protobuf",
    "get a --hex",
    "get k/ --prefix",
    "get k/ --prefix --limit=2",
    "get k/ --prefix --limit=2 -w json",
    "get k/ --prefix --keys-only",
    "get k/ --prefix --count-only -w json",
    "get k/ --prefix --count-only --write-out=fields",
    "get k/ --prefix --print-value-only",
    "get k/ --prefix --order=DESCEND",
    "get k/ --prefix --sort-by=MODIFY --order=DESCEND",
    "get k/ --prefix --sort-by=VALUE --order=ASCEND",
    "get k/ --prefix --sort-by=CREATE --order=DESCEND --keys-only",
    "get k/ --prefix --sort-by=VERSION --order=ASCEND --keys-only --limit=2",
    "get k/ --prefix --sort-by=KEY --order=DESCEND --limit=1 -w json",
    "get k/ --prefix --sort-by=SIZE",
    "get k/ --prefix --order=UP",
    "get k/ --prefix -w fields",
    "get k/ --prefix -w table",
    "get k/ --prefix --keys-only --count-only",
    "get k/1 k/3",
    "get k/2 --from-key",
    "get a --rev=$R+1",
    "get a --rev=$R+2 -w json",
    "get a --rev=$R+999",
    "get a --consistency=s",
    "get a --consistency=x",
    "get --prefix k/ --from-key",
    "get",
    "put",
    "del",
    "del k/1 k/3 extra",
    "del k/1 --prev-kv",
    "del k/ --prefix --prev-kv -w json",
    "del nothing",
    "del b --from-key -w json",
    "compaction $R+3",
    "compaction $R+3",
    "compaction $R+8 --physical",
    "compaction $R+999",
    "get a --rev=$R+1",
    "get '' --from-key -w json",
)
TXN: Final[Sequence[Step]] = (
    "put flag off",
    ("txn", 'value("flag") = "off"\n\nput flag on\nget flag\n\nput flag broken\n\n'),
    ("txn", 'value("flag") = "off"\n\nput flag broken\n\nget flag\ndel flag\n\n'),
    ("txn", 'mod("flag") > "0"\n\nget flag\n\nput other 1\nget other\n\n'),
    ("txn -w json", 'create("other") > "0"\nversion("other") = "1"\n\ndel other --prev-kv\n\n\n'),
    ("txn", 'nonsense("flag") = "0"\n\n\n\n'),
    ("txn -w fields", 'version("flag") < "9"\n\nget flag\nput flag again\n\n\n'),
    ("txn", 'value("flag") != "again"\n\n\nput flag "in two words" --prev-kv\n\n'),
    ("txn", "\nnonsense\n\n\n"),
    ("txn", "\nput twice 1\nput twice 2\n\n\n"),
    "get '' --from-key",
)
LEASES: Final[Sequence[Step]] = (
    "lease list",
    "lease grant 1000",
    "lease grant 1000 -w json",
    "lease revoke $LEASE",
    "lease grant 1000",
    "lease grant 9000000001",
    "lease grant minus",
    "put held 1 --lease=$LEASE",
    "get held -w json",
    "lease timetolive $LEASE --keys",
    "lease timetolive $LEASE -w json",
    "lease timetolive $LEASE --keys -w json",
    "lease timetolive 77 -w json",
    "lease timetolive none",
    "put held --lease=0 2",
    "put held --ignore-value --lease=$LEASE",
    "put held 3 --ignore-lease",
    "lease keep-alive --once $LEASE",
    "lease keep-alive --once $LEASE -w json",
    "lease list",
    "lease list -w json",
    "lease revoke $LEASE",
    "lease revoke $LEASE",
    "lease timetolive $LEASE",
    "lease keep-alive --once $LEASE",
    "lease keep-alive --once 77",
    "get held",
)
ADMIN: Final[Sequence[Step]] = (
    "member list",
    "member list -w json",
    "member list -w table",
    "member list -w fields",
    "endpoint health",
    "endpoint health -w json",
    "endpoint health --cluster",
    "endpoint hashkv",
    "endpoint hashkv -w json",
    "endpoint hashkv -w fields",
    "put a 1",
    "put a 2",
    "endpoint hashkv -w json",
    "endpoint hashkv --rev=$R+1 -w json",
    "endpoint hashkv --rev=$R+99",
    "compaction $R+2 --physical",
    "endpoint hashkv",
    "defrag",
    "defrag --cluster",
    "alarm list",
    "alarm list -w json",
    "alarm disarm",
    "move-leader 1234",
    "member remove 1234",
    "put a 3",  # etcd 3.5.1 can drop a change of members that directly follows another
    "member promote 1234",
    "put a 4",
    "member update 1234 --peer-urls=http://127.0.0.1:1",
    "member add other --peer-urls=nonsense",
)
AUTH: Final[Sequence[Step]] = (
    "auth status",
    "user add root:secret",
    "user add reader:word",
    "user add reader:word",
    "user add ghost --no-password",
    "role add root",
    "role add read",
    "role add read",
    "role grant-permission read read k/ --prefix=true",
    "role grant-permission read readwrite own",
    "role grant-permission read write z --from-key=true",
    "role get read",
    "role get none",
    "role list",
    "role revoke-permission read own",
    "role revoke-permission read own",
    "user grant-role root root",
    "user grant-role reader read",
    "user grant-role nobody read",
    "user get reader",
    "user get reader --detail",
    "user get reader -w json",
    "role get read -w json",
    "role list -w json",
    "user list",
    "put k/1 visible",
    "put hidden 1",
    "auth enable",
    "get k/1",
    "get k/1 --user=reader:wrong",
    "get k/1 --user=reader:word",
    "get hidden --user=reader:word",
    "put k/1 no --user=reader:word",
    "put zz yes --user=reader:word",
    "get '' --from-key --user=root:secret",
    "user list --user=reader:word",
    "user get reader --user=reader:word",
    "auth status --user=root:secret",
    "user delete ghost --user=root:secret",
    "user delete root --user=root:secret",
    "user revoke-role reader read --user=root:secret",
    "role delete read --user=root:secret",
    ("user passwd reader --interactive=false --user=root:secret", "other"),
    "get k/1 --user=reader:word",
    "auth disable --user=root:secret",
    "auth status",
    "user list",
    "user delete reader",
    "user delete root",
    "role delete root",
    "user delete root",
    "user list -w json",
)
MEMBER: Final[Sequence[Step]] = (
    "snapshot save $DIRECTORY/saved",
    "lock",
    "lock mutex echo held",
    "elect",
    "move-leader",
    "move-leader $MEMBER",
    "version",
)
SCRIPTS: Final = {"key-value": KEY_VALUE, "txn": TXN, "leases": LEASES, "admin": ADMIN, "auth": AUTH}
_HIDDEN: Final = (
    (re.compile(r'"(cluster_id|member_id|raft_term|ID)":\d+'), r'"\1":0'),
    (re.compile(r'"(ClusterID|MemberID|RaftTerm|ID)" ?: ?\d+'), r'"\1": 0'),
    (re.compile(r"took[ :=\"]+[\d.]+[mµ]?s"), "took TIME"),
    (re.compile(r'"ts":("[^"]*"|[\d.]+)'), '"ts":"TIME"'),
    (re.compile(r'"took":("[^"]*"|[\d.e-]+)'), '"took":"TIME"'),
    (re.compile(r'"size":"[^"]*"'), '"size":"SIZE"'),
    (re.compile(r'"version":"3[.\d]*"'), '"version":"VERSION"'),
    (re.compile(r"LocalAddr: '[^']*'"), "LocalAddr: 'ADDRESS'"),
    (re.compile(r"etcd-endpoints://0x[0-9a-f]+"), "etcd-endpoints://ADDRESS"),
    (re.compile(r"endpoint://client-[-0-9a-f]+"), "endpoint://CLIENT"),
    (re.compile(r"([-─])\1{2,}"), "---"),  # columns are as wide as ids, and leading zeros are not printed
    (re.compile(r" {2,}"), "  "),
    (re.compile(r"remaining\(\d+s\)"), "remaining(SECONDS)"),
    (re.compile(r'"ttl":9\d\d'), '"ttl":SECONDS'),
    (re.compile(r"^\n.*", re.DOTALL), "PROTOBUF"),
)


class Session:
    """Runs etcdctl against one server, and remembers the lease that was granted last."""

    def __init__(self, server: Server) -> None:
        self.server = server
        self._lease = "0"
        with connect(server.endpoint) as stubs:
            member = stubs.cluster.MemberList(rpc_pb2.MemberListRequest(), timeout=CALL_TIMEOUT_S).members[0]
        self._member = f"{member.ID:x}"
        self._names = {
            self._member: "MEMBER",
            str(member.ID): "MEMBER",
            server.endpoint: "ENDPOINT",
            member.peerURLs[0]: "PEER-URL",
            str(server.directory): "DIRECTORY",
        }

    def clear(self) -> int:
        """Revoke all leases and compact the history, because their ids differ. Returns the revision."""
        with connect(self.server.endpoint) as stubs:
            for each in stubs.lease.LeaseLeases(rpc_pb2.LeaseLeasesRequest(), timeout=CALL_TIMEOUT_S).leases:
                stubs.lease.LeaseRevoke(rpc_pb2.LeaseRevokeRequest(ID=each.ID), timeout=CALL_TIMEOUT_S)
            stubs.kv.DeleteRange(rpc_pb2.DeleteRangeRequest(key=b"\0", range_end=b"\0"), timeout=CALL_TIMEOUT_S)
            put = stubs.kv.Put(rpc_pb2.PutRequest(key=b"beginning"), timeout=CALL_TIMEOUT_S)
            stubs.kv.Compact(
                rpc_pb2.CompactionRequest(revision=put.header.revision, physical=True), timeout=CALL_TIMEOUT_S
            )
        return int(put.header.revision)

    def run(self, step: Step, since: int, tool: str = "") -> tuple[int, str, str]:
        """Run one step.

        Returns its exit code, standard output and standard error, normalised; *since* is the value of $R.
        """
        line, stdin = (step, "") if isinstance(step, str) else step
        line = line.replace("$LEASE", self._lease).replace("$MEMBER", self._member)
        line = line.replace("$DIRECTORY", str(self.server.directory))
        line = re.sub(r"\$R\+(\d+)", lambda found: str(since + int(found[1])), line)
        words = ["" if word == "''" else word for word in line.split()]
        done = self.execute(words, stdin, tool)
        if granted := re.search(r'lease ([0-9a-f]{16}) granted|"ID":(\d+),"(?:TTL|ttl)":1000', done.stdout):
            self._lease = granted[1] or f"{int(granted[2]):016x}"
            self._names |= {self._lease: "LEASE", str(int(self._lease, 16)): "LEASE"}
        return done.returncode, self.normalised(done.stdout), self.normalised(done.stderr)

    def execute(self, words: Sequence[str], stdin: str, tool: str) -> subprocess.CompletedProcess[str]:
        """Run the command line *words* against the server."""
        return run_etcdctl(self.server, *words, stdin=stdin, tool=tool)

    def normalised(self, text: str) -> str:
        """Return *text* with names instead of all values that may differ."""
        for name, replacement in self._names.items():
            text = text.replace(name, replacement)
        for pattern, replacement in _HIDDEN:
            text = pattern.sub(replacement, text)
        return text

"""A use of each command on the tutorial's cluster, in an order that works. tutorial_cluster.py sets the variables."""

from typing import NamedTuple

DENIED = "etcdserver: permission denied"
NO_FILE = "(?i)permission denied"
"""The user has an account of its own, which cannot read the service's keys, data and archive."""


class Row(NamedTuple):
    line: str
    """For bash, after `actcd`."""
    result: str
    """A pattern for its output, which is the same on an open cluster."""
    refusal: str = ""
    """A pattern for the error of the user with few rights; empty if that user gets the result, too."""
    before: str = ""
    """A line that the administrator runs first. Its output is $IT."""
    fails: bool = False
    """Whether the result is an error."""
    lasts: bool = False
    """Whether it runs until it is stopped."""
    offline: bool = False
    """Whether node3 is stopped meanwhile."""
    with_tls: str = ""
    """A refusal for everybody on the secured cluster. Like etcd's, the proxy lends no user's rights to its clients."""


LEASE = "actcd lease grant 600 | cut -d' ' -f2"
FOLLOWER = "actcd endpoint status | grep -v true | head -1 | cut -d, -f2"
NODE3 = "actcd member list | grep node3 | cut -d, -f1"
ARCHIVED = "until actcd archive history backup /shop/milk | grep -q DELETE; do sleep 0.2; done"
GET_THROUGH = "& until $PLAIN actcd get /shop/tea --endpoints 127.0.0.1:$PORT; do sleep 0.2; done"

ROWS = (
    Row("version", "actcd Version"),
    Row("help put", "Usage"),
    Row("completion bash", "complete "),
    Row("check-config actcd.yaml --name node1", "is valid", NO_FILE),
    Row("cert --renew", "The machine 127.0.0.1 .* renewed", NO_FILE),
    Row("cert --config-file moved.yaml --user ann", "The machine 127.0.0.4 .* new", NO_FILE),
    Row("put /shop/milk 2", "OK"),
    Row("put /bank/balance 0", "OK", DENIED),
    Row("dev --members 1 -- actcd del --prefix /shop/", "^0$"),
    Row("get /shop/tea", "^3$"),
    Row("del /shop/milk", "^1$"),
    Row("txn <<< $'\\nget /shop/tea\\n\\n\\n'", "SUCCESS"),
    Row("watch /shop/tea --rev 1", "PUT\n/shop/tea\n3", lasts=True),
    Row("lease grant 600", "granted"),
    Row("lease timetolive $IT --keys", "remaining", before=LEASE),
    Row("lease keep-alive $IT --once", "keepalived"),
    Row("lease list", r"found \d+ leases"),
    Row("lease revoke $IT", "revoked"),
    Row("lock /shop/lock echo held", "^held$"),
    Row("elect /shop/election me", "^me$", lasts=True),
    Row(
        "make-mirror $ONE --prefix /shop/t --dest-prefix /shop/copy/t $DEST_TLS & actcd watch /shop/copy/tea --rev 1",
        "PUT\n/shop/copy/tea\n3",
        lasts=True,
    ),
    Row("export /shop/", '^/shop/tea: "3"$'),
    Row('import - --yes <<< "/shop/imported: $RANDOM$RANDOM"', "changed 1 key"),
    Row("import - --yes <<< '/bank/imported: 1'", "changed 1 key", DENIED),
    Row("ls -l /shop/", " /shop/tea$"),
    Row("du /shop/", "/shop/"),
    Row("top --cluster --interval 200ms", "(?i)requests", DENIED, lasts=True),
    Row("status --cluster", "true"),
    Row("endpoint status --cluster", "true"),
    Row("endpoint health --cluster", "(.* is healthy.*\n){3}"),
    Row("endpoint hashkv --cluster", r"(.*, \d+.*\n){3}", DENIED),
    Row("alarm list", r"\A\Z"),
    Row("alarm disarm", r"\A\Z"),
    Row("defrag --cluster", "(Finished.*\n){3}", DENIED),
    Row("user add bob:secret", "created", DENIED),
    Row("user passwd bob --interactive=false <<< other", "updated", DENIED),
    Row("role add clerk", "created", DENIED),
    Row("role grant-permission clerk read /bank/", "updated", DENIED),
    Row("user grant-role bob clerk", "granted", DENIED),
    Row("user get shop --detail", "/shop/"),
    Row("role get shop", "/shop/"),
    Row("user list", "^bob$", DENIED),
    Row("role list", "^clerk$", DENIED),
    Row("user revoke-role bob clerk", "revoked", DENIED),
    Row("role revoke-permission clerk /bank/", "revoked", DENIED),
    Row("role delete clerk", "deleted", DENIED),
    Row("user delete bob", "deleted", DENIED),
    Row("auth status", "Authentication Status"),
    Row("auth enable", "Enabled", DENIED),
    Row("auth disable $LOGIN && $SECURE_AGAIN", "Disabled", DENIED),
    Row(f"gateway start --listen-addr 127.0.0.1:$PORT --endpoints $ONE {GET_THROUGH.replace('$PLAIN ', '')}", "^3$"),
    Row(
        f"grpc-proxy start --listen-addr 127.0.0.1:$PORT --endpoints $ONE $TLS {GET_THROUGH}",
        "^3$",
        lasts=True,
        with_tls="cert has non empty Common Name",
    ),
    Row("archive list backup", "(?i)timeline", NO_FILE, before=ARCHIVED),
    Row("archive get backup /shop/tea", "^3$", NO_FILE),
    Row("archive history backup /shop/tea", "PUT version 1", NO_FILE),
    Row("archive diff backup --from 2", "/bank/balance", NO_FILE),
    Row("archive restore backup --data-dir from-archive", "(?i)restored", NO_FILE),
    Row("archive restore-keys backup --prefix /shop/milk --before-delete /shop/milk --yes", "wrote 1", NO_FILE),
    Row("archive base backup", "revision", NO_FILE),
    Row("archive verify backup --endpoints $ONE", "are equal", NO_FILE),
    Row("archive drill backup", "the drill has passed", NO_FILE),
    Row("archive prune backup --yes", "nothing to remove"),  # it needs only the names of the files
    Row("archive run second", "archived the whole state", NO_FILE, lasts=True),
    Row(
        "archive adopt foreign",
        "continues the archive with timeline 2",
        NO_FILE,
        before="actcd dev --members 1 -- timeout 100 bash -c '"
        "actcd archive run foreign & until actcd archive verify foreign; do sleep 0.2; done; kill $!; wait'",
    ),
    Row("snapshot save $OUT/saved.db --endpoints $ONE", "saved", DENIED),
    Row("snapshot status saved.db", r"^\w+, \d+, ", NO_FILE, before="actcd snapshot save saved.db --endpoints $ONE"),
    Row("snapshot restore saved.db --data-dir from-snapshot", "(?i)restored", NO_FILE),
    Row("compaction 2", "compacted revision 2", DENIED),
    Row("hashkv node3.etcd", r"^\d+, \d+", NO_FILE, offline=True),
    Row("dump-log node3.etcd", "/shop/tea", NO_FILE, offline=True),
    Row("dump-db list-bucket node3.etcd", "authUsers", NO_FILE, offline=True),
    Row("dump-db iterate-bucket node3.etcd key", "/shop/tea", NO_FILE, offline=True),
    Row("dump-db hash node3.etcd", "(?i)hash", NO_FILE, offline=True),
    Row("defrag --data-dir node3.etcd", "(?i)defragment", NO_FILE, offline=True),
    Row("snapshot save $OUT/stopped.db --data-dir node3.etcd", "saved", NO_FILE, offline=True),
    Row("migrate --data-dir node3.etcd --to etcd --output-dir for-etcd", "for-etcd", NO_FILE, offline=True),
    Row("cluster wait", "complete", NO_FILE),
    Row("cluster status", "1 of 3 voters may fail", NO_FILE),
    Row("move-leader $IT", "transferred", DENIED, before=FOLLOWER),
    Row("downgrade validate 3.6", "success", DENIED),
    Row("downgrade enable 3.6", "success", DENIED),
    Row("downgrade cancel", "success", DENIED),
    Row("member list", "node3"),
    Row("member update $IT --peer-urls $PEER3", "updated", DENIED, before=NODE3),
    Row("member promote $IT", "can only promote a learner", DENIED, fails=True),
    Row("member add again --learner --peer-urls $PEER3", "add the member there", DENIED, fails=True),
    Row("member remove 1234", "member not found", DENIED, fails=True),
    Row("cluster recover --name node1 --yes", "nothing to recover", NO_FILE, fails=True),
    Row("cluster rejoin --name node1 --yes", "The data is in", NO_FILE, before="actcd cluster wait"),
    Row(
        "cluster restore backup --name node1 --yes",
        "(?s)Waiting for .*served by node1, node2, node3",
        NO_FILE,
        "actcd cluster wait",
    ),
)

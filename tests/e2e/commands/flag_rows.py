"""Command lines, each with a pattern that its output matches only if every flag in brackets has its effect.

A line also runs without each `[--flag]`, or with `y` in place of `[x|y]`, and must then not match. The output is that
of all commands between `;`, with their errors, and with one space for any white space. Each run has an empty working
directory, a new name in {new}, and the input `piped`. test_flag_effects.py fills in the other braces.

A flag stays outside brackets if the command would not end without it, or could not be repeated. Its effect is then
in the pattern.
"""

# The member's revisions 2 to 7: k/a=old, k/b=3, k/c=1, k/a=2, m-1=x with the lease 7b, and t/1 with t/2.
REQUESTS = {
    "put {new} v [--lease=7b]; get {new} -w json": '"lease":123',
    "put {new} 1; put {new} 2 [--prev-kv]": "^OK OK {new} 1$",
    "put {new} 1; put {new} [--ignore-value]; get {new}": "^OK OK {new} 1$",
    "put {new} 1 --lease=7b; put {new} 2 [--ignore-lease]; get {new} -w json": '"version":2.*"lease":123',
    "get k/ [--prefix] [--keys-only]": "^k/a k/b k/c$",
    "get k/c [--from-key] [--limit=2]": "^k/c 1 m-1 x$",
    "get k/a [--rev=2] [--print-value-only]": "^old$",
    "get k/ --prefix [--count-only] [--write-out=fields]": r'"RaftTerm" : \d+ "More" : false "Count" : 3$',
    "get k/ --prefix [--order=DESCEND] [--sort-by=VALUE]": "^k/b 3 k/a 2 k/c 1$",
    "get k/ --prefix [--sort-by=MODIFY]": "^k/b 3 k/c 1 k/a 2$",
    "get k/ --prefix [--min-create-rev=3] [--max-create-rev=3]": "^k/b 3$",
    "get k/ --prefix [--min-mod-rev=4] [--max-mod-rev=4]": "^k/c 1$",
    "get k [--endpoints={echo}] [--consistency=s] [--stream]": r'RangeStream\(key: "k" serializable: true\)',
    "get k/ [--prefix] --stream": "^k/a 2 k/b 3 k/c 1$",
    "put {new}/a 1; del {new}/ [--prefix] [--prev-kv]": "^OK 1 {new}/a 1$",
    "put z 1; del y [--from-key]": "^OK 1$",
    "put x1 1; del x x2 [--range]": "^OK 1$",
    "compaction 2 --endpoints={echo} [--physical]": "revision: 2 physical: true",
    "watch k/a [--rev=5|--rev=2] [--prev-kv] -- false": "^PUT k/a old k/a 2 ",
    "watch k --endpoints={echo} [--prefix]": 'range_end: "l"',
    "watch idle --endpoints={echo} [--progress-notify]": "^progress notify: 9 ",
    "watch k --endpoints={echo} [--from-key]": r'range_end: "\\000"',
    "watch [--interactive]": "Invalid command piped",
    "txn [--interactive]": "^compares:",
    "lease timetolive 7b [--keys]": "attached keys.*m-1",
    "lease keep-alive 7c [--once]": "requested lease not found",
    "lease keep-alive 7b --once": r"^lease 0+7b keepalived with TTL\(3600\)$",
    "lock k --endpoints={echo} [--ttl=77]": r"LeaseGrant\(TTL: 77\b",
    "elect k --endpoints={echo} [--listen]": r'Range\(key: "k/"',
    # The member advertises its address with a scheme.
    "status [--cluster]": "http://{member}",
    "endpoint status [--cluster]": "^http://{member}, ",
    "endpoint health [--cluster]": "^http://{member} is healthy",
    "endpoint hashkv [--cluster] [--rev=3]": r"^http://{member}, \d+, 3$",
    "defrag [--cluster]": "^Finished defragmenting etcd member.http://{member}",
    "member list --endpoints={echo} [--consistency=s]": r"MemberList\(\)",
    "member add b --endpoints={echo} [--peer-urls=http://b:1] [--learner]": '"http://b:1" isLearner: true',
    "member update 1 --endpoints={echo} [--peer-urls=http://b:1]": 'ID: 1 peerURLs: "http://b:1"',
    "user add u --endpoints={echo} [--interactive=false]": 'password: "piped"',
    "user add u --endpoints={echo} [--new-user-password=given]": 'password: "given"',
    "user add u --endpoints={echo} [--no-password]": "no_password: true",
    "user passwd u --endpoints={echo} [--interactive=false]": 'password: "piped"',
    "user add {new} --no-password; role add {new}; user grant-role {new} {new}; user get {new} [--detail]": "KV Read:",
    "role add {new}; role grant-permission {new} read k [--prefix]; role get {new}": r"Read: \[k, l\)",
    "role add {new}; role grant-permission {new} read k [--from-key]; role get {new}": r"Read: \[k, <open ended>",
    "role revoke-permission r k --endpoints={echo} [--prefix]": 'range_end: "l"',
    "role revoke-permission r k --endpoints={echo} [--from-key]": r'range_end: "\\000"',
    "du k [--keys=1]": r"LARGEST KEYS [^/]* k/a$",
    "put d-a-1 x; put d-a-2 x; put d-b x; du [--separator=-] [--depth=1]": " d- (?!.* d-a- )",
    "put e/a/1 x; put e/a/2 x; put e/b/1 x; du e/ [--prefixes=1]": " e/a/ (?!.* e/b/ )",
    "top --endpoints={echo} [--sort=requests] [--rows=1] [--interval=2s]": "^50 requests/s(?!.*Slow).*Frequent",
    "top --endpoints={echo} [--sort=requests] [--rows=1] -w json": "^(?!.*Slow).*Frequent",
    "top --endpoints={echo} [--cluster]": "MemberList",
    "snapshot save s --endpoints={echo} --command-timeout=50ms": "context deadline exceeded",
    # The common flags.
    "get k/a [--hex]": r"^\\x6b\\x2f\\x61 \\x32$",
    "get k/a [--max-request-bytes=4]": r"send message larger than max \(5 vs. 4\)",
    "get k/a [--max-recv-bytes=4]": r"received message larger than max \(\d+ vs. 4\)",
    "get k --endpoints={echo} [--user=u] [--password=p]": r'Authenticate\(name: "u" password: "p"\)',
    "get k --endpoints={echo} [--auth-jwt-token=t]": "with token t",
    "get k --endpoints={tls} [--cacert={ca}] [--cert={cert}|--cert={ca}] [--key={key}]": r"Range\(",
    "get k --endpoints={tls} [--insecure-skip-tls-verify] --cert={cert} --key={key}": r"Range\(",
    "get k --endpoints={echo} [--insecure-transport=false]": "no endpoint can be reached",
    # A mirror ends when its first write is rejected.
    "make-mirror {echo} [--prefix=m] [--dest-prefix=copy]": 'key: "copy-1"',
    "make-mirror {echo} --prefix=k/ [--no-dest-prefix] [--rev=3]": 'key: "b" value: "3"',
    "make-mirror {echo} --rev=7 [--max-txn-ops=1]": '"t/1"(?!.*"t/2")',
    "make-mirror {echo} [--dest-user=u] [--dest-password=p|--dest-password=q]": 'name: "u" password: "p"',
    "make-mirror {tls} [--dest-cacert={ca}] [--dest-cert={cert}|--dest-cert={ca}] [--dest-key={key}]": r"Txn\(",
    "make-mirror {echo} [--dest-insecure-transport=false]": "no endpoint can be reached",
    "user add root:p; user grant-role root root; auth enable; endpoint health [--login-optional]; "
    "auth disable --user=root:p": "Enabled {member} is healthy",
}


def _new_member(restore):
    """Return the rows for the flags that both restores have. The ids are those of etcdutl."""
    return {
        f"{restore} [--data-dir=d] [--wal-dir=w]; dump-log d [--wal-dir=w]": " to d: .* conf_change",
        f"{restore} [--name=b] [--initial-cluster=b=http://b:1] [--initial-advertise-peer-urls=http://b:1] "
        "[--initial-cluster-token=t]": "to b.etcd: member 8c08060c16fb821 ",
        f"{restore} [--bump-revision=100] [--mark-compacted]": r"revision 10\d\b",
    }


# {data}, {wal}, {snapshot} and {no_hash} are from that member. Only the log has the entry {index}: late=x.
# Each look at the clock takes a second while a command waits for {locked}.
FILES = {
    "snapshot save s [--data-dir={data}|--data-dir=.] [--wal-dir={wal}] [--end-index={index}]": "has revision 7,",
    "snapshot save s --data-dir={data} [--without-log]": "Later writes may be lost",
    "snapshot status {snapshot} [--write-out=json]": '"revision":7',
    "snapshot restore {no_hash} [--skip-hash-check]": "^restored",
    **_new_member("snapshot restore {snapshot}"),
    "du [--from={snapshot}|--from=.]": " k/a ",
    "hashkv {data} [--rev=3] [--write-out=json]": '"hashRevision":3',
    "dump-log {data} --wal-dir={wal} [--start-index={index}]": "^(?!.*t/1).*late",
    "dump-log {data} --wal-dir={wal} [--end-index={index}] [--values]": r"\bold\b.*t/1(?!.*late)",
    "dump-log {data} --wal-dir={wal} [--entry-type=txn] [--write-out=json]": '^(?!.*noop).*"request": "txn"',
    "dump-log {data} --wal-dir={wal} [--raw]": "crc",
    "dump-db list-bucket {data} [--write-out=json]": '"key"',
    "dump-db hash {data} [--write-out=json]": '"hash"',
    "dump-db iterate-bucket {data} key [--limit=1] [--reverse]": "^(?!.*t/1).*t/2",
    "dump-db iterate-bucket {data} key [--values] [--write-out=json]": '"told": .*value=..old',
    "dump-db iterate-bucket {data} key [--raw]": r"\\x02_\\x00",
    "snapshot restore {snapshot} --wal-dir=w; migrate --data-dir=default.etcd [--wal-dir=w] --to=etcd "
    "[--output-dir=out]": "made out for etcd",
    "defrag --data-dir={data} [--write-out=json]": '"sizeAfter"',
    "defrag --data-dir={data} [--wal-dir=w]": "w contains no log",
    "snapshot restore {snapshot}; migrate --data-dir=default.etcd [--target-version=3.9] [--force]": "to 3.9 by force",
    **{
        f"{command} [--timeout=4s]": "^waits waits waits Error: .* is in use"
        for command in (
            *("hashkv {locked}", "defrag --data-dir={locked}"),
            *("dump-db list-bucket {locked}", "dump-db iterate-bucket {locked} key", "dump-db hash {locked}"),
            *("migrate --data-dir={locked} --to=etcd", "migrate --data-dir={locked} --target-version=3.6"),
        )
    },
}


def _chosen_state(command):
    """Return the rows for the flags with which *command* selects a state."""
    return {
        f"{command} {{archive}} [--revision=2] [--timeline=1]": "revision 2 of [^,]* in timeline 1",
        f"{command} {{archive}} [--at={{time_of_3}}] --timeline=1": "revision 3 of [^,]* in timeline 1",
        f"{command} {{archive}} [--before-delete=k/b] --timeline=1": "revision 4 of [^,]* in timeline 1",
        f"{command} {{encrypted}} --revision=7 [--identity={{identity}}]": "revision 7 of [^,]* in timeline 1",
    }


# Timeline 1 of {archive} has the revisions 2 to 5: k/a=first, k/b=b, l=leased, and the deletion of k/b. Timeline 2 has
# k/a=second, and damaged users at revision 3. {encrypted} is the member's own archive.
# {aged} has the bases of AGES_DAYS, from revision 2 on.
AGES_DAYS = (400, 100, 20, 10, 3, 0)
ARCHIVES = {
    "archive base [--to={encrypted}] [--encrypt-to={recipient}]": "^archived revision",
    "archive base {encrypted} --encrypt-to={recipient} [--work-dir=missing]": "missing is not a folder",
    "archive list {archive} [--timeline=1] [--write-out=json]": '"timeline": ?1(?!.*timeline)',
    "archive get {archive} k/ [--prefix] [--timeline=1] [--revision=3] [--print-value-only]": "^first b$",
    "archive get {archive} k/b --timeline=1 [--at={time_of_3}] [--hex]": r" \\x62 ",
    "archive get {encrypted} k/a [--identity={identity}] [--write-out=json]": '"mod_revision":5',
    "archive history {archive} k/a [--timeline=1]": "first",
    "archive history {encrypted} k/a [--identity={identity}] [--write-out=json]": '"revision": ?5',
    "archive diff {archive} [--timeline=1] [--from=2|--from=3] [--to=4] [--prefix=k]": r"1 keys differ \+ k/b",
    "archive diff {encrypted} --from=6 [--identity={identity}] [--write-out=json]": '"after"',
    "archive verify {encrypted} [--identity={identity}] [--endpoints={member}|--endpoints=]": "are equal",
    "archive verify {archive} --endpoints= [--timeline=1]": "all segments are complete",
    **_chosen_state("archive restore"),
    **_new_member("archive restore {archive} --timeline=1"),
    "archive restore {archive} [--accept-old-users] [--snapshot-file=s]": "saved revision 3 .* as s:",
    **_chosen_state("archive restore-keys --prefix=k --other-cluster"),
    "archive restore-keys {archive} --revision=3 [--prefix=k|--prefix=l] [--other-cluster] [--overwrite]": "~ k/a",
    "archive restore-keys {archive} --timeline=1 --revision=4 --prefix=l --other-cluster [--without-lease] [--yes]; "
    "del l --prev-kv": " 1 l leased$",
    "archive prune {aged} [--keep-days=2] [--keep-hourly-days=4] [--keep-daily-days=5] "
    "[--keep-weekly-days=6]": "to remove 4 segments",
    "archive prune {aged} [--timeline=2]": "contains no timeline 2",
    "archive prune {aged} --keep-weekly-days=399 [--yes]; archive list {aged}": " removed 1 segments",
    # {file} lists the seat a, which is stopped. {members} is its list.
    "cluster status [--config-file={file}] [--write-out=json]": '"name": ?"a"',
    "cluster status [--members={members}]": r"\| a \|",
    "cluster wait [--members={members}] [--safe-to-stop=b] --timeout=1ns": "b is not one of a",
    "cluster wait --members={members} --timeout=1ns": "timed out",
    "cluster rejoin [--members={members}] [--name=b]": "Error: b is not one of a",
    **_chosen_state("cluster restore --config-file={file}"),
    "cluster restore --config-file={file} {archive} [--accept-old-users]": "This replaces",
    "cluster restore --config-file={file} {no_hash} [--skip-hash-check] [--yes] --bump-revision=500": "at revision 507",
}

"""Commands, each with a pattern that its output matches only if its flags have their effects.

The output is that of all commands of a row, with their errors, and with one space for any white space. Each run has an
empty working directory, a new name in {new}, and the input `piped`. test_flag_effects.py fills in the other braces.
"""


class Row:
    """The output of *commands* must match *pattern*.

    It must no longer match if one of the flags in *needs* is left out, or if a flag gets its value in *wrong_values*.
    A flag is in neither if the command would not end without it, or could not be repeated. Its effect is then in the
    pattern.
    """

    def __init__(self, *commands, pattern, needs=(), wrong_values=None):
        self.commands = list(commands)
        self.pattern = pattern
        self.needs = needs
        self.wrong_values = wrong_values or {}
        for flag in [*self.needs, *self.wrong_values]:
            assert any(flag in flags_in(command) for command in commands), f"{flag} is not in {commands}"

    def controls(self):
        """Yield the commands with one flag left out or wrong, once for each place of such a flag."""
        for index, command in enumerate(self.commands):
            for changed in self._controls_of(command):
                commands = self.commands.copy()
                commands[index] = changed
                yield commands

    def _controls_of(self, command):
        words = command.split()
        for index, word in enumerate(words):
            flag = _without_value(word)
            before = words[:index]
            after = words[index + 1 :]
            if flag in self.needs:
                yield " ".join([*before, *after])
            if flag in self.wrong_values:
                yield " ".join([*before, f"{flag}={self.wrong_values[flag]}", *after])


def flags_in(command):
    return [_without_value(word) for word in command.split() if word.startswith("--")]


def _without_value(word):
    return word.partition("=")[0]


# The member's revisions 2 to 7: k/a=old, k/b=3, k/c=1, k/a=2, m-1=x with the lease 7b, and t/1 with t/2.
REQUESTS = [
    Row(
        "put {new} v --lease=7b",
        "get {new} -w json",
        pattern='"lease":123',
        needs=["--lease"],
    ),
    Row(
        "put {new} 1",
        "put {new} 2 --prev-kv",
        pattern="^OK OK {new} 1$",
        needs=["--prev-kv"],
    ),
    Row(
        "put {new} 1",
        "put {new} --ignore-value",
        "get {new}",
        pattern="^OK OK {new} 1$",
        needs=["--ignore-value"],
    ),
    Row(
        "put {new} 1 --lease=7b",
        "put {new} 2 --ignore-lease",
        "get {new} -w json",
        pattern='"version":2.*"lease":123',
        needs=["--ignore-lease"],
    ),
    Row("get k/ --prefix --keys-only", pattern="^k/a k/b k/c$", needs=["--prefix", "--keys-only"]),
    Row("get k/c --from-key --limit=2", pattern="^k/c 1 m-1 x$", needs=["--from-key", "--limit"]),
    Row("get k/a --rev=2 --print-value-only", pattern="^old$", needs=["--rev", "--print-value-only"]),
    Row(
        "get k/ --prefix --count-only --write-out=fields",
        pattern=r'"RaftTerm" : \d+ "More" : false "Count" : 3$',
        needs=["--count-only", "--write-out"],
    ),
    Row(
        "get k/ --prefix --order=DESCEND --sort-by=VALUE",
        pattern="^k/b 3 k/a 2 k/c 1$",
        needs=["--order", "--sort-by"],
    ),
    Row("get k/ --prefix --sort-by=MODIFY", pattern="^k/b 3 k/c 1 k/a 2$", needs=["--sort-by"]),
    Row(
        "get k/ --prefix --min-create-rev=3 --max-create-rev=3",
        pattern="^k/b 3$",
        needs=["--min-create-rev", "--max-create-rev"],
    ),
    Row("get k/ --prefix --min-mod-rev=4 --max-mod-rev=4", pattern="^k/c 1$", needs=["--min-mod-rev", "--max-mod-rev"]),
    Row(
        "get k --endpoints={echo} --consistency=s --stream",
        pattern=r'RangeStream\(key: "k" serializable: true\)',
        needs=["--endpoints", "--consistency", "--stream"],
    ),
    Row("ls k --endpoints={echo} --consistency=s", pattern="serializable: true", needs=["--consistency"]),
    Row("get k/ --prefix --stream", pattern="^k/a 2 k/b 3 k/c 1$", needs=["--prefix"]),
    Row(
        "put {new}/a 1",
        "del {new}/ --prefix --prev-kv",
        pattern="^OK 1 {new}/a 1$",
        needs=["--prefix", "--prev-kv"],
    ),
    Row(
        "put z 1",
        "del y --from-key",
        pattern="^OK 1$",
        needs=["--from-key"],
    ),
    Row(
        "put x1 1",
        "del x x2 --range",
        pattern="^OK 1$",
        needs=["--range"],
    ),
    Row("compaction 2 --endpoints={echo} --physical", pattern="revision: 2 physical: true", needs=["--physical"]),
    Row(
        "watch k/a --rev=5 --prev-kv -- false",
        pattern="^PUT k/a old k/a 2 ",
        needs=["--prev-kv"],
        wrong_values={"--rev": "2"},
    ),
    Row("watch k --endpoints={echo} --prefix", pattern='range_end: "l"', needs=["--prefix"]),
    Row("watch idle --endpoints={echo} --progress-notify", pattern="^progress notify: 9 ", needs=["--progress-notify"]),
    Row("watch k --endpoints={echo} --from-key", pattern=r'range_end: "\\000"', needs=["--from-key"]),
    Row("watch --interactive", pattern="Invalid command piped", needs=["--interactive"]),
    Row("txn --interactive", pattern="^compares:", needs=["--interactive"]),
    Row("lease timetolive 7b --keys", pattern="attached keys.*m-1", needs=["--keys"]),
    Row("lease keep-alive 7c --once", pattern="requested lease not found", needs=["--once"]),
    Row("lease keep-alive 7b --once", pattern=r"^lease 0+7b keepalived with TTL\(3600\)$"),
    Row("lock k --endpoints={echo} --ttl=77", pattern=r"LeaseGrant\(TTL: 77\b", needs=["--ttl"]),
    Row("elect k --endpoints={echo} --listen", pattern=r'Range\(key: "k/"', needs=["--listen"]),
    # The member advertises its address with a scheme.
    Row("status --cluster", pattern="http://{member}", needs=["--cluster"]),
    Row("endpoint status --cluster", pattern="^http://{member}, ", needs=["--cluster"]),
    Row("endpoint health --cluster", pattern="^http://{member} is healthy", needs=["--cluster"]),
    Row("endpoint hashkv --cluster --rev=3", pattern=r"^http://{member}, \d+, 3$", needs=["--cluster", "--rev"]),
    Row("defrag --cluster", pattern="^Finished defragmenting etcd member.http://{member}", needs=["--cluster"]),
    Row("member list --endpoints={echo} --consistency=s", pattern=r"MemberList\(\)", needs=["--consistency"]),
    Row(
        "member add b --endpoints={echo} --peer-urls=http://b:1 --learner",
        pattern='"http://b:1" isLearner: true',
        needs=["--peer-urls", "--learner"],
    ),
    Row(
        "member update 1 --endpoints={echo} --peer-urls=http://b:1",
        pattern='ID: 1 peerURLs: "http://b:1"',
        needs=["--peer-urls"],
    ),
    Row("user add u --endpoints={echo} --interactive=false", pattern='password: "piped"', needs=["--interactive"]),
    Row(
        "user add u --endpoints={echo} --new-user-password=given",
        pattern='password: "given"',
        needs=["--new-user-password"],
    ),
    Row("user add u --endpoints={echo} --no-password", pattern="no_password: true", needs=["--no-password"]),
    Row("user passwd u --endpoints={echo} --interactive=false", pattern='password: "piped"', needs=["--interactive"]),
    Row(
        "user add {new} --no-password",
        "role add {new}",
        "user grant-role {new} {new}",
        "user get {new} --detail",
        pattern="KV Read:",
        needs=["--detail"],
    ),
    Row(
        "role add {new}",
        "role grant-permission {new} read k --prefix",
        "role get {new}",
        pattern=r"Read: \[k, l\)",
        needs=["--prefix"],
    ),
    Row(
        "role add {new}",
        "role grant-permission {new} read k --from-key",
        "role get {new}",
        pattern=r"Read: \[k, <open ended>",
        needs=["--from-key"],
    ),
    Row("role revoke-permission r k --endpoints={echo} --prefix", pattern='range_end: "l"', needs=["--prefix"]),
    Row(
        "role revoke-permission r k --endpoints={echo} --from-key",
        pattern=r'range_end: "\\000"',
        needs=["--from-key"],
    ),
    Row("du k --keys=1", pattern=r"LARGEST KEYS [^/]* k/a$", needs=["--keys"]),
    Row(
        "put d-a-1 x",
        "put d-a-2 x",
        "put d-b x",
        "du --separator=- --depth=1",
        pattern=" d- (?!.* d-a- )",
        needs=["--separator", "--depth"],
    ),
    Row(
        "put e/a/1 x",
        "put e/a/2 x",
        "put e/b/1 x",
        "du e/ --prefixes=1",
        pattern=" e/a/ (?!.* e/b/ )",
        needs=["--prefixes"],
    ),
    Row(
        "top --endpoints={echo} --sort=requests --rows=1 --interval=2s",
        pattern="^50 requests/s(?!.*Slow).*Frequent",
        needs=["--sort", "--rows", "--interval"],
    ),
    Row(
        "top --endpoints={echo} --sort=requests --rows=1 -w json",
        pattern="^(?!.*Slow).*Frequent",
        needs=["--sort", "--rows"],
    ),
    Row("top --endpoints={echo} --cluster", pattern="MemberList", needs=["--cluster"]),
    Row("snapshot save s --endpoints={echo} --command-timeout=50ms", pattern="context deadline exceeded"),
    # The common flags.
    Row("get k/a --hex", pattern=r"^\\x6b\\x2f\\x61 \\x32$", needs=["--hex"]),
    Row(
        "get k/a --max-request-bytes=4",
        pattern=r"send message larger than max \(5 vs. 4\)",
        needs=["--max-request-bytes"],
    ),
    Row(
        "get k/a --max-recv-bytes=4",
        pattern=r"received message larger than max \(\d+ vs. 4\)",
        needs=["--max-recv-bytes"],
    ),
    Row(
        "get k --endpoints={echo} --user=u --password=p",
        pattern=r'Authenticate\(name: "u" password: "p"\)',
        needs=["--user", "--password"],
    ),
    Row("get k --endpoints={echo} --auth-jwt-token=t", pattern="with token t", needs=["--auth-jwt-token"]),
    Row(
        "get k --endpoints={tls} --cacert={ca} --cert={cert} --key={key}",
        pattern=r"Range\(",
        needs=["--cacert", "--key"],
        wrong_values={"--cert": "{ca}"},
    ),
    Row(
        "get k --endpoints={tls} --insecure-skip-tls-verify --cert={cert} --key={key}",
        pattern=r"Range\(",
        needs=["--insecure-skip-tls-verify"],
    ),
    Row(
        "get k --endpoints={echo} --insecure-transport=false",
        pattern="no endpoint can be reached",
        needs=["--insecure-transport"],
    ),
    # A mirror ends when its first request is rejected.
    Row(
        "make-mirror {echo} --prefix=m --dest-prefix=copy --surplus-keys=keep",
        pattern='key: "copy-1"',
        needs=["--prefix", "--dest-prefix"],
    ),
    Row("make-mirror {echo} --prefix=k/ --dest-prefix=c/ --rev=3", pattern='key: "c/b" value: "3"', needs=["--rev"]),
    Row(
        "make-mirror {echo} --prefix=k/ --no-dest-prefix --dest-prefix=c/",
        pattern="choose one",
        needs=["--no-dest-prefix"],
    ),
    Row(
        "make-mirror {echo} --prefix=t/ --dest-prefix=c/ --rev=7 --max-txn-ops=1",
        pattern='"c/1"(?!.*"c/2")',
        needs=["--max-txn-ops"],
    ),
    Row(
        "make-mirror {echo} --dest-user=u --dest-password=p",
        pattern='name: "u" password: "p"',
        needs=["--dest-user"],
        wrong_values={"--dest-password": "q"},
    ),
    Row(
        "make-mirror {tls} --dest-cacert={ca} --dest-cert={cert} --dest-key={key}",
        pattern=r"LeaseGrant\(",
        needs=["--dest-cacert", "--dest-key"],
        wrong_values={"--dest-cert": "{ca}"},
    ),
    Row(
        "make-mirror {echo} --dest-insecure-transport=false",
        pattern="no endpoint can be reached",
        needs=["--dest-insecure-transport"],
    ),
    Row(
        "user add root:p",
        "user grant-role root root",
        "auth enable",
        "endpoint health --login-optional",
        "auth disable --user=root:p",
        pattern="Enabled {member} is healthy",
        needs=["--login-optional"],
    ),
]


def _new_member(restore):
    """Return the rows for the flags that both restores have. The ids are those of etcdutl."""
    return [
        Row(
            f"{restore} --data-dir=d --wal-dir=w",
            "dump-log d --wal-dir=w",
            pattern=" to d: .* conf_change",
            needs=["--data-dir", "--wal-dir"],
        ),
        Row(
            f"{restore} --name=b --initial-cluster=b=http://b:1 --initial-advertise-peer-urls=http://b:1 "
            "--initial-cluster-token=t",
            pattern="to b.etcd: member 8c08060c16fb821 ",
            needs=["--name", "--initial-cluster", "--initial-advertise-peer-urls", "--initial-cluster-token"],
        ),
        Row(
            f"{restore} --bump-revision=100",
            pattern=r"revision 10\d\b",
            needs=["--bump-revision"],
        ),
        Row(
            f"{restore} --bump-revision=0 --mark-compacted",
            pattern="leave out --mark-compacted",
            needs=["--mark-compacted"],
        ),
    ]


def _waits_for_lock(command):
    """Each look at the clock takes a second while *command* waits for {locked}."""
    return Row(f"{command} --timeout=4s", pattern="^waits waits waits Error: .* is in use", needs=["--timeout"])


# {data}, {wal}, {snapshot} and {no_hash} are from that member. Only the log has the entry {index}: late=x.
FILES = [
    Row(
        "snapshot save s --data-dir={data} --wal-dir={wal} --end-index={index}",
        pattern="has revision 7,",
        needs=["--wal-dir", "--end-index"],
        wrong_values={"--data-dir": "."},
    ),
    Row("snapshot save s --data-dir={data} --without-log", pattern="Later writes may be lost", needs=["--without-log"]),
    Row("snapshot status {snapshot} --write-out=json", pattern='"revision":7', needs=["--write-out"]),
    Row("snapshot restore {no_hash} --skip-hash-check", pattern="^restored", needs=["--skip-hash-check"]),
    *_new_member("snapshot restore {snapshot}"),
    Row("du --from={snapshot}", pattern=" k/a ", wrong_values={"--from": "."}),
    Row("hashkv {data} --rev=3 --write-out=json", pattern='"hashRevision":3', needs=["--rev", "--write-out"]),
    Row("dump-log {data} --wal-dir={wal} --start-index={index}", pattern="^(?!.*t/1).*late", needs=["--start-index"]),
    Row(
        "dump-log {data} --wal-dir={wal} --end-index={index} --values",
        pattern=r"\bold\b.*t/1(?!.*late)",
        needs=["--end-index", "--values"],
    ),
    Row(
        "dump-log {data} --wal-dir={wal} --entry-type=txn --write-out=json",
        pattern='^(?!.*noop).*"request": "txn"',
        needs=["--entry-type", "--write-out"],
    ),
    Row("dump-log {data} --wal-dir={wal} --raw", pattern="crc", needs=["--raw"]),
    Row("dump-db list-bucket {data} --write-out=json", pattern='"key"', needs=["--write-out"]),
    Row("dump-db hash {data} --write-out=json", pattern='"hash"', needs=["--write-out"]),
    Row(
        "dump-db iterate-bucket {data} key --limit=1 --reverse",
        pattern="^(?!.*t/1).*t/2",
        needs=["--limit", "--reverse"],
    ),
    Row(
        "dump-db iterate-bucket {data} key --values --write-out=json",
        pattern='"told": .*value=..old',
        needs=["--values", "--write-out"],
    ),
    Row("dump-db iterate-bucket {data} key --raw", pattern=r"\\x02_\\x00", needs=["--raw"]),
    Row(
        "snapshot restore {snapshot} --wal-dir=w",
        "migrate --data-dir=default.etcd --wal-dir=w --to=etcd --output-dir=out",
        pattern="made out for etcd",
        needs=["--wal-dir", "--output-dir"],
    ),
    Row(
        "defrag --data-dir={data} --wal-dir={wal} --write-out=json",
        pattern='"sizeAfter"',
        needs=["--wal-dir", "--write-out"],
    ),
    Row(
        "snapshot restore {snapshot}",
        "migrate --data-dir=default.etcd --target-version=3.9 --force",
        pattern="to 3.9 by force",
        needs=["--target-version", "--force"],
    ),
    _waits_for_lock("hashkv {locked}"),
    _waits_for_lock("defrag --data-dir={locked}"),
    _waits_for_lock("dump-db list-bucket {locked}"),
    _waits_for_lock("dump-db iterate-bucket {locked} key"),
    _waits_for_lock("dump-db hash {locked}"),
    _waits_for_lock("migrate --data-dir={locked} --to=etcd"),
    _waits_for_lock("migrate --data-dir={locked} --target-version=3.6"),
]


def _chosen_state(command):
    """Return the rows for the flags with which *command* selects a state."""
    return [
        Row(
            f"{command} {{archive}} --revision=2 --timeline=1",
            pattern="revision 2 of [^,]* in timeline 1",
            needs=["--revision", "--timeline"],
        ),
        Row(
            f"{command} {{archive}} --at={{time_of_3}} --timeline=1",
            pattern="revision 3 of [^,]* in timeline 1",
            needs=["--at"],
        ),
        Row(
            f"{command} {{archive}} --before-delete=k/b --timeline=1",
            pattern="revision 4 of [^,]* in timeline 1",
            needs=["--before-delete"],
        ),
        Row(
            f"{command} {{encrypted}} --revision=7 --identity={{identity}}",
            pattern="revision 7 of [^,]* in timeline 1",
            needs=["--identity"],
        ),
    ]


# Timeline 1 of {archive} has the revisions 2 to 5: k/a=first, k/b=b, l=leased, and the deletion of k/b. Timeline 2 has
# k/a=second, and damaged users at revision 3. {encrypted} is the member's own archive.
# {aged} has the bases of AGES_DAYS, from revision 2 on.
AGES_DAYS = (400, 100, 20, 10, 3, 0)
ARCHIVES = [
    Row(
        "archive base --to={encrypted} --encrypt-to={recipient}",
        pattern="^archived revision",
        needs=["--to", "--encrypt-to"],
    ),
    Row(
        "archive base {encrypted} --encrypt-to={recipient} --work-dir=missing",
        pattern="missing is not a folder",
        needs=["--work-dir"],
    ),
    Row(
        "archive list {archive} --timeline=1 --write-out=json",
        pattern='"timeline": ?1(?!.*timeline)',
        needs=["--timeline", "--write-out"],
    ),
    Row(
        "archive get {archive} k/ --prefix --timeline=1 --revision=3 --print-value-only",
        pattern="^first b$",
        needs=["--prefix", "--timeline", "--revision", "--print-value-only"],
    ),
    Row("archive get {archive} k/b --timeline=1 --at={time_of_3} --hex", pattern=r" \\x62 ", needs=["--at", "--hex"]),
    Row(
        "archive get {encrypted} k/a --identity={identity} --write-out=json",
        pattern='"mod_revision":5',
        needs=["--identity", "--write-out"],
    ),
    Row("archive history {archive} k/a --timeline=1", pattern="first", needs=["--timeline"]),
    Row(
        "archive history {encrypted} k/a --identity={identity} --write-out=json",
        pattern='"revision": ?5',
        needs=["--identity", "--write-out"],
    ),
    Row(
        "archive diff {archive} --timeline=1 --from=2 --to=4 --prefix=k",
        pattern=r"1 keys differ \+ k/b",
        needs=["--timeline", "--to", "--prefix"],
        wrong_values={"--from": "3"},
    ),
    Row(
        "archive diff {encrypted} --from=6 --identity={identity} --write-out=json",
        pattern='"after"',
        needs=["--identity", "--write-out"],
    ),
    Row(
        "archive verify {encrypted} --identity={identity} --endpoints={member}",
        pattern="are equal",
        needs=["--identity"],
        wrong_values={"--endpoints": ""},
    ),
    Row(
        "archive verify {archive} --endpoints= --timeline=1",
        pattern="all segments are complete",
        needs=["--timeline"],
    ),
    Row("archive drill {encrypted} --identity={identity}", pattern="the drill has passed", needs=["--identity"]),
    Row("archive drill {archive} --timeline=1", pattern="the drill has passed", needs=["--timeline"]),
    Row("archive drill {archive} --timeline=1 --work-dir=missing", pattern="missing needs room", needs=["--work-dir"]),
    *_chosen_state("archive restore"),
    *_new_member("archive restore {archive} --timeline=1"),
    Row(
        "archive restore {archive} --accept-old-users --snapshot-file=s",
        pattern="saved revision 3 .* as s:",
        needs=["--accept-old-users", "--snapshot-file"],
    ),
    *_chosen_state("archive restore-keys --prefix=k --other-cluster"),
    Row(
        "archive restore-keys {archive} --revision=3 --prefix=k --other-cluster --overwrite --show-values",
        pattern='~ k/a "',
        needs=["--other-cluster", "--overwrite", "--show-values"],
        wrong_values={"--prefix": "l"},
    ),
    Row(
        "archive restore-keys {archive} --timeline=1 --revision=4 --prefix=l --other-cluster --without-lease --yes",
        "del l --prev-kv",
        pattern=" 1 l leased$",
        needs=["--without-lease", "--yes"],
    ),
    Row(
        "archive prune {aged} --keep-days=2 --keep-hourly-days=4 --keep-daily-days=5 --keep-weekly-days=6",
        pattern="to remove 4 segments",
        needs=["--keep-days", "--keep-hourly-days", "--keep-daily-days", "--keep-weekly-days"],
    ),
    Row("archive prune {aged} --timeline=2", pattern="contains no timeline 2", needs=["--timeline"]),
    Row(
        "archive prune {aged} --keep-weekly-days=399 --yes",
        "archive list {aged}",
        pattern=" removed 1 segments",
        needs=["--yes"],
    ),
    # {file} lists the seat a, which is stopped. {members} is its list.
    Row(
        "cluster status --config-file={file} --write-out=json",
        pattern='"name": ?"a"',
        needs=["--config-file", "--write-out"],
    ),
    Row("cluster status --members={members}", pattern=r"\| a \|", needs=["--members"]),
    Row(
        "cluster wait --members={members} --safe-to-stop=b --timeout=1ns",
        pattern="b is not one of a",
        needs=["--members", "--safe-to-stop"],
    ),
    Row("cluster wait --members={members} --timeout=1ns", pattern="timed out"),
    Row(
        "cluster rejoin --members={members} --name=b",
        pattern="Error: b is not one of a",
        needs=["--members", "--name"],
    ),
    *_chosen_state("cluster restore --config-file={file}"),
    Row(
        "cluster restore --config-file={file} {archive} --accept-old-users",
        pattern="This replaces",
        needs=["--accept-old-users"],
    ),
    Row(
        "cluster restore --config-file={file} {no_hash} --skip-hash-check --yes --bump-revision=500",
        pattern="at revision 507",
        needs=["--skip-hash-check", "--yes"],
    ),
]

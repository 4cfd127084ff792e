"""The oracle of all scenarios. A violation is an AssertionError that begins with one of these words:

WRONG    data differs from the acknowledged writes, although its request or command has succeeded
LOST     an earlier good file was changed or removed
STUCK    a start or a repetition fails without a fault
HANG     a process neither works nor ends
CRASH    a process ends with a signal or a traceback
VAGUE    its error names no file
ENDS     a full disk ends a running member
LITTER   temporary files outlast a repetition
"""

import os
import re
import shutil
import signal
from base64 import b64decode, b64encode
from copy import deepcopy
from itertools import chain

from tests.disks.lab import ROOT_USER, until

LEASE = "7"


def encoded(text):
    return b64encode(text.encode()).decode()


ALL_KEYS = {"key": encoded("k"), "range_end": encoded("l")}


def _change(kv):
    return int(kv["mod_revision"]), *(b64decode(kv.get(name, "")).decode(errors="replace") for name in ("key", "value"))


class History:
    """The acknowledged changes, as revision, key and value. A deletion has an empty value."""

    def __init__(self):
        self.changes, self.unsure, self.has_users = [], set(), False

    @property
    def revision(self):
        return self.changes[-1][0]

    def add_users(self, member):
        for method, request in (
            ("lease/grant", {"ID": LEASE, "TTL": 86_400}),
            ("auth/user/add", {**ROOT_USER, "name": "dismissed"}),
            ("auth/user/add", ROOT_USER),
            ("auth/user/grant", {"user": "root", "role": "root"}),
            ("auth/user/delete", {"name": "dismissed"}),
            ("auth/enable", {}),
        ):
            member.call(method, **request)
        self.has_users = True

    def write(self, member, count=1, keys_count=2, size=100):
        """Make *count* transactions, which also replace earlier keys. Raises Failed."""
        for _ in range(count):
            first = len(self.changes)
            pairs = [
                (f"k{n * 7 % 900 if n % 2 else n % 300 * 2}", f"{n}".ljust(size, "v"))
                for n in range(first, first + keys_count)
            ]
            puts = [{"request_put": {"key": encoded(key), "value": encoded(value)}} for key, value in pairs]
            self.unsure |= set(pairs)
            revision = int(member.call("kv/txn", success=puts)["header"]["revision"])
            self.unsure -= set(pairs)
            self.changes += [(revision, *pair) for pair in pairs]
        return True

    def delete(self, member):
        key = self.changes[-1][1]
        self.changes.append((int(member.call("kv/deleterange", key=encoded(key))["header"]["revision"]), key, ""))

    def up_to(self, revision):
        earlier = deepcopy(self)
        earlier.changes = [each for each in self.changes if each[0] <= revision]
        return earlier

    def check(self, member, revision=0):
        """Compare keys, users and leases. Raises Failed."""
        listed = map(_change, member.call("kv/range", **ALL_KEYS, revision=revision).get("kvs", ()))
        found = {each[1]: each for each in listed}
        last = {each[1]: each for each in self.changes if not revision or each[0] <= revision}
        wanted = {key: each for key, each in last.items() if each[2]}
        wrong = [
            it
            for it in {*found, *wanted}
            if found.get(it) != wanted.get(it) and found.get(it, ())[1:] not in self.unsure
        ]
        assert not wrong, f"WRONG: {member.name} has {len(found)} of {len(wanted)} keys, and {len(wrong)} differ"
        if self.has_users:
            fields = {"auth/status": "enabled", "auth/user/list": "users", "lease/leases": "leases"}
            rest = [member.call(method).get(field) for method, field in fields.items()]
            assert rest == [True, ["root"], [{"ID": LEASE}]], f"WRONG: auth, users and leases are {rest}"
        return True

    def check_watch(self, member, start):
        found = []
        for message in member.stream("watch", create_request={**ALL_KEYS, "start_revision": start}):
            found += [_change(event["kv"]) for event in message.get("result", {}).get("events", ())]
            if found and found[-1][0] >= self.revision:
                wanted = [each for each in self.changes if each[0] >= start]
                assert found == wanted, f"WRONG: a watch got {len(found)} of {len(wanted)} events"
                return


class Scenario:
    """prepare() runs once. attempt() then runs for each point, on the files that prepare() has left."""

    def __init__(self, lab):
        self.lab, self.history, self._judge = lab, History(), lab.member("judge")
        self._good_snapshots = set()
        self.prepare()
        lab.keep()
        self._prepared = self.history

    def run(self, point):
        self.lab.rewind()
        self.point, self.history = point, deepcopy(self._prepared)
        self.attempt()

    def fill(self, member, last_signal=signal.SIGTERM):
        """Leave a stopped member with files of every kind."""
        self.member = member
        self.history.add_users(member.up())
        self.history.write(member, 6, 100)
        self.history.write(member, 20)
        member.stop()
        self.history.write(member.up(), 6, 100)
        self.history.delete(member)
        self.history.write(member, 25)
        until(lambda: "saved raft snapshot" in member.process.output)
        self.history.write(member, 2)
        member.stop(last_signal)

    def expect_clear_end(self, process):
        """If *process* has failed, its error must name a file."""
        if process.poll() not in {None, 0, -signal.SIGKILL, -signal.SIGTERM}:
            assert process.returncode > 0, f"CRASH: {process.error}"
            assert "Traceback" not in process.output, f"CRASH: {process.error}"
            causes = (str(self.lab.folder), "is not in the archive")  # a deleted segment has no name
            assert any(each in process.error for each in causes), f"VAGUE: {process.error}"

    def expect_data(self, member, history=None):
        history = history or self.history
        assert until(lambda: member.has_ended or history.check(member)), f"HANG: {member.process.error}"
        assert not member.has_ended, f"STUCK: {member.process.error}"

    def expect_backup(self, *restore_words, history=None):
        shutil.rmtree(self._judge.data_dir, ignore_errors=True)
        self.lab.must(*restore_words, *self._judge.restore_flags)
        self.expect_data(self._judge.up(), history)
        self._judge.kill()

    def expect_snapshot(self, path, history=None):
        assert path.exists(), f"LOST: {path}"
        if (known := (path.read_bytes(), (history or self.history).revision)) not in self._good_snapshots:
            self.expect_backup("snapshot", "restore", path, history=history)
            self._good_snapshots.add(known)

    def expect_no_litter(self):
        """A running member may be writing a file, so this waits."""
        assert until(lambda: not self._litter()), f"LITTER: {self._litter()}"

    def _litter(self):
        found = os.walk(self.lab.root)  # glob() fails if a running member moves a folder
        paths = [f"{place}/{name}".removeprefix(str(self.lab.root)) for place, *it in found for name in chain(*it)]
        return [path for path in paths if re.search(r"\.part$|/\.|^/tmp/|/recovering$", path)]

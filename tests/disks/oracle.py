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
from typing import NamedTuple

from tests.disks.lab import ROOT_USER, until

LEASE = "7"
LEASE_TTL_S = 86_400

SCATTERED_STRIDE = 7
SCATTERED_PERIOD = 900
ORDERED_STRIDE = 2
ORDERED_PERIOD = 300


def encoded(text):
    return b64encode(text.encode()).decode()


def decoded(text):
    return b64decode(text).decode(errors="replace")


ALL_KEYS = {"key": encoded("k"), "range_end": encoded("l")}


class Change(NamedTuple):
    revision: int
    key: str
    value: str
    """Empty for a deletion."""


def _change(kv):
    return Change(int(kv["mod_revision"]), decoded(kv.get("key", "")), decoded(kv.get("value", "")))


def _key_of(change_number):
    """Changes alternate between two sets of keys. Each set repeats after its period, so earlier keys are replaced."""
    if change_number % 2 == 1:
        key_number = (change_number * SCATTERED_STRIDE) % SCATTERED_PERIOD  # always odd
    else:
        key_number = (change_number % ORDERED_PERIOD) * ORDERED_STRIDE  # always even
    return f"k{key_number}"


class History:
    """The expected content of a store."""

    def __init__(self):
        self.changes = []
        """The acknowledged changes, oldest first."""
        self.unsure = set()
        """Pairs of key and value that were sent, but not acknowledged. The store may have them or not."""
        self.has_users = False

    @property
    def revision(self):
        return self.changes[-1].revision

    def add_users(self, member):
        for method, request in (
            ("lease/grant", {"ID": LEASE, "TTL": LEASE_TTL_S}),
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
            pairs = []
            for number in range(first, first + keys_count):
                value = str(number).ljust(size, "v")
                pairs.append((_key_of(number), value))
            puts = [{"request_put": {"key": encoded(key), "value": encoded(value)}} for key, value in pairs]
            self.unsure |= set(pairs)
            revision = int(member.call("kv/txn", success=puts)["header"]["revision"])
            self.unsure -= set(pairs)
            self.changes += [Change(revision, key, value) for key, value in pairs]
        return True

    def delete(self, member):
        key = self.changes[-1].key
        revision = int(member.call("kv/deleterange", key=encoded(key))["header"]["revision"])
        self.changes.append(Change(revision, key, value=""))

    def up_to(self, revision):
        earlier = deepcopy(self)
        earlier.changes = [change for change in self.changes if change.revision <= revision]
        return earlier

    def check(self, member, revision=0):
        """Compare keys, users and leases. The *revision* 0 is the latest. Raises Failed."""
        self._check_keys(member, revision)
        if self.has_users:
            is_enabled = member.call("auth/status").get("enabled")
            users = member.call("auth/user/list").get("users")
            leases = member.call("lease/leases").get("leases")
            found = [is_enabled, users, leases]
            assert found == [True, ["root"], [{"ID": LEASE}]], f"WRONG: auth, users and leases are {found}"
        return True

    def _check_keys(self, member, revision):
        found = {}
        for kv in member.call("kv/range", **ALL_KEYS, revision=revision).get("kvs", ()):
            change = _change(kv)
            found[change.key] = change
        wanted = self._keys_at(revision)
        wrong = []
        for key in found.keys() | wanted.keys():
            if key not in found:
                wrong.append(key)
                continue
            is_acknowledged = found[key] == wanted.get(key)
            is_unsure = (key, found[key].value) in self.unsure
            if not is_acknowledged and not is_unsure:
                wrong.append(key)
        assert not wrong, f"WRONG: {member.name} has {len(found)} of {len(wanted)} keys, and {len(wrong)} differ"

    def _keys_at(self, revision):
        """Return the last change of each key that exists at *revision*."""
        last = {}
        for change in self.changes:
            if revision == 0 or change.revision <= revision:
                last[change.key] = change
        return {key: change for key, change in last.items() if change.value}

    def check_watch(self, member, start):
        found = []
        for message in member.stream("watch", create_request={**ALL_KEYS, "start_revision": start}):
            found += [_change(event["kv"]) for event in message.get("result", {}).get("events", ())]
            if found and found[-1].revision >= self.revision:
                wanted = [change for change in self.changes if change.revision >= start]
                assert found == wanted, f"WRONG: a watch got {len(found)} of {len(wanted)} events"
                return


class Scenario:
    """prepare() runs once. attempt() then runs for each point, on the files that prepare() has left."""

    def __init__(self, lab):
        self.lab = lab
        self.history = History()
        self._judge = lab.member("judge")
        self._good_snapshots = set()
        self.prepare()
        lab.keep()
        self._prepared = self.history

    def run(self, point):
        self.lab.rewind()
        self.point = point
        self.history = deepcopy(self._prepared)
        self.attempt()

    def fill(self, member, last_signal=signal.SIGTERM):
        """Leave a stopped member with files of every kind."""
        self.member = member
        self.history.add_users(member.up())
        self.history.write(member, count=6, keys_count=100)
        self.history.write(member, count=20)
        member.stop()
        self.history.write(member.up(), count=6, keys_count=100)
        self.history.delete(member)
        self.history.write(member, count=25)
        until(lambda: "saved raft snapshot" in member.process.output)
        self.history.write(member, count=2)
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
        history = history or self.history
        known = (path.read_bytes(), history.revision)
        if known not in self._good_snapshots:
            self.expect_backup("snapshot", "restore", path, history=history)
            self._good_snapshots.add(known)

    def expect_no_litter(self):
        """A running member may be writing a file, so this waits."""
        assert until(lambda: not self._litter()), f"LITTER: {self._litter()}"

    def _litter(self):
        paths = []
        for place, folders, files in os.walk(self.lab.root):  # glob() fails if a running member moves a folder
            below_root = place.removeprefix(str(self.lab.root))
            paths += [f"{below_root}/{name}" for name in folders + files]
        return [path for path in paths if re.search(r"\.part$|/\.|^/tmp/|/recovering$", path)]

"""Which keys of the v2 API exist after a log, and when they prevent a join."""

import json

import pytest

from actcd.core.apply.v2_keys import V2KeysExist, changes_of, update
from actcd.core.apply.v2_request import v2_request
from actcd.core.membership.change import add_member_change
from actcd.core.membership.member import Member
from actcd.core.membership.v2store import NO_EXPIRY, keys_in
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.wire.varint import field
from actcd.proto.membership_pb2 import Attributes, ClusterMemberAttrSetRequest
from tests.support.entries import MEMBER, Log, contents, make_applier

FIELDS = {
    "dir": b"\x28\x01",
    "value=x": b"\x32\x01x",
    "index=7": b"\x38\x07",
    "exists=no": b"\x40\x00",
    "until=5": b"\x48\x05",
    "until=9": b"\x48\x09",
    "recursive": b"\x60\x01",
    "at=4": b"\x78\x04",
    "at=5": b"\x78\x05",
}
OTHER = MEMBER + 1


def encoded(line):
    method, path, *options = line.split()
    fields = (field(b"\x12", method.encode()), field(b"\x1a", path.encode()), *map(FIELDS.get, options))
    return b"\x08\x01" + b"".join(fields) + b"\x88\x01\x00"


def tree(**keys):
    return json.dumps({"Root": {"Children": {"1": {"Children": keys}}}}).encode()


@pytest.mark.parametrize(
    ("lines", "left"),
    [
        ("PUT /1/a", "/a"),
        ("PUT /0/version, PUT /2/users/root, PUT /10/a, QGET /1/a, PUT /1/a dir, POST /1/b dir", ""),
        ("PUT /1/a, PUT /1/ab, DELETE /1/a", "/ab"),
        ("PUT /1/a, DELETE /1/a, PUT /1/a", "/a"),
        ("PUT /1/a/b, DELETE /1/a, DELETE /1/a dir, DELETE /1 recursive", "/a/b"),
        ("PUT /1/a/b, PUT /1/a/c/d, PUT /1/ab, DELETE /1/a recursive", "/ab"),
        ("POST /1/a, POST /1, DELETE /1/a", "/ /a/"),
        ("POST /1/a, DELETE /1/a recursive", ""),
        ("POST /1/a, POST /1/a until=5, SYNC - at=5", "/a/"),
        ("PUT /1/a, DELETE /1/a value=x, DELETE /1/a index=7", "/a"),
        ("PUT /1/a until=5, DELETE /1/a value=x", ""),
        ("PUT /1/a until=5, SYNC - at=4", "/a"),
        ("PUT /1/a until=5, PUT /1/b until=9, PUT /1/c, SYNC - at=5", "/b /c"),
        ("PUT /1/a, PUT /1/a until=5, SYNC - at=5", ""),
        ("PUT /1/a, PUT /1/a exists=no until=5, SYNC - at=5", "/a"),
    ],
)
def test_the_keys_follow_the_log(lines, left):
    keys = {}
    for line in lines.split(", "):
        update(keys, changes_of(v2_request(encoded(line)), keys))
    assert sorted(keys) == left.split()


def test_the_keys_of_a_tree_have_their_expiry():
    times = {"a": "1970-01-01T01:00:05.999999999+01:00", "b": "0001-01-01T00:00:00Z", "c": None}
    found = keys_in(tree(**{key: {"ExpireTime": time} for key, time in times.items()}))
    assert found == {"/a": 5_999_999_999, "/b": NO_EXPIRY, "/c": NO_EXPIRY}


class Joiner:
    def __init__(self, members=(OTHER, MEMBER), v2_tree=b""):
        self.backend, self.log = MemoryBackend(), Log()
        self.applier = make_applier(self.backend)
        self.applier.check_join(v2_tree)
        for member in members:
            self.apply(self.log.conf_change(add_member_change(Member(member, (f"http://{member}:1",)))))

    def apply(self, entry):
        assert self.applier.begin(entry, 1) is None
        return self.applier.take_effects().outcomes

    def send(self, line):
        self.apply(self.log.entry(encoded(line)))

    def restart(self):
        self.applier.store.flush()
        self.applier = make_applier(self.backend)
        self.applier.check_join(b"")

    def is_refused(self, member=MEMBER):
        request = ClusterMemberAttrSetRequest(member_ID=member, member_attributes=Attributes(client_urls=["http://a"]))
        [(_, outcome)] = self.apply(self.log.request(cluster_member_attr_set=request)[0])
        return isinstance(outcome, V2KeysExist)


def test_a_join_is_refused_across_restarts_until_the_keys_are_deleted():
    joiner = Joiner()
    assert not joiner.is_refused(OTHER)
    joiner.send("PUT /1/a")
    for _ in range(2):
        joiner.restart()
        assert joiner.is_refused()
    joiner.send("DELETE /1/a")
    assert not joiner.is_refused()
    joiner.restart()
    assert [row for row, _ in contents(joiner.backend) if b"v2Key" in row] == []


def test_the_keys_of_a_snapshot_count_also_if_a_start_has_installed_it():
    joiner = Joiner()
    joiner.applier.store.flush()
    joiner.applier.restart(tree(a={}))
    assert joiner.is_refused()
    assert Joiner(v2_tree=tree(a={})).is_refused()


def test_a_member_that_has_joined_starts_despite_later_keys():
    joiner = Joiner()
    assert not joiner.is_refused()
    for _ in range(2):
        joiner.send("PUT /1/a")
        joiner.applier.store.flush()
        joiner.applier.restart(tree(b={}))
        assert not joiner.is_refused()
        joiner.restart()


def test_a_refused_member_that_is_left_alone_opens_its_data():
    assert not Joiner([MEMBER], tree(a={})).is_refused()

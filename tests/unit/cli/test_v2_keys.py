"""Which data counts as keys of the v2 API."""

import json
from pathlib import Path

import pytest

from actcd.cli.data.convert import _refuse_v2_keys
from actcd.cli.data.errors import NotConvertible
from actcd.cli.data.member_log import MemberLog
from actcd.cli.data.v2_keys import v2_keys
from actcd.core.raft.messages import ConfState, Entry, EntryType, Snapshot, SnapshotMetadata
from actcd.core.wire.varint import field
from actcd.wal.codec import Metadata


def snapshot_with(children):
    tree = {"Root": {"Children": {"1": {"Children": children}}}}
    return Snapshot(data=json.dumps(tree).encode(), metadata=SnapshotMetadata(conf_state=ConfState(), index=1, term=1))


def entry(line):
    method, path = line.encode().split()
    return Entry(2, 2, EntryType.NORMAL, b"\x08\x01" + field(b"\x12", method) + field(b"\x1a", path))


def test_members_reads_and_empty_folders_are_no_keys():
    entries = map(entry, ("PUT /0/version", "QGET /1/a", "DELETE /1/a"))
    assert v2_keys(snapshot_with({"folder": {"Children": {}}}), entries) == []


def test_keys_of_the_snapshot_and_the_log_count_once():
    snapshot = snapshot_with({"a": {"Children": {"b": {"Children": None}, "c": {"Children": None}}}})
    assert v2_keys(snapshot, map(entry, ("PUT /1/a/b", "POST /1/queue"))) == ["/a/b", "/a/c", "/queue/"]


def test_a_key_that_the_log_deletes_does_not_count():
    assert v2_keys(snapshot_with({"a": {}, "b": {}}), [entry("DELETE /1/a")]) == ["/b"]


def test_an_invalid_tree_is_refused():
    with pytest.raises(NotConvertible, match="raft snapshot is invalid"):
        _refuse_v2_keys(MemberLog(Metadata(1, 1), snapshot_with(7), 1, ()), Path("data"))

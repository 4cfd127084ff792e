"""The effect of every kind of entry survives a reopening of the applier, on the real store.

Most state exists twice, in memory and in the store. Only a restart reads the second copy.
"""

from base64 import b64encode
from contextlib import closing

from actcd.core.apply.entry_kinds import ENTRY_FIELDS
from actcd.core.errors import EtcdError
from actcd.core.membership.change import (
    add_member_change,
    promote_member_change,
    remove_member_change,
    update_member_change,
)
from actcd.core.membership.member import Member
from actcd.core.raft.messages import ConfChange, ConfChangeSingle, ConfChangeType, ConfChangeV2, EntryType
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from actcd.storage.leveldb import open_leveldb
from tests.support.encoders import encode_v2_request
from tests.support.entries import Log, make_applier

ROOT = {"ID": 1, "username": "root", "auth_revision": 1000}
DEMOTE_2, REMOVE_3 = (
    ConfChangeSingle(ConfChangeType.ADD_LEARNER_NODE, 2),
    ConfChangeSingle(ConfChangeType.REMOVE_NODE, 3),
)

CHANGES = [
    add_member_change(Member(1, ("http://one:1",))),
    add_member_change(Member(2, ("http://two:1",), is_learner=True)),
    promote_member_change(2),
    update_member_change(2, ("http://two:2",)),
    add_member_change(Member(3, ("http://three:1",))),
    add_member_change(Member(0x4F, ("http://four:1",))),
    remove_member_change(0x4F),
    ConfChangeV2(changes=(DEMOTE_2, REMOVE_3)),
    ConfChangeV2(),
    encode_v2_request(b"PUT", b"/0/members/2/attributes", b'{"name":"two","clientURLs":["http://two:3"]}'),
    encode_v2_request(b"PUT", b"/0/version", b"3.5.0"),
    {
        "cluster_member_attr_set": {
            "member_ID": 1,
            "member_attributes": {"name": "one", "client_urls": ["http://one:3"]},
        }
    },
    {"cluster_version_set": {"ver": "3.6.0"}},
    {"downgrade_info_set": {"enabled": True, "ver": "3.5.0"}},
    {"cluster_version_set": {"ver": "3.5.0"}},
    {"downgrade_info_set": {"enabled": False}},
    {"lease_grant": {"ID": 7, "TTL": 60}},
    {"lease_grant": {"ID": -8, "TTL": 1}},
    {"lease_checkpoint": {"checkpoints": [{"ID": 7, "remaining_TTL": 30}]}},
    {"put": {"key": b"a", "value": b"1", "lease": 7}},
    {"put": {"key": b"a", "value": b"2", "lease": -8}},
    {"txn": {"success": [{"request_put": {"key": key, "lease": 7}} for key in (b"b", b"c", b"d", b"e")]}},
    {"put": {"key": b"b", "value": b"without its lease"}},
    {"delete_range": {"key": b"c", "range_end": b"e"}},
    {"lease_revoke": {"ID": -8}},
    {"compaction": {"revision": 4}},
    {"alarm": {"action": "ACTIVATE", "memberID": 1, "alarm": "NOSPACE"}},
    {"alarm": {"action": "ACTIVATE", "memberID": 2, "alarm": "CORRUPT"}},
    {"alarm": {"action": "DEACTIVATE", "memberID": 1, "alarm": "NOSPACE"}},
    {"alarm": {"action": "DEACTIVATE", "memberID": 2, "alarm": "CORRUPT"}},
    {"auth_user_add": {"name": "root", "hashedPassword": b64encode(b"first")}},
    {"auth_user_grant_role": {"user": "root", "role": "root"}},
    {"auth_enable": {}},
    {"auth_user_change_password": {"name": "root", "hashedPassword": b64encode(b"second")}},
    {"auth_user_add": {"name": "app", "options": {"no_password": True}}},
    {"auth_role_add": {"name": "app"}},
    {"auth_role_grant_permission": {"name": "app", "perm": {"permType": "READ", "key": b"a", "range_end": b"c"}}},
    {"auth_role_grant_permission": {"name": "app", "perm": {"permType": "WRITE", "key": b"a", "range_end": b"c"}}},
    {"auth_role_grant_permission": {"name": "app", "perm": {"permType": "READWRITE", "key": b"d"}}},
    {"auth_role_revoke_permission": {"role": "app", "key": b"d"}},
    {"auth_user_grant_role": {"user": "app", "role": "app"}},
    {"auth_user_revoke_role": {"name": "app", "role": "app"}},
    {"auth_user_delete": {"name": "app"}},
    {"auth_user_grant_role": {"user": "root", "role": "app"}},
    {"auth_role_delete": {"role": "app"}},
    {"auth_role_add": {"name": "root"}},
    {"auth_disable": {}},
    {"auth_enable": {}},
]
"""Entries that change the state: changes of the configuration, encoded data, or fields of InternalRaftRequest."""

WITHOUT_CHANGE = [
    b"",
    {"range": {"key": b"b"}},
    {"authenticate": {"name": "root", "simple_token": "word"}},
    {"auth_status": {}},
    {"auth_user_get": {"name": "root"}},
    {"auth_user_list": {}},
    {"auth_role_get": {"role": "root"}},
    {"auth_role_list": {}},
    {"downgrade_version_test": {"ver": "3.6.0"}},
]

HISTORY = CHANGES + WITHOUT_CHANGE


def entry_of(content, log):
    if isinstance(content, dict):
        content = InternalRaftRequest(header=ROOT, **content).SerializeToString()
    return log.entry(content) if isinstance(content, bytes) else log.conf_change(content)


def state_of(applier):
    store, leases, cluster, rules = applier.store, applier.leases, applier.cluster, applier.auth.store.rules
    revisions = range(max(store.compact_revision, 1), store.revision + 1)
    return {
        "keys": {revision: store.view().range(b"\0", b"\0", revision) for revision in revisions},
        "leases": {lease: (leases.ttl_s(lease), leases.keys(lease)) for lease in leases.ids},
        "checkpoints": applier.stored_leases(),
        "alarms": applier.active_alarms(),
        "members": (cluster.members, cluster.removed, applier.conf_state),
        "versions": (cluster.version, cluster.downgrade, applier.storage_version),
        "auth": (rules.enabled, rules.revision),
        "users": rules.users,
        "roles": rules.roles,
    }


def test_the_history_has_every_kind_of_entry():
    assert {kind for content in HISTORY if isinstance(content, dict) for kind in content} == set(ENTRY_FIELDS.values())
    assert {content.type for content in HISTORY if isinstance(content, ConfChange)} == set(ConfChangeType)
    assert {entry_of(content, Log()).type for content in HISTORY} == set(EntryType)


def test_an_applier_that_is_reopened_after_each_entry_equals_one_that_keeps_running(tmp_path):
    log, running = Log(), make_applier()
    for content in HISTORY:
        entry, before = entry_of(content, log), state_of(running)
        running.apply([entry], entry.term)
        running.store.flush()
        assert not [outcome for _, outcome in running.take_effects().outcomes if isinstance(outcome, EtcdError)], (
            content
        )
        assert (state_of(running) != before) == (content in CHANGES), content
        with closing(make_applier(open_leveldb(tmp_path / "db", durable=False))) as reopened:
            assert reopened.store.applied_index == entry.index - 1
            assert state_of(reopened) == before, f"before {content}"
            reopened.apply([entry], entry.term)

"""Following a prefix, as the receiver of the webhook sees it."""

import pytest

from actcd.client import Delete, Put
from actcd.testing import Node
from tests.e2e.extensions.helpers import WAIT_S, ask, logged, receiving
from tests.e2e.harness import wait_for

pytestmark = pytest.mark.e2e


@pytest.fixture
def receiver(tmp_path, request):
    with receiving(tmp_path, getattr(request, "param", "/w/")) as receiver:
        yield receiver


@pytest.fixture
def node(receiver):
    with Node(extensions=[receiver.entry]) as node:
        wait_for(lambda: node.dump("/actcd/cursors/"), WAIT_S, "the first reload is delivered")
        assert receiver.accepted.pop()["type"] == "keys.reloaded"
        yield node


def delivered(receiver, revision):
    wait_for(lambda: any(each["data"]["revision"] >= revision for each in receiver.accepted), WAIT_S, "it arrives")
    return [(each["type"], each["data"]["changes"]) for each in receiver.accepted]


def has_lag(node, lag):
    return f'actcd_webhook_lag_revisions{{extension="WebhookActor"}} {lag}.0' in ask(node, "/metrics")[1]


def test_changes_wait_in_order_through_an_outage_and_a_kill(node, receiver):
    receiver.status = lambda: 302
    node.client.put("/w/a", "é")
    last = node.client.txn(then=[Delete("/w/a"), Put("/w/b", b"\xff"), Put("other", "")]).revision
    wait_for(lambda: len(receiver.refused) > 1 and has_lag(node, 2), WAIT_S, "the request is repeated")
    with node.kill():
        receiver.status = lambda: 200
    assert delivered(receiver, last)[-2:] == [
        ("keys.changed", [{"type": "put", "key": "/w/a", "value": "é"}]),
        ("keys.changed", [{"type": "delete", "key": "/w/a"}, {"type": "put", "key": "/w/b", "value_base64": "/w=="}]),
    ]
    assert {each["id"] for each in receiver.refused} == {receiver.accepted[0]["id"]}
    wait_for(lambda: has_lag(node, 0), WAIT_S, "the lag is gone")


def test_a_compaction_of_undelivered_changes_causes_a_reload(node, receiver):
    receiver.status = lambda: 200 if logged(node, "extension-changes-compacted") else 503
    for value in "123":
        node.client.put("/w/a", value)
    assert delivered(receiver, node.compact_now()) == [
        ("keys.reloaded", [{"type": "put", "key": "/w/a", "value": "3"}])
    ]


def test_a_compaction_of_other_keys_causes_no_reload(node, receiver):
    for value in "123":
        node.client.put("other", value)
    node.compact_now()
    node.advance("15s")
    node.restart()
    assert [kind for kind, _ in delivered(receiver, node.client.put("/w/a", ""))] == ["keys.changed"]


@pytest.mark.parametrize("receiver", [""], indirect=True)
def test_a_follower_of_all_keys_does_not_follow_its_cursor(node, receiver):
    revision = node.client.put("a", "")
    delivered(receiver, revision)
    node.advance("15s")
    assert (len(receiver.accepted), node.revision) == (1, revision + 1)

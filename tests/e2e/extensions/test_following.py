"""Following a prefix, as the receiver of the webhook sees it."""

from datetime import UTC, datetime

import pytest

from actcd.client import Delete, Put
from actcd.extension import ExtensionActor, guard
from actcd.testing import ExtensionError, Node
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
    return f'actcd_webhook_lag_revisions{{extension="WebhookActor"}} {lag}\n' in ask(node, "/metrics")[1]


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


def test_the_timestamp_is_that_of_the_change_in_each_attempt_also_behind_an_outage(node, receiver):
    receiver.status = lambda: 503
    began = datetime.now(UTC)
    node.client.put("/w/first", "")
    last = node.client.put("/w/behind", "")
    wait_for(lambda: len(receiver.refused) >= 5, WAIT_S, "the outage has lasted for some seconds")
    ended, receiver.status = datetime.now(UTC), lambda: 200
    delivered(receiver, last)
    first, behind = (each["timestamp"] for each in receiver.accepted)
    assert {each["timestamp"] for each in receiver.refused} == {first}
    assert began <= datetime.fromisoformat(first) <= datetime.fromisoformat(behind) < ended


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


def test_a_changed_secret_signs_the_next_request(node, receiver, tmp_path):
    secret = tmp_path / "secret"
    right = secret.read_text()
    delivered(receiver, node.client.put("/w/a", ""))
    secret.write_text("whsec_" + "A" * 32)
    revision = node.client.put("/w/b", "")
    wait_for(lambda: receiver.refused, WAIT_S, "the signature is wrong")
    secret.write_text(right)
    assert len(delivered(receiver, revision)) == 2


def test_the_connection_is_kept_and_its_silent_end_is_no_failure(node, receiver):
    for number in range(6):
        receiver.hangs_up = number >= 3
        delivered(receiver, node.client.put("/w/a", number))
    ports = [each["port"] for each in receiver.accepted]
    assert ports[0] == ports[2] != ports[5]
    assert not logged(node, "extension-attempt-failed")


def test_the_sender_waits_as_long_as_it_is_asked_to_and_stops_when_the_receiver_is_gone(node, receiver):
    receiver.status, receiver.headers = lambda: 429, {"retry-after": "200"}
    revision = node.client.put("/w/a", "")
    wait_for(lambda: logged(node, "extension-attempt-failed"), WAIT_S, "it waits")
    node.advance("60s")
    assert len(receiver.refused) == 1
    receiver.status, receiver.headers = lambda: 410, {}
    node.advance("200s")
    assert (len(receiver.refused), len(logged(node, "webhook-gone"))) == (2, 1)
    assert 'actcd_extension_failing{extension="WebhookActor"} 1' in ask(node, "/metrics")[1]
    receiver.status = lambda: 200
    node.restart()
    assert len(delivered(receiver, revision)) == 1


def test_a_reload_goes_on_at_the_page_that_has_failed(receiver):
    receiver.entry["options"]["max-request-bytes"] = 1000
    receiver.status = lambda: 503
    keys = [f"/w/{number:03}" for number in range(100)]
    with Node(extensions=[receiver.entry]) as node:
        wait_for(lambda: receiver.refused, WAIT_S, "the first reload has begun")
        node.client.txn(then=[Put(key, "x" * 50) for key in keys])
        node.compact_now()
        wait_for(lambda: "page" in receiver.refused[-1]["data"], WAIT_S, "a newer reload replaces it")
        statuses = iter([200, 200, 500])
        receiver.status = lambda: next(statuses, 200)
        sent = delivered(receiver, node.client.put("/w/000", "later"))
    assert [change["key"] for _, changes in sent for change in changes] == [*keys, "/w/000"]
    assert receiver.refused[-1]["id"] == receiver.accepted[2]["id"]


def test_a_skipped_revision_passes_even_if_its_notice_is_refused(receiver):
    receiver.entry["options"]["skip-revisions"] = [3]
    statuses = iter([200, 400])
    receiver.status = lambda: next(statuses, 200)
    with Node(extensions=[receiver.entry]) as node:
        wait_for(lambda: node.revision == 2, WAIT_S, "the cursor is stored")
        node.client.put("/w/poison", "")
        assert len(delivered(receiver, node.client.put("/w/next", ""))) == 2
        assert receiver.refused[0]["data"]["skipped"] == [{"type": "put", "key": "/w/poison", "revision": 3}]
        assert "/w/poison" in logged(node, "webhook-skipped")[0]


class Ports(ExtensionActor):
    def setup(self):
        self.ports = {}
        self.node.follow("/ports/", self.update, cursor=None)

    def update(self, changes):
        self.ports |= {event.key: int(event.text) for event in changes.events}

    def handle(self, _message):
        return self.ports

    @guard("/ports/")
    def accept(self, write):
        pass


def test_an_unparsable_value_is_named_and_can_be_corrected_past_the_guard_of_its_follower():
    ports = {f"/ports/{number}": str(number) for number in range(9)}
    with Node(extensions=[{"actor": Ports}], data=ports) as node:
        node.catch_up()
        node.client.put("/ports/7", "http")
        node.advance("70s")
        failures = logged(node, "extension-handler-failed")
        assert all("key=/ports/7" in each for each in failures)
        assert {"count=9" in each for each in failures} == {False, True}, "the change, and then reloads"
        assert ["reason=erroring" in each for each in logged(node, "extension-failing")] == [True]
        node.client.put("/ports/7", "80")
        node.advance("31s")
        assert node.extension("Ports").ask("ports", timeout=WAIT_S)["/ports/7"] == 80
        with pytest.raises(ExtensionError, match="invalid literal"):
            node.check_extensions()

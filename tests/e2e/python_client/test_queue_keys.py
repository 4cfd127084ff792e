"""Queues take only their own keys, and need no permission outside of their name."""

import pytest

from actcd import Client
from actcd.client import Put
from tests.e2e.harness import Server, running
from tests.e2e.python_client.queues import end_pause, fail, finish
from tests.e2e.python_client.waiting import TTL_S, WAIT_S

pytestmark = pytest.mark.e2e

OTHERS = (
    *("config", "1" * 18, "1" * 20, "1" * 19 + "\n", f"failed/{'1' * 19}", f"00000/{'9' * 19}", "00000/9x", "00000x"),
    *(f"0/{number}" for number in range(40)),  # more than one read returns
    *(f"{'1' * 19}/{number}" for number in range(20)),
    *("~attempts/1", "~claims/1"),
)


@pytest.mark.parametrize(("kind", "of_go"), [("queue", "1700000000000000000"), ("priority_queue", f"00000/{7:016}")])
def test_other_keys_below_a_queue_stay(kind, of_go, client, monkeypatch):
    monkeypatch.setattr("actcd.client.queues.sections.SECTION_KEYS", 4)
    client.txn(then=[Put(f"mail/{key}", "other") for key in OTHERS])
    queue = getattr(client, kind)("mail")
    assert queue.get(timeout=0) is None
    client.put(f"mail/{of_go}", "first")
    queue.put("second")
    assert [queue.get(timeout=0) for _ in range(3)] == [b"first", b"second", None]
    assert client.count(prefix="mail/") == len(OTHERS)


def test_a_user_needs_only_the_prefix_of_the_queue(make_client, make_queue, member, tmp_path):
    with (
        running(Server(member.program, tmp_path, {"bcrypt-cost": 4, "unsafe-no-fsync": True})) as server,
        Client(server.endpoint, timeout=WAIT_S) as setup,
    ):
        for name in ("root", "shop"):
            setup.admin.add_user(name, "secret")
            setup.admin.add_role(name)
            setup.admin.grant_role(name, name)
        setup.admin.grant_permission("shop", "readwrite", prefix="q/")
        setup.admin.enable_auth()
        client = make_client(server.endpoint, user="shop:secret", timeout=WAIT_S)
        queue = make_queue(client)
        queue.put("a")
        assert queue.get() == b"a"
        client.txn(then=[queue.addition("b")])
        assert [fail(queue) for _ in range(2)] == [("b", 1), ("b", 2)]
        end_pause(client, queue)
        fail(queue, attempts=3)
        assert queue.retry(queue.status().failed[0].key)
        with queue.take(ttl=TTL_S) as job:
            client.txn(then=[job.acknowledgement()])
        assert client.count(prefix="q/") == 0
        client.close()


def test_a_priority_queue_leaves_the_key_after_each_of_its_own_to_go(other):
    """Go's producers overwrite the key after the last one that they have read.  A clock may be ahead."""
    queue, ahead = other.priority_queue("q"), 9 * 10**15
    for last in (ahead + 998, ahead + 1999):
        other.put(f"q/00000/{last}", "of Go")
        queue.put("own")
    assert [int(item.key[8:]) - ahead for item in other.range(prefix="q/")] == [998, 1000, 1999, 3000]


def test_the_attempts_of_an_earlier_value_with_the_same_key_do_not_count(other):
    queue = other.queue("q")
    queue.put("a")
    fail(queue, attempts=1)
    (job,) = queue.status().failed
    other.delete(prefix=job.key)
    other.put(job.key, "b")
    assert (finish(queue, attempts=1), other.count(prefix="q")) == (("b", 1), 0)


@pytest.mark.parametrize("text", ["", "x", "[]", '{"attempts": null}', '{"attempts": 1e999}'])
def test_a_damaged_record_blocks_no_job(other, text):
    other.put(f"q/{1:019}", "a")
    other.put(f"q/~attempts/{1:019}", text)
    assert finish(other.queue("q")) == ("a", 1)

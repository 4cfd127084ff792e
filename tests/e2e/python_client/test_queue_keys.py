"""Queues take only their own keys, and name the permissions that they need."""

from contextlib import suppress

import pytest

from actcd import Client
from actcd.client import PermissionDenied, Put
from tests.e2e.harness import Server, actcd, running
from tests.e2e.python_client.waiting import TTL_S, WAIT_S

pytestmark = pytest.mark.e2e

OTHERS = (
    *("config", "1" * 18, "1" * 20, "1" * 19 + "\n", f"failed/{'1' * 19}", f"00000/{'9' * 19}", "00000/9x", "00000x"),
    *(f"0/{number}" for number in range(40)),  # more than one read returns
)


@pytest.mark.parametrize(("kind", "of_go"), [("queue", "1700000000000000000"), ("priority_queue", f"00000/{7:016}")])
def test_other_keys_below_a_queue_stay(kind, of_go, client, monkeypatch):
    for form in ("aio", "blocking"):
        monkeypatch.setattr(f"actcd.client.{form}.queue.HEAD_KEYS", 16)
    client.txn(then=[Put(f"mail/{key}", "other") for key in OTHERS])
    queue = getattr(client, kind)("mail")
    assert queue.get(timeout=0) is None
    client.put(f"mail/{of_go}", "first")
    queue.put("second")
    assert [queue.get(timeout=0) for _ in range(3)] == [b"first", b"second", None]
    assert client.count(prefix="mail/") == len(OTHERS)


def test_a_priority_queue_works_with_the_permissions_that_its_error_names(make_client, tmp_path):
    with (
        running(Server(actcd(), tmp_path, {"bcrypt-cost": 4, "unsafe-no-fsync": True})) as member,
        Client(member.endpoint, timeout=WAIT_S) as setup,
        Client(member.endpoint, user="root:secret", timeout=WAIT_S) as root,
    ):
        for name in ("root", "shop"):
            setup.admin.add_user(name, "secret")
            setup.admin.add_role(name)
            setup.admin.grant_role(name, name)
        setup.admin.grant_permission("shop", "readwrite", prefix="/shop/jobs/")
        setup.admin.enable_auth()
        queue = make_client(member.endpoint, user="shop:secret", timeout=WAIT_S).priority_queue("/shop/jobs")
        with pytest.raises(PermissionDenied, match="for the prefixes /shop/jobs/ and __/shop/jobs/"):
            queue.put("a")
        root.admin.grant_permission("shop", "readwrite", prefix="__/shop/jobs/")
        queue.put("a")
        assert queue.get() == b"a"

        queue.put("b")
        root.admin.revoke_permission("shop", prefix="__/shop/jobs/")
        for _ in range(2):
            with suppress(ZeroDivisionError), queue.take(ttl=TTL_S):
                raise ZeroDivisionError
        with queue.take(ttl=TTL_S) as job:
            assert (job.text, job.attempt) == ("b", 3), "a consumer needs only the queue's prefix"

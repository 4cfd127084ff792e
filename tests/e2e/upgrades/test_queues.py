"""Consumers and producers of the previous release share a queue with those of this one."""

import json
import subprocess

import pytest

from actcd import Client
from actcd.client import LeaseLost
from tests.e2e.harness import Server, actcd, running
from tests.e2e.python_client.queues import claim, counts, fail, finish, lease_of
from tests.e2e.python_client.waiting import TTL_S, WAIT_S
from tests.e2e.upgrades.released import PREVIOUS, python_of

pytestmark = pytest.mark.e2e

PROGRAM = """
import json, sys, actcd
queue, blocks = getattr(actcd.Client(sys.argv[1], timeout=60), sys.argv[2])("q"), []

def take():
    blocks.append(queue.take(timeout=0, ttl=600))
    job = blocks[-1].__enter__()
    return job.text if job else blocks.pop() and None

def end(kind=None):
    try:
        blocks.pop().__exit__(kind, None, None)
    except actcd.client.LeaseLost:
        return "lost"

for line in sys.stdin:
    print(json.dumps(eval(line)), flush=True)
"""


@pytest.mark.parametrize("kind", ["queue", "priority_queue"])
def test_each_release_skips_the_jobs_of_the_other_and_takes_them_over(tmp_path, kind):
    with (
        running(Server(actcd(), tmp_path, {"unsafe-no-fsync": True})) as member,
        Client(member.endpoint, timeout=WAIT_S) as client,
        subprocess.Popen(
            [*python_of(PREVIOUS), "-c", PROGRAM, member.endpoint, kind],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        ) as process,
    ):

        def old(code):
            print(code, file=process.stdin, flush=True)
            return json.loads(process.stdout.readline())

        queue = getattr(client, kind)("q")
        old("queue.put('a')"), queue.put("b"), old("queue.put('c')")
        assert old("take()") == "a"
        with queue.take(ttl=TTL_S) as job:
            assert (job.text, old("take()"), finish(queue), counts(queue)) == ("b", "c", None, (0, 0, 3, 0))
        assert old("end(ZeroDivisionError)") is None
        assert (finish(queue, attempts=1), old("end()")) == (("c", 1), None)

        queue.put("d"), fail(queue)
        assert old("take()") == "d"
        (held,) = queue.status().held
        client.delete(claim(held))
        client.put(claim(held), "d")  # as a mirror copies it
        with pytest.raises(LeaseLost), queue.take(ttl=TTL_S) as job:  # noqa: PT012
            assert old("end()") == "lost"
            client.revoke_lease(lease_of(client, job))
            assert (old("take()"), bool(client.txn(when=[job.held]))) == ("d", False)
        assert (old("end()"), finish(queue), client.count(prefix="q")) == (None, None, 0)

        queue.put("e"), fail(queue, attempts=1)
        assert (old("take()"), old("end()"), finish(queue), client.count(prefix="q")) == ("e", None, None, 0)

"""A learner's refusal is reported at once if no voter can stand in for it."""

import math
import subprocess
from contextlib import closing

import pytest

from actcd.client import Client, Unavailable
from tests.e2e import releases
from tests.e2e.cluster import Cluster
from tests.e2e.harness import ACTCD, actcd, real_etcd, reserve_port
from tests.e2e.python_client.balancers import Relay

pytestmark = pytest.mark.e2e

WAIT_S = 60
REFUSAL = "rpc not supported for learner"


@pytest.fixture(
    scope="module",
    params=[
        actcd,
        pytest.param(real_etcd, marks=pytest.mark.client),
        pytest.param(releases.etcd, marks=[pytest.mark.client, pytest.mark.reference]),
    ],
)
def members(request, tmp_path_factory):
    """A voter and a learner."""
    program = request.param()
    with closing(Cluster(tmp_path_factory.mktemp("learner"), programs=[program], proxied=False)) as cluster:
        cluster.found(1)
        cluster.join(learner=True, program=program).wait_until_ready()
        yield cluster.members


@pytest.mark.parametrize("user", [None, "root:secret"])
def test_calls_at_a_lone_learner_fail_without_their_timeout(members, make_client, user):
    client = make_client(members[1].endpoint, user=user, timeout=math.inf)
    for call in (lambda: client.get("a"), lambda: client.put("a", 1), lambda: client.watch("a")):
        with pytest.raises(Unavailable, match=REFUSAL):
            call()


@pytest.mark.parametrize("words", ["put a 1", "watch a", "lock a", "lease keep-alive 1"])
def test_a_command_at_a_lone_learner_fails_without_its_timeout(members, words):
    flags = [f"--endpoints={members[1].endpoint}", "--dial-timeout=1h", "--command-timeout=1h"]
    command = [*ACTCD, *words.split(), *flags]
    done = subprocess.run(command, capture_output=True, text=True, timeout=WAIT_S, check=False)
    assert (done.returncode, done.stderr) == (1, f"Error: etcdserver: {REFUSAL}\n")


def test_a_learner_among_several_endpoints_serves_local_reads(members, make_client):
    client = make_client([members[1].endpoint, members[0].endpoint], ordered=True, timeout=WAIT_S)
    assert client.get("absent", local=True) is None
    assert client.endpoints[0] == members[1].endpoint
    assert client.put("a", 1)


class Balancer(Relay):
    """Sends each connection to the next of *targets*, and stays at the last one."""

    def __init__(self, targets):
        self._targets = list(targets)
        super().__init__(None)

    target = property(lambda self: self._targets.pop(0) if self._targets[1:] else self._targets[0], lambda *_: None)


@pytest.mark.parametrize("user", [None, "root:secret"])
@pytest.mark.parametrize(("refusals_count", "passes"), [(9, True), (10, False)])
def test_a_load_balancer_gets_ten_connections_to_find_a_voter(members, make_client, user, refusals_count, passes):
    with closing(Balancer([members[1]] * refusals_count + [members[0]])) as balancer:
        client = make_client(balancer.endpoint, user=user, timeout=WAIT_S)
        if not passes:
            with pytest.raises(Unavailable, match=REFUSAL):
                client.put("a", 1)
        assert client.put("a", 1)


@pytest.mark.parametrize("user", [None, "root:secret"])
def test_a_call_waits_for_an_unreachable_endpoint_beside_a_learner(members, monkeypatch, user):
    pauses = []

    def pause_after(rounds_count):
        pauses.append(rounds_count)
        if len(pauses) == 30:
            raise InterruptedError
        return 0

    monkeypatch.setattr("actcd.client.blocking.caller.pause_after", pause_after)
    with closing(reserve_port()) as dead:
        endpoints = [members[1].endpoint, f"127.0.0.1:{dead.getsockname()[1]}"]
        with Client(endpoints, user=user, timeout=WAIT_S) as client, pytest.raises(InterruptedError):
            client.put("a", 1)

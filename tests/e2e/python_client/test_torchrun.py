"""The backend of torchrun.  The tests that need PyTorch belong to `make test-programs`."""

import os
import signal
import subprocess
from contextlib import ExitStack, closing, suppress

import pytest

from actcd.client.torchrun.job import Job
from tests.e2e import releases
from tests.e2e.cluster import SharedCluster
from tests.e2e.harness import ROOT, actcd, wait_for
from tests.e2e.python_client.balancers import Relay

pytestmark = pytest.mark.e2e

TORCH = ROOT / "build" / "torch" / "bin"


def test_a_write_whose_answer_is_lost_takes_effect_once(member):
    with closing(Relay(member)) as relay:
        job = Job(f" {relay.endpoint},", "a job", {"protocol": "HTTP", "ttl": "600"})
        with job._client:
            assert (job.state(), job.get("n", 0)) == (None, None)
            relay.cuts_answer_to = b"first"
            state, is_set = job.set_state(b"first", 0)
            assert is_set
            assert job.set_state(b"second", 0) == (state, False)
            relay.cuts_answer_to = b"receipts/"
            assert job.change("n", lambda old: (old or b"") + b"+") == job.get("n", 0) == b"+"
            assert relay.cuts_answer_to is None
            assert job._client.lease_info(state.lease).ttl == 600


STORE = """
import sys, datetime, torch.distributed as dist
from actcd.client.torchrun.backend import Job, Store

ours = Store(Job(sys.argv[1], "store", {}))
seen = []
for store in (dist.PrefixStore("p", ours), dist.PrefixStore("p", dist.HashStore())):
    store.set_timeout(datetime.timedelta(seconds=0.1))
    store.multi_set(["a", "b"], ["1", "2"])
    store.append("b", "3")
    store.wait(["a", "b"])
    results = [store.add("a", 2), store.add("n", 0), store.multi_get(["a", "b"]), store.check(["a", "c"])]
    results += [store.compare_set(key, old, "y") for key, old in (("a", "x"), ("a", "3"), ("c", "x"), ("d", ""))]
    results += [store.delete_key("a"), store.delete_key("a"), store.num_keys()]
    try:
        store.get("a")
    except dist.DistStoreError:
        seen.append(results)
assert seen[0] == seen[1], seen
"""


@pytest.mark.programs
def test_the_store_behaves_as_pytorchs_own(member):
    subprocess.run([TORCH / "python", "-I", "-c", STORE, member.endpoint], check=True, timeout=200)


@pytest.mark.programs
@pytest.mark.timeout(900)
@pytest.mark.parametrize("program", [actcd, releases.etcd], ids=["actcd", "etcd"])
def test_an_elastic_job_survives_the_death_of_a_worker_and_of_a_member(program, tmp_path):
    """Three nodes train.  The leader of etcd is killed, then a worker, then the whole node with rank 0."""
    with closing(SharedCluster(tmp_path, [program()] * 3)) as shared, ExitStack() as stack:
        cluster, nodes = shared.whole(), []
        command = [TORCH / "torchrun", "--nnodes=2:3", "--max-restarts=10", "--local-addr=127.0.0.1"]
        command += ["--rdzv-backend=actcd", "--rdzv-id=job", "--rdzv-conf=last_call_timeout=5"]
        command += [f"--rdzv-endpoint={','.join(member.endpoint for member in cluster.members)}"]
        command += [ROOT / "tests" / "e2e" / "python_client" / "training.py", tmp_path]
        for number in range(3):
            log = stack.enter_context((tmp_path / f"node{number}.log").open("w"))
            environment = {**os.environ, "GLOO_SOCKET_IFNAME": "lo", "OMP_NUM_THREADS": "1"}
            node = subprocess.Popen(command, cwd=tmp_path, env=environment, stdout=log, stderr=log)
            nodes.append(stack.enter_context(node))
            stack.callback(node.terminate)

        def last_step():
            """Return the last step, and the process ids of its workers and their nodes by rank."""
            with suppress(FileNotFoundError):
                step, *ids = map(int, (tmp_path / "step").read_text().split())
                return step, ids[::2], ids[1::2]
            return 0, [], []

        def wait_for_steps(size, without=()):
            step = last_step()[0]

            def is_training():
                now, workers, _ = last_step()
                return now > step + 3 and len(workers) == size and not set(without) & set(workers)

            wait_for(is_training, 240, f"{size} workers train; see {tmp_path}")
            return last_step()

        wait_for_steps(3)
        cluster.leader().kill()
        _, workers, _ = wait_for_steps(3)
        os.kill(workers[1], signal.SIGKILL)
        _, workers, parents = wait_for_steps(3, without=workers[1:2])
        for each in (parents[0], workers[0]):
            os.kill(each, signal.SIGKILL)
        wait_for_steps(2)
        (tmp_path / "stop").touch()
        assert sorted(node.wait(300) for node in nodes) == [-signal.SIGKILL, 0, 0]
        assert float((tmp_path / "weight").read_text()) == pytest.approx(3, abs=0.1)

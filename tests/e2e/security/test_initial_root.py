"""The setting `initial-root-password-file` in processes."""

from contextlib import closing

import pytest

from actcd import Client
from actcd.archive.buckets.objects import open_objects
from actcd.archive.format.catalog import Catalog
from actcd.client.errors import EtcdError
from tests.e2e.cluster import Cluster
from tests.e2e.forked import run_command
from tests.e2e.harness import STOP_TIMEOUT_S, Server, actcd, real_etcd, wait_for
from tests.e2e.seats import PATIENCE_S, Seats
from tests.support.samples import sampled

pytestmark = pytest.mark.e2e

STEPS = ("role add root", "user add root:earlier", "user grant-role root root", "auth enable", "auth disable")


@pytest.fixture
def setting(tmp_path):
    (tmp_path / "password").write_bytes(b"\xef\xbb\xbfsesame\r\n")
    return {"initial-root-password-file": str(tmp_path / "password"), "bcrypt-cost": 4}


def assert_secured(server, password="sesame"):
    """The first answer to an anonymous client is a refusal, and root can write."""
    anonymous = Client(server.endpoint, timeout=PATIENCE_S, connect_timeout=PATIENCE_S)
    with anonymous, pytest.raises(EtcdError, match="user name is empty"):
        anonymous.get("key")
    with Client(server.endpoint, user="root", password=password, timeout=PATIENCE_S) as client:
        client.put("key", "value")


def test_seats_serve_nobody_without_a_login_and_are_archived(tmp_path, setting):
    archive = {"actor": "actcd.extensions.archive:ArchiveActor", "options": {"to": str(tmp_path / "archive")}}
    (tmp_path / "archive").mkdir()
    with closing(Seats(tmp_path, {**setting, "extensions": [archive]})) as seats:
        seats.write_list("abc")
        seats.launch("abc")
        for name in "abc":
            assert_secured(seats[name])
            assert [seats[name].page(path)[0] for path in ("/livez", "/readyz", "/health", "/metrics")] == [200] * 4
            assert not seats[name].logged("sesame")

        def is_archived():
            timelines = Catalog.of(open_objects(str(tmp_path / "archive")).list()).timelines
            return any(timeline.last_revision == 4 for timeline in timelines)

        wait_for(is_archived, PATIENCE_S, "the three writes are archived")


@pytest.mark.parametrize("done", sampled([1, 2, 3, 4, 5], 2))
def test_a_start_continues_after_any_step_and_keeps_an_existing_password(tmp_path, setting, done):
    with closing(Server(actcd(), tmp_path, {"bcrypt-cost": 4})) as server:
        server.start()
        for step in STEPS[:done]:
            login = ["--user=root:earlier"] if step == "auth disable" else []
            assert run_command([*step.split(), f"--endpoints={server.endpoint}", *login], {}).returncode == 0
        server.kill()
        server.settings = setting
        server.launch()
        assert_secured(server, "earlier" if done > 1 else "sesame")


@pytest.mark.extended
def test_etcd_applies_the_entries(tmp_path, setting):
    with closing(Cluster(tmp_path, [actcd(), actcd(), real_etcd()], setting, proxied=False)) as cluster:
        cluster.found(3)
        for member in cluster.members:
            assert_secured(member)


def test_a_seat_without_the_file_ends_before_it_waits_for_the_others(tmp_path):
    with closing(Seats(tmp_path, {"initial-root-password-file": str(tmp_path / "none")})) as seats:
        seats.write_list("abc")
        assert seats["a"].launch().wait(STOP_TIMEOUT_S) == 1
        assert seats["a"].logged("none cannot be read: No such file")

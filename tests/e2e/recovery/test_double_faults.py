"""Two faults, or a fault and a plausible step of an operator. Members that serve agree, and the newest data stays."""

import shutil
from contextlib import closing

import pytest

from actcd import Client
from actcd.core.membership.lost_data import DIVERGED
from actcd.core.seats.cause import Cause
from tests.e2e.cluster import Cluster
from tests.e2e.clusters.seat_keys import fill
from tests.e2e.harness import wait_for
from tests.e2e.seats import PATIENCE_S, Seats

pytestmark = [pytest.mark.e2e, pytest.mark.long]


@pytest.fixture
def seats(tmp_path):
    with closing(Seats(tmp_path)) as made:
        yield made


def write(member, prefix, count=20):
    with Client(member.endpoint, timeout=PATIENCE_S) as client:
        for number in range(count):
            client.put(f"{prefix}{number}", "v")


def count(member, prefix):
    with Client(member.endpoint, timeout=PATIENCE_S) as client:
        return len(list(client.range(prefix=prefix)))


def fork(holder, victim, lagging):
    """Let *victim* lose the keys "old", and go on with *lagging*, which never had them. Leave *holder* stopped."""
    lagging.stop()
    victim.stop()
    earlier = shutil.copytree(victim.data_dir, victim.directory / "earlier")
    victim.start()
    write(holder, "old")
    holder.kill()
    victim.kill()
    shutil.rmtree(victim.data_dir)
    earlier.rename(victim.data_dir)
    for _ in range(3):  # the lost part may have included elections
        lagging.launch()
        victim.start()
        lagging.kill()
        victim.kill()
    lagging.launch()
    victim.start()


def test_a_seat_whose_writes_the_others_have_lost_waits_for_a_person(seats):
    """42."""
    seats.found("abc")
    fork(*(seats[name] for name in "abc"))
    for _ in range(2):
        seats.launch("a")
        seats.wait_until(lambda status: status["seats"][0]["role"] == "superseded", "a has stopped")
        seats.wait_until(lambda status: Cause.DIVERGED.value in status["waitingFor"], "the status has the reason")
        seats["a"].kill()
    assert seats["a"].command("restore", str(seats["a"].data_dir), "--yes").returncode == 0
    seats.launch("a")
    seats.complete()
    assert count(seats["c"], "old") == 20


@pytest.mark.extended
def test_no_snapshot_replaces_such_writes_without_the_list(tmp_path):
    with closing(Cluster(tmp_path, settings={"snapshot-catchup-entries": 5}, proxied=False)) as cluster:
        cluster.found(3)
        holder, *others = cluster.members
        fork(holder, *others)
        write(others[0], "new", 100)
        assert holder.launch().wait(PATIENCE_S) == 1
        assert DIVERGED in holder.log_tail()
        for member in others:
            member.kill()
        assert holder.launch().wait(PATIENCE_S) == 1
        for is_forced in (True, False):
            holder.settings = {**holder.settings, "force-new-cluster": is_forced}
            holder.start()
            assert count(holder, "old") == 20
            holder.stop()


def test_a_smaller_copy_leaves_its_original_alone(seats, tmp_path):
    """43."""
    ids, values = seats.found("abc"), fill(seats)
    assert seats.values("a") == values
    (tmp_path / "staging").mkdir()
    with closing(Seats(tmp_path / "staging")) as staging:
        seats["a"].stop()
        shutil.copytree(seats["a"].data_dir, staging["a"].data_dir)
        staging.write_list("a")
        staging.launch("a")
        staging["a"].wait_for_log("may be a copy")
        assert not staging["a"].logged("started remote peer")
        assert staging["a"].command("recover", "--yes").returncode == 0
        staging.complete()
        write(staging["a"], "staging")
        assert count(staging["a"], "k") == len(values)
        seats.launch("a")
        assert (seats.complete(), seats.values("a")) == (ids, values)


@pytest.mark.extended
def test_a_copy_that_starts_first_leaves_an_original_without_the_list_alone(seats, tmp_path):
    """43. `members-min` keeps the copy from removing the third member before the original runs."""
    with closing(Cluster(tmp_path / "original", proxied=False)) as original:
        original.directory.mkdir()
        original.found(3)
        write(original.members[0], "old")
        *copied, left = original.members
        for member in original.members:
            member.kill()
        seats.settings["members-min"] = 5
        for member in copied:
            shutil.copytree(member.data_dir, seats[member.name].data_dir)
        names = [*(member.name for member in copied), "new"]
        seats.write_list(names)
        seats.launch(names)
        seats.wait_until(lambda status: "a lower members-min" in status["waitingFor"], "the copy has a leader")
        for member in original.members:
            member.launch()
        seats.wait_until(lambda status: "If this cluster is a copy" in status["waitingFor"], "the original answers")
        write(seats[names[0]], "staging")
        assert (count(left, "old"), count(left, "staging")) == (20, 0)
        with seats.client(names[:1]) as client:
            client.admin.remove_member(original.member_id(left))
        seats.complete()
        for name in names:
            lines = seats[name].log_path.read_text().splitlines()
            assert not [line for line in lines if "started remote peer" in line and left.peer_url in line]


@pytest.mark.extended
def test_a_cluster_moves_and_shrinks_at_once(seats):
    seats.settings["members-min"] = 1
    ids, values = seats.found("abc"), fill(seats)
    seats["a"].stop()
    moved, spare = seats["a"], seats["spare"]
    moved.peer_reservation, spare.peer_reservation = spare.peer_reservation, moved.peer_reservation
    seats.write_list("a")
    seats.launch("a")
    assert (seats.complete(), seats.values("a")) == ({"a": ids["a"]}, values)


@pytest.mark.extended
def test_damaged_seats_keep_their_newer_stores_after_a_recovery(seats):
    """44."""
    seats.found("abc")
    seats["a"].stop()
    write(seats["b"], "new")
    for name in "bc":
        seats[name].stop()
        shutil.rmtree(seats[name].data_dir / "member/wal")
    seats.launch("abc")
    seats.wait_until(
        lambda status: [it["role"] for it in status["seats"]] == ["member", "damaged", "damaged"], "all run"
    )
    assert "b is damaged, but its store may be newer" in seats["a"].command("recover", "--yes").stdout
    for name in "bc":
        seats[name].wait_for_log("a person: a leads another cluster")
        assert not (seats[name].data_dir / "aside").exists()
    for name in "bc":
        wait_for(lambda name=name: seats[name].command("rejoin", "--yes").returncode == 0, PATIENCE_S, "it rejoins")
    seats.complete()


def test_the_majority_of_a_young_cluster_serves_beside_a_forced_member(tmp_path):
    with closing(Cluster(tmp_path, proxied=False)) as cluster:
        cluster.found(3)
        forced, *others = cluster.members
        for member in cluster.members:
            member.kill()
        forced.settings = {**forced.settings, "force-new-cluster": True}
        forced.start()
        write(forced, "alone")
        for prefix in ("other revisions", "other hashes"):
            others[0].launch()
            others[1].start()
            write(others[1], prefix, 5)
            for member in others:
                member.stop()

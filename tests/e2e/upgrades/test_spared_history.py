"""With the same settings, a new cluster compacts, and an upgraded one keeps its history."""

from contextlib import closing

import pytest

from actcd.client.errors import Compacted
from tests.e2e.forked import run_command
from tests.e2e.harness import wait_for
from tests.e2e.seats import PATIENCE_S, Seats

pytestmark = [pytest.mark.e2e, pytest.mark.long]

SETTINGS = {"auto-compaction-retention": "300ms", "auto-compaction-spares-old-data": True}


@pytest.fixture
def seats(tmp_path):
    with closing(Seats(tmp_path)) as made:
        yield made


def write_history(seats):
    with seats.client() as client:
        return min(client.put("key", value) for value in "xyz")


def is_compacted(seats, revision):
    with seats.client() as client:
        try:
            return not client.get("key", revision=revision)
        except Compacted:
            return True


def test_a_new_cluster_compacts_also_after_an_early_restart(seats):
    seats.settings |= SETTINGS | {"auto-compaction-retention": "1h"}
    seats.found("a")
    revision = write_history(seats)
    seats["a"].wait_for_log("completed auto compaction")
    assert not is_compacted(seats, revision)
    seats["a"].kill()
    seats["a"].settings |= SETTINGS
    seats.launch("a")
    wait_for(lambda: is_compacted(seats, revision), PATIENCE_S, "it compacts")


@pytest.mark.extended
def test_an_upgraded_cluster_keeps_its_history_until_asked_also_with_a_new_leader(seats):
    seats.found("a")
    revision = write_history(seats)
    seats["a"].kill()
    seats.settings |= SETTINGS
    seats["a"].settings |= SETTINGS
    seats.found("abc")
    seats["a"].wait_for_log("auto-compaction-spared")
    seats["a"].stop()
    wait_for(lambda: any(seats[it].logged("auto-compaction-spared") for it in "bc"), PATIENCE_S, "another one leads")
    assert not is_compacted(seats, revision)
    assert run_command(["compaction", "1", "--endpoints", seats["b"].endpoint], {}).returncode == 0
    wait_for(lambda: is_compacted(seats, revision), PATIENCE_S, "it compacts")
    revision = write_history(seats)
    for name in "bc":
        seats[name].kill()
    seats.launch("bc")
    wait_for(lambda: is_compacted(seats, revision), PATIENCE_S, "it compacts after a restart, too")


def compact(seats):
    revision = write_history(seats)
    with seats.client() as client:
        client.compact(revision)


def upgrade_from(release, seats):
    """Restart with the shipped settings, and without the files that *release* did not write."""
    seats["a"].stop()
    for name in {"0.1.0": ["keeps-history", "cluster"], "0.2.0": ["keeps-history"]}[release]:
        (seats["a"].data_dir / "member" / name).unlink()
    seats.settings |= SETTINGS
    seats["a"].settings |= SETTINGS
    seats.found("abc")


@pytest.mark.extended
@pytest.mark.parametrize(("release", "was_compacted"), [("0.1.0", True), ("0.1.0", False), ("0.2.0", False)])
def test_compactions_by_clients_do_not_start_the_schedule_also_at_later_members(seats, release, was_compacted):
    seats.found("a")
    if was_compacted:
        compact(seats)
    upgrade_from(release, seats)
    compact(seats)
    revision = write_history(seats)
    seats["a"].wait_for_log("auto-compaction-spared")
    for name in "abc":
        seats[name].kill()
    seats.launch("bc")
    wait_for(lambda: any(seats[it].logged("auto-compaction-spared") for it in "bc"), PATIENCE_S, "another one leads")
    assert not is_compacted(seats, revision)


@pytest.mark.extended
def test_a_cluster_that_0_2_0_has_compacted_continues_to_also_at_later_members(seats):
    seats.found("a")
    compact(seats)
    upgrade_from("0.2.0", seats)
    seats["a"].stop()
    revision = write_history(seats)
    wait_for(lambda: is_compacted(seats, revision), PATIENCE_S, "it compacts")

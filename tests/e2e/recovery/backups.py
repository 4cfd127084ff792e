"""Backs up and restores a cluster with the list `members`."""

import time

from actcd.archive import Archive, ArchiveError
from tests.e2e.forked import run_command
from tests.e2e.harness import wait_for
from tests.e2e.seats import PATIENCE_S


def saved(seats, name="a"):
    seats.values(name)
    path = seats.directory / "snapshot"
    assert run_command(["snapshot", "save", str(path), "--endpoints", seats[name].endpoint], {}).returncode == 0
    return path


def put(seats, key, names=None):
    with seats.client(names) as client:
        return client.put(key, "x")


def restore_by_hand(seat, snapshot, cluster=()):
    members = ",".join(f"{each.name}={each.peer_url}" for each in cluster or [seat])
    flags = f"--initial-cluster={members}", f"--initial-advertise-peer-urls={seat.peer_url}"
    flags += f"--name={seat.name}", f"--data-dir={seat.data_dir}"
    flags += ("--bump-revision=1000000000",) * (len(cluster) > 1)
    assert run_command(["snapshot", "restore", str(snapshot), *flags], {}).returncode == 0


def with_archive(seats):
    options = {"to": str(seats.directory / "archive"), "every-s": 0.2}
    seats.settings["extensions"] = [{"actor": "actcd.extensions.archive:ArchiveActor", "options": options}]
    return options


def wait_until_archived(seats, key, timeline):
    def is_archived():
        time.sleep(0.2)
        try:
            return Archive(str(seats.directory / "archive"), timeline=timeline).get(key)
        except ArchiveError:
            return False

    put(seats, key)
    wait_for(is_archived, PATIENCE_S, f"{key} is in timeline {timeline}")

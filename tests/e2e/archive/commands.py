"""Runs the archive's commands, and reads their results."""

from actcd.archive.format.catalog import Catalog
from actcd.cli.client import program
from tests.e2e.archive.recordings import WAIT_S
from tests.e2e.harness import LONG_TIMEOUTS, wait_for
from tests.e2e.recovery.snapshots import restored


def run(*arguments):
    return program.run(["archive", *map(str, arguments)], LONG_TIMEOUTS)


def reaches(objects, revision, timeline=1):
    def holds():
        newest = Catalog.of(objects.list()).newest
        return newest.number == timeline and newest.latest() >= revision

    wait_for(holds, WAIT_S, f"revision {revision} is in timeline {timeline}")


def copy_of(production, url, directory, *flags):
    """Restore the archive with the peer URL of *production*, and so with its cluster id. It listens on other ports."""
    snapshot, config = directory.with_suffix(".db"), production.config()
    assert run("restore", url, f"--snapshot-file={snapshot}") == 0
    same = {name: config[name] for name in ("initial-cluster", "initial-advertise-peer-urls")}
    copy, _ = restored(production.program, snapshot, directory, *(f"--{name}={same[name]}" for name in same), *flags)
    copy.settings = {**copy.settings, **same}
    return copy

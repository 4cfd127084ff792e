"""Restores an archive."""

from __future__ import annotations

from actcd.cli.client import program
from tests.e2e.harness import SHORT_TIMEOUTS, Server
from tests.e2e.recovery.snapshots import restored


def restore(url, target, *flags):
    """Restore the archive into a server of the program *target*, which is not started yet. It keeps the history."""
    directory, maker = target
    if maker.name != "actcd":
        snapshot = directory.with_suffix(".db")
        assert program.run(["archive", "restore", str(url), f"--snapshot-file={snapshot}", *flags], {}) == 0
        return restored(maker, snapshot, directory)[0]
    server = Server(maker, directory, {**SHORT_TIMEOUTS, "data-dir": str(directory / "restored")})
    cluster = server.config()["initial-cluster"]
    urls = [f"--initial-cluster={cluster}", f"--initial-advertise-peer-urls={cluster.partition('=')[2]}"]
    words = ["archive", "restore", str(url), f"--data-dir={server.data_dir}", "--bump-revision=0"]
    assert program.run([*words, *urls, *flags], {}) == 0
    return server

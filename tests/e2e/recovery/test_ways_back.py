"""Each way in which a store goes back, as a watch, a lock, a webhook and the gRPC proxy see it."""

import re
import shutil
from contextlib import ExitStack, closing
from functools import partial

import pytest

from actcd import Client
from actcd.archive import Archive, ArchiveError
from actcd.client.errors import Compacted
from actcd.core.prefixes import CURSORS
from tests.e2e.client import connect
from tests.e2e.cluster import TIMING
from tests.e2e.extensions.helpers import receiving
from tests.e2e.forked import run_command
from tests.e2e.grpc_proxies import actcd_proxy, proxying
from tests.e2e.harness import LONG_TIMEOUTS, Server, actcd, initial_cluster, wait_for
from tests.e2e.proxies.calls import serializable
from tests.e2e.seats import PATIENCE_S, Seats

pytestmark = [pytest.mark.e2e, pytest.mark.long]

PREFIX, KEPT, LOST = "/app/", "/app/kept", "/app/lost"
ABSENT = f"{CURSORS}Follower@absent/{PREFIX}"
"""The cursor of a follower on a member that joins only later, and so knows nothing of the way back."""


class Scene:
    """A cluster with a webhook and a proxy. Its first member has the data that survives."""

    def __init__(self, directory, stack):
        self.directory, self.stack = directory, stack
        self.receiver = stack.enter_context(receiving(directory, PREFIX))
        self.extensions = [self.receiver.entry]
        self.snapshot, self.archive = directory / "backup.db", directory / "archive"

    def found(self, names):
        made = (Server(actcd(), self.directory / name, name=name) for name in names)
        self.members = [self.stack.enter_context(closing(each)) for each in made]
        for member in self.members:
            member.settings = {**TIMING, "initial-cluster": initial_cluster(self.members)}
            member.settings["extensions"] = self.extensions
        self.start(self.members)
        self._fill()

    def found_seats(self, names):
        self.seats = self.stack.enter_context(closing(Seats(self.directory, {"extensions": self.extensions})))
        self.seats.found(names)
        self.members = [self.seats[name] for name in names]
        self._fill()

    def start(self, members):
        for member in members:
            member.launch()
        for member in members:
            member.wait_until_ready(PATIENCE_S)

    def _fill(self):
        """Write a key, and wait until a backup would have the webhook's cursor after it."""
        with Client(self.members[0].endpoint, timeout=PATIENCE_S) as client:
            client.put(ABSENT, "1")
            revision = client.put(KEPT, "x")
            wait_for(
                lambda: any(int(each.value[:20]) >= revision for each in client.range(prefix=CURSORS)),
                PATIENCE_S,
                "the cursor is stored",
            )
        self.proxy = self.stack.enter_context(proxying(actcd_proxy(), self.directory / "proxy", self.members))

    def run(self, *words):
        done = run_command(list(map(str, words)), LONG_TIMEOUTS, PATIENCE_S)
        assert done.returncode == 0, done.stderr
        return done.stdout + done.stderr

    def save(self):
        self.run("snapshot", "save", self.snapshot, f"--endpoints={self.members[0].endpoint}")

    def use(self):
        """Let all clients see revisions that no backup has."""
        with Client(self.members[-1].endpoint, timeout=PATIENCE_S) as client:
            client.get(KEPT)  # waits for a leader, so that no write is lost in an election
            for number in range(10):
                client.put(LOST, str(number))
            self.token, self.seen = token_of(client), client.revision()
        wait_for(lambda: LOST in self.delivered(), PATIENCE_S, "the webhook has delivered the key")
        wait_for(lambda: self.cached() == [b"9"], PATIENCE_S, "the proxy has the key")

    def lose(self, members):
        for member in members:
            member.kill()
        for member in members:
            shutil.rmtree(member.data_dir)

    def restore(self, *words):
        """Replace the data of all members, with the same ids."""
        self.lose(self.members)
        for member in self.members:
            names = ("name", "data-dir", "initial-cluster", "initial-advertise-peer-urls")
            self.run(*words, *(f"--{name}={member.config()[name]}" for name in names))
        self.start(self.members)

    def delivered(self):
        keys = set()
        for message in self.receiver.accepted.copy():
            if message["type"] == "keys.reloaded":
                keys.clear()
            keys |= {change["key"] for change in message["data"]["changes"]}
        return keys

    def cached(self):
        with connect(self.proxy.endpoint) as client:
            return serializable(client, LOST.encode())


def token_of(client):
    with client.lock("/lock") as lock:
        return lock.revision


def snapshot_restore(scene, *flags, names="a", times=1):
    scene.found(names)
    scene.save()
    for _ in range(times):
        scene.use()
        scene.restore("snapshot", "restore", scene.snapshot, *flags, *named_bump(scene))


def named_bump(scene):
    """Return the flag that a first attempt names for several members."""
    if len(scene.members) == 1:
        return []
    config = scene.members[0].config()
    flags = [f"--{name}={config[name]}" for name in ("name", "initial-cluster", "initial-advertise-peer-urls")]
    refused = run_command(["snapshot", "restore", str(scene.snapshot), f"--data-dir={scene.snapshot}.new", *flags], {})
    return re.findall(r"--bump-revision=\d+", refused.stderr)


def outrun_archive(scene):
    """Leave the archive without the last writes, as after an outage of its bucket. Return its entry."""
    entry = {"actor": "actcd.extensions.archive:ArchiveActor", "options": {"to": str(scene.archive), "every-s": 0.1}}
    scene.extensions.append(entry)
    scene.found("a")

    def has_cursor():
        try:
            return len(Archive(scene.archive).range()) == 3
        except ArchiveError:
            return False

    wait_for(has_cursor, PATIENCE_S, "the key and the cursors are archived")
    scene.members[0].stop()
    scene.extensions.remove(entry)
    scene.start(scene.members)
    scene.use()
    return entry


def archive_restore(scene):
    outrun_archive(scene)
    scene.restore("archive", "restore", scene.archive)


def restore_on_start(scene, options=()):
    entry = outrun_archive(scene)
    scene.lose(scene.members)
    entry["options"] |= {"restore-on-start": True, **dict(options)}
    scene.extensions.append(entry)
    scene.start(scene.members)


def cluster_restore(scene, names, times=1):
    """Before each further restore, all disks are lost."""
    scene.found_seats(names)
    scene.save()
    restore = ("cluster", "restore", scene.snapshot, "--yes", f"--config-file={scene.members[0].file}")
    for number in range(times):
        scene.use()
        if number:
            scene.lose(scene.members)
            scene.seats.found(names)
        assert "connection refused" not in scene.run(*restore)


def lose_majority(scene):
    scene.members[0].stop()
    scene.use()
    scene.lose(scene.members[1:])


def cluster_recover(scene):
    scene.found_seats("abc")
    lose_majority(scene)
    scene.seats.launch("abc")
    wait_for(lambda: scene.members[0].command("recover", "--yes").returncode == 0, PATIENCE_S, "it is recovered")
    scene.seats.complete()


def force_new_cluster(scene):
    scene.found("abc")
    lose_majority(scene)
    scene.members[0].settings["force-new-cluster"] = True
    scene.start(scene.members[:1])


def row(name, go_back, *, rises=True, marks=()):
    return pytest.param(go_back, rises, id=name, marks=marks)


SLOW = pytest.mark.extended
WAYS = [
    row("snapshot restore, twice", partial(snapshot_restore, times=2)),
    row("snapshot restore of three members, twice", partial(snapshot_restore, names="abc", times=2)),
    row("archive restore", archive_restore, marks=SLOW),
    row("restore-on-start", restore_on_start),
    row("cluster restore, twice", partial(cluster_restore, names="a", times=2)),
    row("cluster restore of three members", partial(cluster_restore, names="abc"), marks=SLOW),
    row("cluster recover", cluster_recover, marks=SLOW),
    row("--bump-revision=0", lambda scene: snapshot_restore(scene, "--bump-revision=0"), rises=False),
    row(
        "restore-bump-revision: 0",
        partial(restore_on_start, options={"restore-bump-revision": 0}),
        rises=False,
        marks=SLOW,
    ),
    row("force-new-cluster", force_new_cluster, rises=False),
]


@pytest.mark.parametrize(("go_back", "rises"), WAYS)
def test_clients_notice_that_the_store_has_gone_back(tmp_path, go_back, rises):
    with ExitStack() as stack:
        scene = Scene(tmp_path, stack)
        go_back(scene)
        client = stack.enter_context(Client(scene.members[0].endpoint, timeout=PATIENCE_S))
        assert (client.get(KEPT).value, client.get(LOST)) == (b"x", None)
        assert (token_of(client) > scene.token) == rises
        if rises:
            with pytest.raises(Compacted), client.watch(prefix=PREFIX, start_revision=scene.seen + 1) as watch:
                next(watch)
        else:
            assert client.get(KEPT, revision=1) is None, "the history is kept"
        wait_for(lambda: scene.delivered() == {KEPT}, PATIENCE_S, "the webhook reloads")
        assert rises or int(client.get(ABSENT).value[:20]) == 0
        wait_for(lambda: scene.cached() == [], PATIENCE_S, "the proxy forgets the key")

"""The copy of `make-mirror` is complete, or the command says why not."""

import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from actcd import Client
from actcd.client import LeaseNotFound, Put, RequestTooLarge
from tests.e2e.commands.background import PATIENCE_S, Backgrounds
from tests.e2e.harness import ACTCD, Server, actcd, real_etcd, running

pytestmark = pytest.mark.e2e

SETTINGS = {"unsafe-no-fsync": True, "max-request-bytes": 100_000}


@pytest.fixture(scope="module", params=[actcd, pytest.param(real_etcd, marks=pytest.mark.client)])
def members(request, tmp_path_factory):
    with (
        running(Server(request.param(), tmp_path_factory.mktemp("source"), SETTINGS)) as source,
        running(Server(request.param(), tmp_path_factory.mktemp("copy"), {**SETTINGS, "max-txn-ops": 10})) as copy,
    ):
        yield source, copy


def emptied(member):
    with Client(member.endpoint, timeout=PATIENCE_S) as client:
        client.delete("\0", end="\0")
        yield client


@pytest.fixture
def source(members):
    yield from emptied(members[0])


@pytest.fixture
def copy(members):
    yield from emptied(members[1])


@pytest.fixture
def mirror(members, tmp_path):
    def start(*flags, to=members[1], **options):
        words = "make-mirror", f"--endpoints={members[0].endpoint}", "--dial-timeout=30s", to.endpoint
        return backgrounds(*words, *flags, **options)

    with Backgrounds(tmp_path) as backgrounds:
        yield start


def content(client, prefix="\0"):
    items = client.range("\0", end="\0") if prefix == "\0" else client.range(prefix=prefix)
    return {item.key.removeprefix(prefix): item.value for item in items}


def put_largest(client, key):
    """The limit includes the request's id, whose length differs between members by up to three bytes."""
    for size_bytes in range(100_000, 0, -1):
        try:
            with suppress(LeaseNotFound):
                client.put(key, "x" * size_bytes, lease=1)  # two further bytes, and no effect
            return client.put(key, "x" * (size_bytes - 1))
        except RequestTooLarge:
            continue
    raise AssertionError("no value fits")


def test_the_largest_values_and_revisions_are_copied(mirror, source, copy):
    put_largest(source, "existing")
    command = mirror()
    command.wait_for(lambda: copy.get("existing"), "the first copy")
    put_largest(source, "changed")
    source.txn(then=[Put(f"many/{number}", "") for number in range(100)])
    for number in range(9):
        source.put(f"long/{number}" + "k" * 90_000, "")
    source.delete(prefix="long/")
    source.put("last", "")
    command.wait_for(lambda: copy.get("last"), "the changes")
    assert content(copy) == content(source)


@pytest.mark.parametrize(
    ("flag", "reason"),
    [
        (f"--dest-prefix={'long' * 10}/", "raise its max-request-bytes"),
        ("--no-dest-prefix", 'the key "a/" would be empty'),
    ],
)
def test_a_key_that_the_destination_cannot_hold_is_named(flag, reason, mirror, source, copy):
    put_largest(source, "a/")
    command = mirror("--prefix=a/", flag)
    assert (command.exit_code(), reason in command.errors, content(copy)) == (1, True, {})


@pytest.mark.parametrize("flags", ["", "--prefix=a/ --dest-prefix=a/b/", "--prefix=a/ --no-dest-prefix"])
def test_a_mirror_into_itself_is_refused(flags, mirror, members, source):
    revision = source.put("a/k", "v")
    command = mirror(*flags.split(), "--surplus-keys=delete", to=members[0])
    assert (command.exit_code(), "into itself" in command.errors) == (128, True)
    assert (source.revision(), source.leases()) == (revision, [])


def test_a_mirror_to_a_similar_prefix_of_its_own_cluster_works(mirror, members, source):
    source.put("a/k", "v")
    mirror("--prefix=a/", "--dest-prefix=ab/", to=members[0]).wait_for(lambda: source.get("ab/k"), "the copy")


def test_a_mirror_can_remove_its_prefix(mirror, source, copy):
    source.put("a/k", "v")
    mirror("--prefix=a/", "--no-dest-prefix").wait_for(lambda: copy.get("k"), "the copy")


def test_surplus_keys_are_refused_until_they_are_kept_or_deleted(mirror, source, copy, tmp_path):
    source.txn(then=[Put("a/1", "new"), Put("a/3", "new")])
    copy.txn(then=[Put("b/1", "old"), Put("b/2", "old"), Put("b0", "other")])
    flags, revision = ("--prefix=a/", "--dest-prefix=b/"), copy.revision()
    command = mirror(*flags)
    assert (command.exit_code(), '"b/2" (1 in all)' in command.errors, copy.revision()) == (1, True, revision)

    (etcdctl := tmp_path / "etcdctl").symlink_to(Path(sys.executable).with_name("actcd"))
    for more, options, keeps in (
        (["--surplus-keys=keep"], {}, True),
        ([], {"tool": [etcdctl]}, True),
        (["--surplus-keys=delete"], {}, False),
        ([], {}, False),
    ):
        copy.delete("b/3")
        command = mirror(*flags, *more, **options)
        command.wait_for(lambda: copy.get("b/3"), "the copy")
        command.close()
        assert content(copy, "b/") == content(source, "a/") | ({"2": b"old"} if keeps else {})
    assert copy.get("b0") is not None


def test_a_mirror_ends_when_its_destination_has_lost_the_copy(mirror, source, tmp_path):
    source.txn(then=[Put("a", ""), Put("b", "")])
    with running(Server(actcd(), tmp_path / "member", SETTINGS)) as member, Client(member.endpoint) as copy:
        command = mirror(to=member)
        command.wait_for(lambda: copy.get("b"), "the copy")
        source.put("c", "")  # the response to an earlier write is processed before this one is sent
        command.wait_for(lambda: copy.get("c"), "the change")
        member.kill()
        member.settings = {**member.settings, "data-dir": str(tmp_path / "empty")}
        member.start()
        source.put("d", "")
        assert (command.exit_code(), "restored or replaced" in command.errors) == (1, True)


def test_an_idle_mirror_ends_after_a_restore_that_keeps_the_id_of_its_destination(mirror, source, tmp_path):
    backup = tmp_path / "backup.db"
    with running(Server(actcd(), tmp_path / "member", SETTINGS)) as member, Client(member.endpoint) as copy:
        copy.admin.snapshot(backup)
        command = mirror(to=member)
        for key in "ab":  # the response to the first write is processed before the second is sent
            source.put(key, "")
            command.wait_for(lambda key=key: copy.get(key), "the copy")
        member.kill()
        member.settings = {**member.settings, "data-dir": str(tmp_path / "restored")}
        names = ("data-dir", "name", "initial-cluster", "initial-advertise-peer-urls")
        flags = [f"--{name}={member.config()[name]}" for name in names]
        subprocess.run([*ACTCD, "snapshot", "restore", backup, *flags], check=True, capture_output=True)
        member.start()
        assert (command.exit_code(), "restored or replaced" in command.errors) == (1, True)


def test_each_cluster_keeps_the_cursors_of_its_own_extensions(mirror, source, copy):
    source.txn(then=[Put("/actcd/cursors/a", "source"), Put("/z", "v")])
    copy.txn(then=[Put("/actcd/cursors/a", "copy"), Put("/actcd/cursors/b", "copy")])
    mirror("--surplus-keys=delete").wait_for(lambda: copy.get("/z"), "the copy")
    assert content(copy, "/actcd/cursors/") == {"a": b"copy", "b": b"copy"}


def test_no_lock_or_job_stays_held_in_the_copy(mirror, source, copy):
    """Other keys with a lease are copied, even with the lease's id in their names."""
    source.queue("queue").put("job")
    with source.lock("locks/before"), source.lease(60) as lease, source.queue("queue").take(ttl=60):
        command = mirror()
        command.wait_for(lambda: copy.count(prefix="queue/") == source.count(prefix="queue/"), "the first copy")
        with source.read_lock("locks/later"):
            source.put(f"services/a{lease.id:x}", "", lease=lease)
            source.put("services/0", "")
            command.wait_for(lambda: copy.count(prefix="services/") == 2, "the changes")
            assert copy.count(prefix="locks/") == 0
            with copy.queue("queue").take(timeout=0) as job:
                assert job.text == "job"

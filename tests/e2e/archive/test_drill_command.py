"""`actcd archive drill` passes only if a restored copy has run and equals the archive, and leaves nothing behind."""

import os
import resource
import signal
import socket
import ssl
import subprocess
from random import Random
from urllib.request import HTTPSHandler, ProxyHandler, build_opener

import pytest
from pyrage.x25519 import Identity

from actcd import Client
from actcd.archive.buckets.objects import Folder
from actcd.archive.format.catalog import Catalog
from actcd.archive.reading.restoring import database_of
from actcd.archive.reading.state import State
from actcd.cli.archive import drill_copy
from actcd.cli.client import program
from actcd.cli.client.errors import EXIT_FAILED, EXIT_INTERRUPTED
from actcd.core.mvcc.key_encoding import Bucket
from actcd.daemon.embed import Node, StartError
from tests.e2e.harness import ACTCD, wait_for
from tests.e2e.small_disks import small_disk
from tests.support.archives import Source
from tests.support.segments import segment_in

pytestmark = pytest.mark.e2e

PASSED = "the drill has passed\n"


@pytest.fixture
def work(tmp_path, monkeypatch):
    """The temporary folder, which must be empty in the end."""
    (folder := tmp_path / "work").mkdir()
    monkeypatch.setenv("TMPDIR", str(folder))
    yield folder
    assert list(folder.iterdir()) == []


@pytest.fixture
def source(tmp_path):
    """A base at revision 2, and the revisions 3 and 4 in a segment each."""
    source = Source(Folder(tmp_path / "archive"))
    source.write((b"a", b"1"))
    source.save()
    for key in (b"b", b"c"):
        source.write((key, b"1"))
        source.save_changes()
    return source


@pytest.fixture
def drill(work, capsys):
    """Run a drill in this process, and return its last words: the verdict, or else the error."""

    def run(url, *flags):
        code = program.run(["archive", "drill", str(url), *flags], {})
        out, err = capsys.readouterr()
        assert code == (0 if out.endswith(PASSED) else EXIT_FAILED), (out, err)
        assert ("has passed" in out) == (code == 0)
        return err if code else out

    return run


def files_of(folder):
    return {path: (path.stat().st_mtime_ns, path.is_file() and path.read_bytes()) for path in folder.rglob("*")}


def segments(source):
    return Catalog.of(source.objects.list()).newest


def damage(path):
    content = bytearray(path.read_bytes())
    content[len(content) // 2] ^= 0xFF
    path.write_bytes(content)


def test_a_drill_passes_in_the_shell_of_a_cluster_with_users_and_an_encrypted_archive(make_server, tmp_path, work):
    """The variables lead to a socket that notices any connection, and to files and folders that do not exist."""
    archive, key, identity = tmp_path / "archive", tmp_path / "archive.key", Identity.generate()
    key.write_text(str(identity))
    (password := tmp_path / "password").write_text("sesame")
    options = {"to": str(archive), "encrypt-to": [str(identity.to_public())], "every-s": 0.05}
    server = make_server(
        settings={
            "initial-root-password-file": str(password),
            "bcrypt-cost": 4,
            "extensions": [{"actor": "actcd.extensions.archive:ArchiveActor", "options": options}],
        }
    )
    with Client(server.endpoint, user="root", password="sesame", timeout=60) as client:
        client.put("short-lived", "x", ttl=600)
        revision = client.put("color", "blue")
        wait_for(lambda: Catalog.of(Folder(archive).list()).latest() >= revision, 60.0, "the key is archived")
    server.stop()
    before, missing = files_of(archive), str(tmp_path / "missing")
    with socket.create_server(("127.0.0.1", 0)) as production:
        url = f"https://127.0.0.1:{production.getsockname()[1]}"
        names = ("ENDPOINTS", "LISTEN_CLIENT_URLS", "LISTEN_PEER_URLS", "LISTEN_METRICS_URLS", "DISCOVERY_ENDPOINTS")
        paths = ("CACERT", "CERT", "KEY", "CERT_FILE", "TRUSTED_CA_FILE", "CONFIG_FILE", "DATA_DIR", "WAL_DIR")
        values = dict.fromkeys(names, url) | dict.fromkeys(paths, missing)
        values |= {"USER": "shop", "PASSWORD": "other", "ROOT_PASSWORD": "other", "INITIAL_CLUSTER": f"a={url}"}
        shell = {f"{prefix}_{name}": values[name] for prefix in ("ETCD", "ETCDCTL", "ACTCD") for name in values}
        shell |= {"ACTCD_ARCHIVE": str(archive), "ACTCD_ARCHIVE_IDENTITY": str(key), "HTTPS_PROXY": url}
        done = subprocess.run(
            [*ACTCD, "archive", "drill"], env=os.environ | shell, capture_output=True, text=True, check=False
        )
        production.setblocking(False)
        with pytest.raises(BlockingIOError):
            production.accept()
    assert done.returncode == 0, done.stderr
    assert done.stdout.endswith(f"equals the archive: 2 keys, 1 users, 1 roles, authentication on\n{PASSED}")
    assert files_of(archive) == before
    assert not (tmp_path / "missing").exists()

    key.write_text(str(Identity.generate()))
    for flags, text in (([f"--identity={key}"], "cannot be decrypted"), ([], "is encrypted")):
        done = subprocess.run(
            [*ACTCD, "archive", "drill", archive, *flags], capture_output=True, text=True, check=False
        )
        assert (done.returncode, done.stdout) == (EXIT_FAILED, "")
        assert text in done.stderr


def test_the_variables_of_the_image_do_not_reach_the_copy(source, work):
    shell = {"ACTCD_IMAGE": "1", "ETCD_ROOT_PASSWORD": "sesame", "ETCD_DATA_DIR": str(work / "production")}
    command = [*ACTCD, "archive", "drill", source.objects.url]
    done = subprocess.run(command, env=os.environ | shell, capture_output=True, text=True, check=False)
    assert done.stdout.endswith(f"3 keys, 0 users, 0 roles, authentication off\n{PASSED}"), done.stderr


@pytest.mark.parametrize("compacted", [0, 4, 6], ids=["whole", "compacted", "compacted-at-the-end"])
@pytest.mark.parametrize("deleted", [[b"a"], [b"a", b"b", b"c"]], ids=["one", "all"])
def test_a_history_with_deletions_and_compactions_passes(source, drill, compacted, deleted):
    source.write((b"a", b"2"))
    source.write(deletes=deleted)
    if compacted:
        source.compact(compacted)
    source.save_changes() if compacted <= 4 else source.save()
    assert f"equals the archive: {3 - len(deleted)} keys" in drill(source.objects.url)


def test_a_damaged_base_fails_even_if_an_older_one_can_replace_it(source, drill, tmp_path):
    older, newer = segments(source).bases[0], source.save()
    damage(tmp_path / "archive" / newer.path)
    assert f"{newer.path} is damaged" in drill(source.objects.url).partition("although a restore is possible")[2]
    damage(tmp_path / "archive" / older.path)
    assert "the drill has failed, and so would a restore" in drill(source.objects.url)


def test_a_missing_segment_fails(source, drill, tmp_path):
    (tmp_path / "archive" / segments(source).changes[0].path).unlink()
    assert "revisions 3 to 3 are missing" in drill(source.objects.url)


def test_a_missing_archive_fails_and_is_not_created(drill, tmp_path):
    assert "the drill has failed" in drill(tmp_path / "none")
    assert not (tmp_path / "none").exists()


def test_no_other_folder_replaces_a_missing_temporary_one(source, drill, work, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(work / "none"))
    assert f"Its folder {work / 'none'} needs room" in drill(source.objects.url)
    assert drill(source.objects.url, f"--work-dir={work}").endswith(PASSED)


@pytest.mark.parametrize("size_bytes_max", [0, 100_000, 1_000_000], ids=["nothing", "no-store", "no-log"])
def test_a_temporary_folder_without_room_fails(source, work, size_bytes_max):
    """A limit of the size of files stands in for a full disk, which only root can mount."""
    source.write((b"large", Random(0).randbytes(200_000)))
    source.save()
    done = subprocess.run(
        [*ACTCD, "archive", "drill", source.objects.url],
        preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (size_bytes_max, size_bytes_max)),
        capture_output=True,
        text=True,
        check=False,
    )
    assert (done.returncode, "has passed" in done.stdout) == (EXIT_FAILED, False)
    assert f"Its folder {work} needs room" in done.stderr


@pytest.mark.extended
@pytest.mark.parametrize("size_bytes", [4096, 1 << 20, 3 << 20, 6 << 20])
def test_a_full_temporary_disk_fails_and_is_left_empty(source, drill, tmp_path, monkeypatch, size_bytes):
    source.write((b"large", Random(0).randbytes(1 << 20)))
    source.save_changes()
    with small_disk(tmp_path / "disk", size_bytes) as disk:
        monkeypatch.setenv("TMPDIR", str(disk))
        assert f"Its folder {disk} needs room" in drill(source.objects.url)
        assert list(disk.iterdir()) == []


def test_a_copy_that_does_not_start_fails(source, drill, monkeypatch):
    def refuse(*_):
        raise StartError("its log is damaged")

    monkeypatch.setattr(Node, "launch", refuse)
    assert "the copy does not start: its log is damaged" in drill(source.objects.url)


@pytest.mark.parametrize(
    ("part", "bucket", "key", "value"),
    [
        ("keys", None, b"c", b"2"),
        ("users", Bucket.AUTH_USERS, b"eve", b"\x0a\x03eve"),
        ("roles", Bucket.AUTH_ROLES, b"all", b"\x0a\x03all"),
        ("authentication", Bucket.AUTH, b"authEnabled", b"\x00"),
    ],
)
def test_a_copy_that_differs_fails(drill, tmp_path, monkeypatch, part, bucket, key, value):
    """The restore gets the state of a store with one difference."""
    true, false = Source(Folder(tmp_path / "true")), Source(Folder(tmp_path / "false"))
    for each in (true, false):
        each.store.bucket_put(Bucket.AUTH_USERS, b"root", b"\x0a\x04root\x1a\x04root")
        each.store.bucket_put(Bucket.AUTH, b"authEnabled", b"\x01")
        if each is false and bucket:
            each.store.bucket_put(bucket, key, value)
        each.write((b"c", value if each is false and not bucket else b"1"))
        each.save()
    state = State(false.revision, segment_in(false.segment()[1]))
    monkeypatch.setattr(
        "actcd.cli.archive.drill.database_of", lambda plan, progress: database_of(plan._replace(state=state), progress)
    )
    assert drill(true.objects.url).endswith(f"the copy differs from the archive in its {part}\n")


def test_the_copy_admits_no_other_program(source, drill, monkeypatch):
    """It has the keys of an encrypted archive, and production may rely on certificates instead of users."""
    contents, refused = drill_copy.Copy.contents, []

    def try_ports(copy, revision):
        member = copy._node.config().member
        context = ssl.create_default_context(cafile=copy._client.settings.ca)
        for url in (*member.listen_client_urls, *member.listen_peer_urls):
            with pytest.raises(OSError, match=r"(?i)certificate|reset|closed|EOF|pipe"):
                build_opener(ProxyHandler({}), HTTPSHandler(context=context)).open(f"{url}/version", timeout=60)
            refused.append(url)
        return contents(copy, revision)

    monkeypatch.setattr(drill_copy.Copy, "contents", try_ports)
    assert drill(source.objects.url).endswith(PASSED)
    assert len(refused) == 2


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
@pytest.mark.parametrize("step", ["restore", "start", "contents"])
def test_a_signal_after_any_step_stops_the_copy_and_removes_it(source, work, monkeypatch, capsys, step, number):
    method, copies = getattr(drill_copy.Copy, step), []

    def interrupted(copy, *arguments):
        copies.append(copy)
        method(copy, *arguments)
        signal.raise_signal(number)

    monkeypatch.setattr(drill_copy.Copy, step, interrupted)
    assert program.run(["archive", "drill", source.objects.url], {}) == EXIT_INTERRUPTED
    assert "has passed" not in capsys.readouterr().out
    assert step == "restore" or copies[0]._node.wait_until_stopped(0)


def test_the_next_drill_removes_the_remains_of_a_killed_one(source, drill, work):
    with subprocess.Popen([*ACTCD, "archive", "drill", source.objects.url], stdout=subprocess.PIPE) as killed:
        killed.stdout.readline()
        killed.kill()
    assert drill(source.objects.url).endswith(PASSED)

"""Compose files for etcd's and Bitnami's images run with ours. ACTCD_TEST_IMAGE names an image to run in Docker."""

import os
import re
import shutil
import time
from contextlib import closing
from pathlib import Path

import pytest
import yaml

from actcd import Client
from actcd.client.errors import EtcdError
from tests.deploy.machines import PATIENCE_S, Network, run
from tests.e2e.harness import ROOT, Program, Server, running, wait_for
from tests.image.engines import Docker, StandIn, check_of
from tests.support.pki import Authority

pytestmark = [pytest.mark.image, pytest.mark.timeout(1200)]

CASES = Path(__file__).with_name("cases")
ETCD = Path(os.environ.get("ACTCD_REFERENCE") or ROOT / "reference", "3.5", "etcd")


@pytest.fixture(scope="module")
def network(tmp_path_factory):
    return Network(tmp_path_factory.mktemp("network"))


@pytest.fixture
def engine(request, tmp_path):
    file, image = tmp_path / "compose.yaml", os.environ.get("ACTCD_TEST_IMAGE")
    with closing(Docker(file, image) if image else StandIn(file, request.getfixturevalue("network"))) as made:
        yield made


OPEN = "ALLOW_NONE_AUTHENTICATION=yes"


def one(**service):
    return {"services": {"etcd": service}}


def up(engine, project, **options):
    for service in project["services"].values():
        service.update(image=engine.image, read_only=True)
    engine.file.write_text(yaml.safe_dump(project))
    engine.up(**options)


def serve(engine, project, **options):
    """Start the services, and wait for Testcontainers' line, their own checks and that of the image."""

    def is_healthy(name):
        assert engine.exit_code(name) is None, engine.log(name)
        checks = (check_of(project["services"][name], engine.default_check), engine.default_check)
        is_serving = '"status":"SERVING"' in engine.log(name)
        return is_serving and all(engine.execute(name, *check).returncode == 0 for check in checks)

    up(engine, project, **options)
    for name in project["services"]:
        wait_for(lambda name=name: is_healthy(name), PATIENCE_S, f"{name} is healthy")


def outcome(engine, project):
    up(engine, project)
    wait_for(lambda: engine.exit_code("etcd") is not None, PATIENCE_S, "the container ends")
    return engine.exit_code("etcd"), engine.log("etcd")


def refusal(engine, project):
    code, log = outcome(engine, project)
    assert (code, log.count("\n")) == (1, 1), log
    return log


def follow_advice_on_user(engine, project):
    project["services"]["etcd"] |= yaml.safe_load(re.search("`(user: .*)`", refusal(engine, project))[1])
    return project["services"]["etcd"]["user"]


def connect(engine, name="etcd", password=None):
    login = {"user": "root", "password": password} if password else {}
    return Client(f"{engine.address(name)}:2379", timeout=60.0, **login)


@pytest.mark.parametrize("case", sorted(CASES.iterdir()), ids=lambda path: path.stem)
def test_a_service_starts_keeps_its_data_and_asks_for_its_password(engine, case, tmp_path):
    project = yaml.safe_load(case.read_text())
    services, password = project["services"], project.get("x-password")
    (tmp_path / "password").write_text(f"{password}\n")
    if "x-needs-user" in project:
        assert follow_advice_on_user(engine, project) == project["x-needs-user"]
    serve(engine, project)
    for name in services:
        if password:
            assert password not in engine.log(name)
            with pytest.raises(EtcdError, match="user name is empty"), connect(engine, name) as client:
                client.put("key", "anonymous")
        with connect(engine, name, password) as client:
            client.put(name, "kept")
    engine.kill()
    serve(engine, project, renew=all("volumes" in service for service in services.values()))
    for name in services:
        with connect(engine, name, password) as client:
            assert {client.get(key).text for key in services} == {"kept"}
    engine.stop()
    assert {engine.exit_code(name) for name in services} == {0}


def test_our_compose_file_founds_a_cluster(engine, tmp_path):
    shutil.copytree(ROOT / "deploy/compose/config", tmp_path / "config")
    project = yaml.safe_load((ROOT / "deploy/compose/compose.yaml").read_text())
    for service in project["services"].values():
        del service["build"], service["ports"]
    serve(engine, project)
    assert engine.execute("a", "actcd", "cluster", "wait", "--timeout=2m").returncode == 0


@pytest.mark.parametrize("program", ["etcd --version", "etcdctl version", "etcdutl version"])
def test_a_program_works_as_command_and_as_entry_point(engine, program):
    for key in ("command", "entrypoint"):
        for folder in ("", "/usr/local/bin/"):
            code, log = outcome(engine, one(**{key: folder + program}))
            assert (code, f"{program.split()[0]} version: 3." in log.lower()) == (0, True), log


def test_our_commands_work_after_the_name_of_the_image(engine):
    assert "actcd du" in outcome(engine, one(command="du --help"))[1]


def test_the_image_is_compiled(engine):
    """Pip would also succeed with plain Python."""
    assert ".so" in outcome(engine, one(command="find /opt/actcd -name hot_path-*"))[1]


def test_the_tools_save_and_restore_a_snapshot(engine):
    serve(engine, one(tmpfs=["/tmp"], environment=[OPEN]))
    for command in (
        "etcdctl put key saved",
        "etcdctl --endpoints localhost:2379 snapshot save /tmp/saved",
        "etcdutl --write-out=table snapshot status /tmp/saved",
        "etcdutl --data-dir /var/lib/actcd/restored snapshot restore /tmp/saved",
    ):
        done = engine.execute("etcd", *command.split())
        assert done.returncode == 0, done.stderr
    serve(engine, one(environment=[OPEN, "ETCD_DATA_DIR=/var/lib/actcd/restored"]))
    assert engine.execute("etcd", "/usr/local/bin/etcdctl", "get", "key").stdout == "key\nsaved\n"


def test_the_check_follows_a_file_with_another_port_and_client_certificates(engine, tmp_path):
    authority = Authority(tmp_path / "conf")
    issued, inside = authority.issue("member"), "/opt/bitnami/etcd/conf"
    files = {"cert-file": issued.pem, "key-file": issued.key, "trusted-ca-file": authority.pem}
    tls = {key: f"{inside}/{path.name}" for key, path in files.items()} | {"client-cert-auth": True}
    urls = {"listen-client-urls": "https://0.0.0.0:2378", "advertise-client-urls": "https://etcd:2378"}
    (tmp_path / "conf/etcd.yaml").write_text(yaml.safe_dump({**urls, "client-transport-security": tls}))
    run("chmod", "-R", "a+rX", tmp_path / "conf")
    serve(engine, one(volumes=[f"./conf:{inside}:ro"], environment={"ETCD_ROOT_PASSWORD": "sesame"}))
    assert "https://127.0.0.1:2378 is healthy" in engine.execute("etcd", *engine.default_check).stdout
    assert "turning authentication on" in engine.log("etcd")


@pytest.mark.parametrize(
    "variable", ["ALLOW_NONE_AUTHENTICATION=no", "ETCD_START_FROM_SNAPSHOT=yes", "ETCD_DATA_DIR=/etcd-data"]
)
def test_a_variable_that_would_cost_access_control_or_data_prevents_the_start(engine, variable):
    environment = dict(each.split("=") for each in (OPEN, variable))
    assert variable.split("=")[0] in refusal(engine, one(environment=environment, volumes=["./data:/bitnami/etcd"]))


def test_without_settings_the_image_starts_only_after_its_advice_is_followed(engine):
    assert OPEN in refusal(engine, one())
    serve(engine, one(environment=[OPEN]))
    with connect(engine) as client:
        assert client.put("key", "anonymous")


def contents(data_dir):
    files = [path for name in ("snap/db", "snap/*.snap", "wal/*.wal") for path in data_dir.glob(f"member/{name}")]
    return {path.name: hash(path.read_bytes()) for path in files}


def test_a_volume_of_etcd_is_converted_on_request_despite_kills(engine, tmp_path):
    values = {f"key{number}": os.urandom(100_000) for number in range(500)}
    with (
        running(Server(Program("etcd", (str(ETCD),)), tmp_path / "etcd", {})) as etcd,
        Client(etcd.endpoint, timeout=60.0) as client,
    ):
        for key, value in values.items():
            client.put(key, value)
        etcd.kill()
    data = Path(shutil.copytree(etcd.data_dir, tmp_path / "volume/data"))
    run("chown", "-R", "1001:0", data.parent)
    original, project = contents(data), one(volumes=["./volume:/bitnami/etcd"], environment=[OPEN])
    assert follow_advice_on_user(engine, project) == "1001:0"
    project["services"]["etcd"]["environment"] += re.findall(r"\w+=yes", refusal(engine, project))
    assert contents(data) == original

    steps = ["etcd-original/part", "member/db.part", "member/db"]
    while steps:
        up(engine, project)
        while not any((data / step).exists() for step in steps):
            assert engine.exit_code("etcd") is None, engine.log("etcd")
            time.sleep(0.001)
        engine.kill()
        del steps[0]
    serve(engine, project)
    with connect(engine) as client:
        assert all(client.get(key).value == value for key, value in values.items())
        client.put("key0", "changed")
    (kept,) = (data / "etcd-original").iterdir()
    assert contents(kept) == original
    etcd = Server(etcd.program, tmp_path / "again", {"data-dir": str(kept)})
    with running(etcd), Client(etcd.endpoint, timeout=60.0) as client:
        assert all(client.get(key).value == value for key, value in values.items())


@pytest.mark.parametrize(("folder", "service"), [("/tmp", {"tmpfs": ["/tmp"]}), ("/var/lib/actcd", {})])
def test_a_snapshot_with_only_a_name_is_saved_and_found(engine, folder, service):
    serve(engine, one(**service, environment=[OPEN]))
    saved = engine.execute("etcd", "etcdctl", "snapshot", "save", "backup.db")
    assert f"Snapshot saved at {folder}/backup.db" in saved.stdout, saved.stderr
    for command in ("status backup.db", f"restore backup.db --data-dir={folder}/restored"):
        done = engine.execute("etcd", "etcdutl", "snapshot", *command.split())
        assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("proxy", ["gateway", "grpc-proxy"])
def test_the_check_passes_for_a_proxy(engine, proxy):
    project = one(environment=[OPEN])
    project["services"]["proxy"] = {"command": f"etcd {proxy} start --endpoints=etcd:2379 --listen-addr=0.0.0.0:23790"}
    up(engine, project)
    wait_for(lambda: engine.execute("proxy", *engine.default_check).returncode == 0, PATIENCE_S, "the proxy is healthy")
    assert "127.0.0.1:23790 is healthy" in engine.execute("proxy", *engine.default_check).stdout


def test_an_unreadable_key_gets_the_advice_on_the_user(engine, tmp_path):
    issued = Authority(tmp_path / "tls").issue("member")
    run("chmod", "-R", "a+rX", tmp_path / "tls")
    run("chown", "1001:0", issued.key)
    issued.key.chmod(0o600)
    flags = f"--cert-file=/tls/{issued.pem.name} --key-file=/tls/{issued.key.name}"
    flags += " --listen-client-urls=https://0.0.0.0:2379 --advertise-client-urls=https://etcd:2379"
    project = one(command=flags, volumes=["./tls:/tls:ro", "./data:/bitnami/etcd"])
    run("install", "--directory", "--owner=1001", tmp_path / "data")
    assert f"/tls/{issued.key.name} belongs to the user 1001" in refusal(engine, project)
    assert follow_advice_on_user(engine, project) == "1001:0"
    serve(engine, project)

"""Clusters with the certificates of `actcd cert`: real etcds, replaced files, and the rotation in docs/securing.md."""

import json
import os
import re
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest

from actcd.cli.cert.authority import Authority, Holder, new_key
from tests.e2e.forked import run_command
from tests.e2e.harness import Server, etcd_tool, real_etcd, reserve_port, running_together
from tests.e2e.installation.code_blocks import blocks
from tests.e2e.seats import PATIENCE_S, Seats

pytestmark = [pytest.mark.e2e, pytest.mark.long]

MACHINE = "127.0.0.1"


def issue(folder, name="certs"):
    (folder / "actcd.yaml").write_text(f"members: a=https://{MACHINE}:2380")
    flags = [f"--config-file={folder}/actcd.yaml", f"--dir={folder / name}", "--user=root"]
    assert run_command(["cert", *flags], {}).returncode == 0
    return folder / name


def security(folder):
    files = {"cert-file": "member.pem", "key-file": "member.key", "trusted-ca-file": "ca.pem"}
    return {"client-cert-auth": True, **{setting: str(folder / name) for setting, name in files.items()}}


def install(folder, source, name=""):
    shutil.copy(source, folder / (name or source.name))


@pytest.fixture
def seats(tmp_path):
    """Seats a, b and c with peer TLS, each with its own copy of the files. None runs yet."""
    certs = issue(tmp_path)
    with closing(Seats(tmp_path, scheme="https", pause_s=0.2)) as made:
        for seat in (made[name] for name in "abc"):
            for file in (certs / "ca.pem", *(certs / MACHINE).iterdir()):
                install(seat.directory, file)
            seat.settings["peer-transport-security"] = security(seat.directory)
        yield made


def test_real_etcds_and_etcdctl_accept_the_certificates(tmp_path):
    certs = issue(tmp_path)
    install(certs / MACHINE, certs / "ca.pem")
    servers = [Server(real_etcd(), tmp_path / name, name=name) for name in "ab"]
    with reserve_port() as reservation:
        secure = f"https://localhost:{reservation.getsockname()[1]}"
        for server in servers:
            server.peer_scheme = "https"
        for server in servers:
            server.settings = {
                "initial-cluster": ",".join(f"{each.name}={each.peer_url}" for each in servers),
                "peer-transport-security": security(certs / MACHINE),
                "client-transport-security": security(certs / MACHINE),
                "listen-client-urls": f"http://{server.endpoint}" + (f",{secure}" if server is servers[0] else ""),
            }
        with running_together(*servers):
            flags = [f"--endpoints={secure}", "--cacert=ca.pem", "--cert=users/root.pem", "--key=users/root.key"]
            command = [etcd_tool("etcdctl"), *flags, "--dial-timeout=60s", "--command-timeout=60s", "put", "k", "v"]
            assert subprocess.check_output(command, cwd=certs) == b"OK\n"


def test_a_member_with_half_a_new_pair_is_safe_to_stop_only_when_the_key_arrives(seats, tmp_path):
    seats.found("abc")
    (tmp_path / "certs" / MACHINE / "member.key").unlink()
    new = issue(tmp_path) / MACHINE
    install(seats["c"].directory, new / "member.pem")
    seats.wait_until(lambda status: status["seats"][2]["fileRefusal"], "c reports its files")
    held = seats["a"].command("wait", "--safe-to-stop=c", "--timeout=1s")
    assert (held.returncode, "c could not start again" in held.stderr) == (1, True)
    assert seats["a"].command("wait", "--safe-to-stop=b", f"--timeout={PATIENCE_S}s").returncode == 0
    with ThreadPoolExecutor() as pool:  # on c's own machine, the command needs the same files
        waiting = pool.submit(seats["c"].command, "wait", "--safe-to-stop=c", f"--timeout={PATIENCE_S}s")
        install(seats["c"].directory, new / "member.key")
        assert waiting.result().stdout == "c can be stopped.\n"


@pytest.mark.extended
def test_an_existing_cluster_keeps_its_members_and_data_when_tls_is_turned_on(seats):
    """As in docs/securing.md, all members stop, and start with https:// in the list."""
    settings = {name: seats[name].settings.pop("peer-transport-security") for name in "abc"}
    for name in "abc":
        seats[name].peer_scheme = "http"
    before = seats.found("abc")
    with seats.client() as client:
        client.put("key", "value")
    values = seats.values("a")
    for name in "abc":
        seats[name].stop()
        seats[name].settings["peer-transport-security"] = settings[name]
        seats[name].peer_scheme = "https"
    seats.write_list("abc")
    seats.launch("abc")
    assert seats.complete() == before
    assert seats.values("b") == values


@pytest.mark.extended
def test_the_ca_is_rotated_under_writes_as_the_manual_says(seats, tmp_path):
    """A member restarts in the middle of each step, because open connections would hide a mistake."""
    before = seats.found("abc")
    [script] = blocks("securing.md", "sh", "Rotating the CA")
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    subprocess.run(["sh", "-ec", script], cwd=tmp_path, env={**os.environ, "PATH": path}, check=True)
    new = tmp_path / "new-certs"
    steps = (
        {"ca.pem": tmp_path / "both.pem"},
        {it.name: it for it in (new / MACHINE).iterdir()},
        {"ca.pem": new / "ca.pem"},
    )
    with seats.writing("ac") as (acknowledged, errors):
        for files in steps:
            for name in "abc":
                for target, source in files.items():
                    install(seats[name].directory, source, target)
                if name == "b":
                    seats["b"].stop()
                    seats["b"].launch()
                assert seats.complete() == before
    assert (errors, set(acknowledged) <= seats.values("b").keys()) == ([], True)
    old = tmp_path / "certs" / MACHINE
    install(old, tmp_path / "both.pem", "ca.pem")
    (tmp_path / "old.yaml").write_text(json.dumps(seats["a"].config() | {"peer-transport-security": security(old)}))
    rejected = run_command(["cluster", "status", f"--config-file={tmp_path}/old.yaml"], {})
    assert (rejected.returncode, rejected.stdout.count("silent")) == (1, 3)


@pytest.mark.extended
@pytest.mark.parametrize("wrong", ["other/127.0.0.1/member.*", "other/ca.pem", "elsewhere/192.0.2.1/member.*"])
def test_a_member_with_a_wrong_certificate_names_that_and_suggests_no_recovery(seats, tmp_path, wrong):
    seats.found()
    with seats.client() as client:
        client.put("key", "value")
    seats.complete()
    (seat := seats["a"]).stop()
    issue(tmp_path, "other")
    (elsewhere := tmp_path / "elsewhere/192.0.2.1").mkdir(parents=True)
    authority = Authority((tmp_path / "certs/ca.pem").read_bytes(), (tmp_path / "certs/ca.key").read_bytes())
    (elsewhere / "member.key").write_bytes(key := new_key())
    (elsewhere / "member.pem").write_bytes(authority.sign(Holder("actcd-peer", [elsewhere.name]), key, 1))
    for file in tmp_path.glob(wrong):
        install(seat.directory, file)
    seat.log_path.write_text("")
    seat.launch()
    seat.wait_for_log("Check the certificates")
    assert not re.search(r"TLS failed.*cluster recover|_ssl\.c|Errno", seat.log_path.read_text())

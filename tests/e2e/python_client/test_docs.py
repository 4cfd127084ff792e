"""The examples of docs/client.md, docs/queues.md and docs/reference/client.md, run as they stand there."""

import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from actcd.client import Client
from tests.e2e.harness import LONG_TIMEOUTS, ROOT, Server, actcd, wait_for
from tests.e2e.installation.code_blocks import blocks

pytestmark = pytest.mark.e2e

SECURE_ENDPOINTS = "https://10.0.0.1:2379,https://10.0.0.2:2379,https://10.0.0.3:2379"


def output_of(examples: list[str], folder: Path, endpoint: str) -> str:
    """Run *examples* one after the other, as a reader types them, with warnings as errors."""
    program = "\n".join(examples).replace("127.0.0.1:2379", endpoint).replace(SECURE_ENDPOINTS, endpoint)
    done = subprocess.run(
        [sys.executable, "-W", "error", "-c", program],
        cwd=folder,
        env={"ETCD_ENDPOINTS": endpoint},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


def test_the_code_of_the_guide_and_of_the_reference_runs(member: Server, tmp_path: Path) -> None:
    examples = [block for block in blocks("client.md", "python") if SECURE_ENDPOINTS not in block]
    printed = output_of(examples, tmp_path, member.endpoint)
    assert printed.startswith("blue\n/stock/tea 2\n")
    assert "/config/color blue\n" in printed
    assert "\nall clean\n" in printed
    assert "\n/config/color red\n" in printed
    assert (tmp_path / "backup.db").exists()

    printed = output_of(blocks("queues.md", "python"), tmp_path, member.endpoint)
    assert printed == "to ann 1\nsent to bob\nthree 1 ValueError\n"

    printed = output_of(blocks("reference/client.md", "python"), tmp_path, member.endpoint)
    assert printed.startswith("/stock/offer of 2 at revision")
    assert printed.endswith(f"/etcdserverpb.KV/Range at {member.endpoint}\n")


def test_the_user_of_the_guide_connects_with_tls_and_takes_a_lock(tmp_path: Path) -> None:
    """The guide's commands create the user, whose permissions suffice for its programs."""

    def run(*arguments: str) -> None:
        subprocess.run([*actcd().command, *arguments], cwd=tmp_path, env=environment, check=True, timeout=60)

    certs, password = tmp_path / "certs", tmp_path / "root-password"
    password.write_text("secret")
    server = Server(actcd(), tmp_path / "member")
    url = f"https://{server.endpoint}"
    root = {"ca": certs / "ca.pem", "cert": certs / "users/root.pem", "key": certs / "users/root.key"}
    environment = {
        **LONG_TIMEOUTS,
        "PYTHONPATH": str(ROOT),
        "ETCDCTL_ENDPOINTS": url,
        "ETCDCTL_CACERT": str(root["ca"]),
        "ETCDCTL_CERT": str(root["cert"]),
        "ETCDCTL_KEY": str(root["key"]),
    }
    server.settings = {
        "listen-client-urls": url,
        "advertise-client-urls": url,
        "initial-root-password-file": str(password),
        "client-transport-security": {
            "cert-file": str(certs / "127.0.0.1/member.pem"),
            "key-file": str(certs / "127.0.0.1/member.key"),
            "trusted-ca-file": str(root["ca"]),
            "client-cert-auth": True,
        },
    }
    (tmp_path / "actcd.yaml").write_text(f"members: [default=https://127.0.0.1:{server.peer_port}]")
    try:
        run("cert", "--config-file", "actcd.yaml", "--user", "root")
        server.launch()
        with Client(url, ca=root["ca"], cert=root["cert"], key=root["key"]) as client:
            wait_for(lambda: all(client.status()), 60.0, "the member serves")
            for line in next(block for block in blocks("client.md", "sh") if "user add" in block).splitlines():
                run(*shlex.split(line)[1:])
            examples = [block for block in blocks("client.md", "python") if SECURE_ENDPOINTS in block]
            assert output_of(examples, tmp_path, url) == "connected\ngot the lock\ndone\n"
            assert client.count(prefix="/shop/prices/") == 3
    finally:
        server.close()

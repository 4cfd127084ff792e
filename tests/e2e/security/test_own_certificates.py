"""Members with certificates as operators make them."""

import re
import shlex
import shutil
import subprocess
from contextlib import contextmanager

import pytest

from tests.e2e.harness import ACTCD, ROOT, Server, actcd, etcd_tool, reserve_port, run_etcdctl, running
from tests.support.certificates import ENCIPHERMENT, Row, Spec, make

pytestmark = pytest.mark.e2e


@contextmanager
def serving(folder, settings):
    """Run a member with the certificates in *folder* and the key `greeting`; yield its port for TLS."""
    files = {"cert-file": "server.pem", "key-file": "server.key", "trusted-ca-file": "ca.pem"}
    with reserve_port() as reservation:
        port = reservation.getsockname()[1]
        server = Server(actcd(), folder / "member")
        server.settings = {
            "listen-client-urls": f"http://{server.endpoint},https://127.0.0.1:{port}",
            "client-transport-security": {setting: str(folder / name) for setting, name in files.items()},
            **settings,
        }
        with running(server):
            run_etcdctl(server, "put", "greeting", "hello").check_returncode()
            yield port


@pytest.mark.skipif(not shutil.which("openssl"), reason="openssl is not installed")
def test_the_recipe_of_the_manual_works(tmp_path):
    if not subprocess.check_output(["openssl", "version"], text=True).startswith("OpenSSL 3"):
        pytest.skip("the recipe is for OpenSSL 3")
    page = (ROOT / "docs/securing.md").read_text()
    [recipe] = re.findall(r"```sh\n(openssl .*?)```", page, re.DOTALL)
    [arguments] = re.findall(r"`actcd (--endpoints https://127.0.0.1:2379 .*?)`", page)
    subprocess.run(["sh", "-ec", recipe], cwd=tmp_path, check=True)
    verify = ["openssl", "verify", "-x509_strict", "-CAfile", "ca.pem", "server.pem", "ann.pem"]
    subprocess.run(verify, cwd=tmp_path, check=True)  # Python's rules
    with serving(tmp_path, {}) as port:
        for program in (ACTCD, [etcd_tool("etcdctl")]):
            command = [*program, *shlex.split(arguments.replace("2379", str(port)))]
            assert subprocess.check_output(command, cwd=tmp_path) == b"greeting\nhello\n"


@pytest.mark.parametrize("version", ["TLS1.2", "TLS1.3"])
def test_clients_read_from_a_member_whose_ec_key_is_not_for_signatures(version, tmp_path):
    made = make(Row("member", True, Spec(usage=ENCIPHERMENT, dns=("localhost",), critical=True)))
    for name, content in zip(("server.pem", "server.key", "ca.pem"), made, strict=True):
        (tmp_path / name).write_bytes(content)
    with serving(tmp_path, {"tls-max-version": version}) as port:
        flags = [f"--endpoints=https://localhost:{port}", "--cacert=ca.pem", "--cert=server.pem", "--key=server.key"]
        for program in ([etcd_tool("etcdctl")], *([ACTCD] if version == "TLS1.3" else [])):
            assert subprocess.check_output([*program, *flags, "get", "greeting"], cwd=tmp_path) == b"greeting\nhello\n"

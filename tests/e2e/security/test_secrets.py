"""A marker in every secret, also in misplaced ones, appears in no output."""

import json
from base64 import b64encode
from contextlib import closing

import pytest

from actcd import Client
from actcd.cli.client import program
from actcd.config.schema import DECLARED
from tests.e2e.archive.history import history
from tests.e2e.harness import START_TIMEOUT_S, Server, actcd, reserve_port, wait_for
from tests.support.samples import sampled

pytestmark = pytest.mark.e2e

MARKER = "Q7MARKER7Q"
AGE = f"# created: 2026-01-01T00:00:00Z\n# public key: age1qq\nAGE-SECRET-KEY-1{MARKER}\n"
PEM = f"-----BEGIN EC PRIVATE KEY-----\n{MARKER * 200}\n-----END EC PRIVATE KEY-----\n"
ENCODED_PEM = b64encode(PEM[:30].encode()).decode() + MARKER
URL = f"http://joe:{MARKER}@127.0.0.1:port"
BUCKET = f"s3://id:{MARKER}/a@backups/etcd"


def archive(**options):
    return {"actor": "actcd.extensions.archive:ArchiveActor", "options": options}


def tls(key):
    files = {"cert-file": __file__, "key-file": key}
    return {"listen-client-urls": "https://127.0.0.1:0", "client-transport-security": files}


MISPLACED = {
    "password for its file": {"initial-root-password-file": MARKER},
    "key of tokens for its file": {"auth-token": f"jwt,sign-method=HS256,priv-key={MARKER}"},
    "padded key of tokens for its file": {"auth-token": f"jwt,sign-method=HS256,priv-key={MARKER}=="},
    "key for its file": tls(PEM),
    "key for a log": {"log-outputs": [PEM]},
    "encoded key for its file": tls(ENCODED_PEM),
    "secret key for the public one": {"extensions": [archive(to="archive", encrypt_to=[AGE])]},
    "secret key without a list": {"extensions": [archive(to="archive", encrypt_to=AGE)]},
    "secret key for the place": {"extensions": [archive(to=AGE)]},
    "password in an unknown place": {"extensions": [archive(to=URL)]},
    "credentials in a bucket's URL": {"extensions": [archive(to=BUCKET)]},
    "password in a list": {"discovery-config": {"client": {"auth": {"password": [MARKER]}}}},
    "password in an address": {"advertise-client-urls": URL},
}


@pytest.mark.parametrize("slip", sampled(list(MISPLACED), "key for its file"))
def test_a_refused_start_shows_no_secret(slip, tmp_path):
    with closing(Server(actcd(), tmp_path / "member", MISPLACED[slip] | {"log-level": "debug"})) as server:
        assert server.launch().wait(START_TIMEOUT_S)
        output = server.log_path.read_text()
    assert output
    assert MARKER not in output


def test_secret_settings_cannot_be_printed():
    values = [each.setting.kind.from_text(MARKER) for each in DECLARED if each.setting.secret]
    assert {each.reveal() for each in values} == {MARKER}
    assert MARKER not in f"{values} {values[0]} {json.dumps(values, default=str)}"


@pytest.fixture
def closed_port(monkeypatch):
    """The address of the bucket's server, which refuses connections."""
    with reserve_port() as reserved:
        address = f"127.0.0.1:{reserved.getsockname()[1]}"
        monkeypatch.setenv("AWS_ENDPOINT", f"http://joe:{MARKER}@{address}")
        monkeypatch.setenv("AWS_ACCESS_KEY_ID", "id")
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", MARKER)
        monkeypatch.setenv("AWS_SESSION_TOKEN", MARKER)
        yield address


@pytest.mark.parametrize(
    "arguments",
    [
        ["archive", "verify", "archive", f"--identity={AGE}"],
        ["archive", "verify", "archive", f"--identity={MARKER}"],
        ["archive", "list", AGE],
        ["archive", "list", BUCKET],
        ["archive", "run", "--to=archive", f"--encrypt-to={AGE}"],
        ["get", "a", f"--user=joe:{MARKER}"],
        ["get", "a", "--user=joe", f"--password={MARKER}"],
        ["get", "a", f"--pasword={MARKER}"],
        ["get", "a", f"--cert={__file__}", f"--key={PEM}"],
        ["get", "a", f"--cert={__file__}", f"--key={ENCODED_PEM}"],
        ["get", "a", f"--endpoints={URL}"],
    ],
    ids=lambda arguments: " ".join(each.partition("=")[0][:12] for each in arguments),
)
def test_a_failed_command_shows_no_secret(arguments, closed_port, capfd, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    variables = {"ETCDCTL_DIAL_TIMEOUT": "10ms", "ETCDCTL_COMMAND_TIMEOUT": "10ms"}
    if not arguments[-1].startswith("--endpoints"):
        variables["ETCDCTL_ENDPOINTS"] = closed_port
    assert program.run(arguments, variables)
    output = "".join(capfd.readouterr())
    assert "Error: " in output
    assert MARKER not in output


def test_a_running_member_shows_no_secret(make_server, closed_port, tmp_path, monkeypatch):
    """A visitor of the console learns nothing about the cause of an error, which is in the log."""
    monkeypatch.setenv("ACTCD_ARCHIVE_IDENTITY", AGE)
    (tmp_path / "password").write_text(MARKER)
    settings = {
        "extensions": [
            archive(to="s3://backups/etcd", start_anew=True),
            {"actor": "actcd.extensions.console.actor:ConsoleActor"},
        ],
        "discovery-config": {"client": {"auth": {"username": f"joe:{MARKER}", "password": MARKER, "token": MARKER}}},
        "initial-root-password-file": str(tmp_path / "password"),
        "bcrypt-cost": 4,
        "log-level": "debug",
    }
    flags = [each.setting.name for each in DECLARED if each.setting.secret and each.setting.flag]
    arguments = [word for flag in flags for word in (f"--{flag}={MARKER}", f"-{flag}", MARKER)]
    server = make_server(actcd()._replace(command=(*actcd().command, *arguments)), settings)
    with Client(server.endpoint, user=f"root:{MARKER}") as client:
        client.admin.add_user("joe", MARKER)
        token = client._caller.login.token
    wait_for(lambda: history(server, token, b"a")[0] == 503, 40, "the console tries to read the archive")
    wait_for(lambda: closed_port in server.log_path.read_text(), 40, "the writer reports the bucket's failure")
    shown = str(history(server, token, b"a"))
    assert "key" not in shown
    pages = [server.page(path) for path in ("/metrics", "/debug/vars", "/debug/requests", "/readyz?verbose")]
    output = f"{shown} {pages} {server.log_path.read_text()}"
    assert "not the key itself" in output
    assert 'archive="s3://backups/etcd"' in output
    assert MARKER not in output
    assert token not in output

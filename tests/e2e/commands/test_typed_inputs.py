"""Files, passwords and numbers as people give them, to commands and a member with TLS and users.

tests/unit/inputs/ has the forms that need no process.
"""

import json
import os
import re
import signal
import subprocess
import sys
import time
from contextlib import contextmanager, suppress

import pytest

from actcd.cli.tools.dev_program import SAME_SIGNAL_S
from actcd.inputs.kinds import Input
from tests.e2e.harness import LONG_TIMEOUTS, Server, actcd, running, wait_for
from tests.support.linux import needs_linux
from tests.support.pki import Authority
from tests.support.samples import sampled
from tests.unit.inputs.listed import NEEDED_FILES, REQUIRED, entries, nested

pytestmark = pytest.mark.e2e

SIDES = ("", "peer-", "client-", "peer-client-")


def shell(line, folder, given=b"", **environ):
    """Run *line*, in which `actcd` is the program. Return the exit code, and all output."""
    ended = subprocess.run(
        ["bash", "-c", f'actcd() {{ "${{program[@]}}" "$@"; }}; program=("$@"); {line}', "bash", *actcd().command],
        input=given,
        cwd=folder,
        env={**os.environ, **LONG_TIMEOUTS, "HOME": str(folder), **environ},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        timeout=120,
        check=False,
    )
    said = ended.stdout.decode(errors="replace")
    assert "Traceback" not in said, said
    return ended.returncode, said


def as_on_windows(path):
    path.write_bytes(path.read_text().replace("\n", "\r\n").encode("utf-8-sig"))
    return str(path)


@pytest.fixture
def as_root(tmp_path):
    """Runs a line as root of a member whose files all have byte order marks and CRLF."""
    authority = Authority(tmp_path)
    pair = authority.issue("member")
    (tmp_path / "password").write_text("secret \n")
    tls = {"cert-file": pair.pem, "key-file": pair.key, "trusted-ca-file": authority.pem}
    server = Server(actcd(), tmp_path / "member")
    secure = Server(actcd(), tmp_path / "unused")
    server.settings = {
        "client-transport-security": {key: as_on_windows(path) for key, path in tls.items()},
        "initial-root-password-file": as_on_windows(tmp_path / "password"),
        "bcrypt-cost": 4,
        "listen-client-urls": f"http://{server.endpoint},https://{secure.endpoint}",
    }
    flags = {"ENDPOINTS": f"https://{secure.endpoint}", "USER": "root:secret", "CACERT": "~/ca.pem"}
    flags |= {"CERT": "~/member.pem", "KEY": "~/member.key"}
    with running(server):
        yield lambda line, given=b"": shell(line, tmp_path, given, **{f"ETCDCTL_{k}": v for k, v in flags.items()})
    secure.close()


def test_files_from_windows_and_pipes_work_for_tls_and_passwords(as_root):
    pipes = "--cacert <(cat ca.pem) --cert <(cat member.pem) --key <(cat member.key)"
    assert as_root(f"actcd put k v {pipes}") == (0, "OK\n")
    assert as_root("actcd user passwd root --interactive=false < password && actcd get k")[0] == 0


@pytest.mark.extended
def test_no_message_shows_a_password(as_root):
    destination = "--dest-cacert ca.pem --dest-cert member.pem --dest-key member.key"
    for line in (
        "actcd user add a --interactive=false",
        "actcd user add a:$'hunter2\\xe9'",
        "actcd user add a --new-user-password $'hunter2\\xe9'",
        "actcd get k --user root:$'hunter2\\xe9'",
        "actcd get k --user root --password $'hunter2\\xe9'",
        "actcd get k --auth-jwt-token $'hunter2\\xe9'",
        "actcd snapshot save x.db --user root:$'hunter2\\xe9'",
        "actcd lock a true --user root:$'hunter2\\xe9'",
        f"actcd put k v; actcd make-mirror $ETCDCTL_ENDPOINTS {destination} --dest-user root:$'hunter2\\xe9'",
    ):
        code, said = as_root(line, b"hunter2\xe9\n")
        assert (bool(code), "hunter2" in said or "udce9" in said) == (True, False), (line, said)
    assert "begins or ends with a space" in as_root("actcd get k --user 'root:secret '")[1]
    assert as_root("actcd user add a --interactive=false", b"\n")[1].startswith("Error: the password is empty")


@pytest.mark.extended
def test_numbers_at_the_ends_of_their_ranges_give_no_traceback(as_root):
    most = 2**63 - 1
    archive = '"${program[@]}" archive run ./a & until actcd archive get ./a k; do sleep 0.2; done; kill $!; wait'
    code, said = as_root(f"actcd put k v && actcd snapshot save s.db && {{ {archive}; }}")
    assert code == 0, said
    for line in (
        *(f"get k --{name}" for name in ("rev", "limit", "min-mod-rev", "max-create-rev", "max-recv-bytes")),
        *(f"du --{name}" for name in ("depth", "prefixes", "keys")),
        *(f"archive prune ./a --keep-{name}" for name in ("days", "hourly-days", "daily-days", "weekly-days")),
        *("compaction", "lease grant", "endpoint hashkv --rev", "lock a true --ttl", "hashkv s.db --rev"),
        *("archive get ./a k --revision", "archive list ./a --timeline", "dump-db iterate-bucket s.db key --limit"),
        *("snapshot restore s.db --mark-compacted --bump-revision", "dump-log member/data --start-index"),
    ):
        _, said = as_root(f"actcd {line} {most}; actcd {line} {most + 1}")
        is_open = line.endswith(("bytes", "index"))
        assert is_open or f"to {most}" in said, (line, said)
    for line in ("get k --command-timeout", "get k --dial-timeout", "get k --keepalive-time", "hashkv s.db --timeout"):
        assert as_root(f"actcd {line} 2562047h")[0] == 0, line


@pytest.mark.extended
def test_a_member_keeps_its_data_below_a_folder_named_tilde_and_writes_new_files_at_home(tmp_path):
    archive = {"actor": "actcd.extensions.archive:ArchiveActor", "options": {"to": "~/archive", "work-dir": "~/work"}}
    program = actcd()._replace(command=("sh", "-c", 'cd "$0" && exec "$@"', str(tmp_path), *actcd().command))
    server = Server(program, tmp_path, {"data-dir": "./~/data"}, environment={"HOME": str(tmp_path / "home")})
    with running(server):
        assert shell(f"actcd put k old --endpoints {server.endpoint}", tmp_path)[0] == 0
        server.kill()
        server.settings = {"data-dir": "~/data", "extensions": [archive]}
        server.start()
        wait_for(lambda: shell("actcd archive get home/archive k", tmp_path) == (0, "k\nold\n"), 60, "a base")
    assert [each.name for each in (tmp_path / "~").iterdir()] == ["data"]


MOVER = """
import os
from actcd.extension import ExtensionActor

class Mover(ExtensionActor):
    def setup(self):
        os.chdir("elsewhere")
"""


@pytest.mark.extended
def test_relative_paths_stay_when_an_extension_changes_the_working_directory(tmp_path):
    (tmp_path / "mover.py").write_text(MOVER)
    (tmp_path / "elsewhere").mkdir()
    script = 'cd "$0" && exec "$@" --config-file=relative.yaml'
    program = actcd()._replace(command=("sh", "-c", script, str(tmp_path), *actcd().command))
    server = Server(program, tmp_path, {"data-dir": "data", "extensions": [{"actor": "mover:Mover"}]})
    (tmp_path / "relative.yaml").symlink_to(server.file)
    with running(server):
        server.settings["extensions"].append({"actor": "actcd.extensions.audit:AuditActor", "options": {"path": "a"}})
        server.arguments()
        wait_for((tmp_path / "a").exists, 60, "the audit log")
    assert not list((tmp_path / "elsewhere").iterdir())
    assert not re.search("crashed|at the next start", server.log_path.read_text())


def configurations(path):
    """Yield a configuration for each setting and option that a start reads, with *path* as its value."""
    pairs = {f"{side}{each}-file": f"member.{end}" for side in SIDES for each, end in (("cert", "pem"), ("key", "key"))}
    for entry in entries(Input.READ_PATH):
        if entry.place == "file" and not entry.name.startswith(("discovery", "client-cert-", "client-key-")):
            values = pairs | {"listen-client-urls": "https://127.0.0.1:1", "listen-peer-urls": "https://127.0.0.1:2"}
            values |= dict.fromkeys(("trusted-ca-file", "peer-trusted-ca-file"), "ca.pem")
            values[entry.name] = f"jwt,sign-method=HS256,priv-key={path}" if entry.name == "auth-token" else path
            yield entry.name, nested({name: json.dumps(value) for name, value in values.items()})
        elif module := {"SchemaActor": "schemas", "WebhookActor": "webhook"}.get(entry.place):
            options = (
                REQUIRED[entry.place]
                | {entry.name: path}
                | ({"url": "https://localhost/"} if entry.name == "ca_file" else {})
            )
            extension = {"actor": f"actcd.extensions.{module}:{entry.place}", "options": options}
            yield entry.name, json.dumps({"extensions": [extension]})


@pytest.mark.extended
@needs_linux
def test_a_huge_file_is_refused_with_the_limit(tmp_path):
    """Reading it would exceed the limit of memory."""
    Authority(tmp_path).issue("member")
    for name, content in NEEDED_FILES.items():
        (tmp_path / name).write_text(content)
    with (tmp_path / "huge").open("wb") as file:
        file.truncate(3 << 30)
    lines = [
        *("check-config huge", "--config-file huge", "cert --config-file huge", "cluster status --config-file huge"),
        *("put k < huge", "txn < huge", "get k --cacert huge", "get k --cert huge", "dev --data huge -- true"),
        *("get k --cert member.pem --key huge", "archive base ./a --encrypt-to huge", "get k --cacert /dev/zero"),
        *(f"grpc-proxy start {flags}" for flags in ("--cacert huge", "--cert-file huge --key-file huge")),
    ]
    for name, text in configurations("huge"):
        (tmp_path / f"{name}.yaml").write_text(text)
        lines.append(f"check-config {name}.yaml")
    for line in lines:
        code, said = shell(f"ulimit -v 2500000; actcd {line}", tmp_path, ETCDCTL_ENDPOINTS="unixs:///nowhere")
        assert (bool(code), "too large: the limit is" in said) == (True, True), (line, said)


SUITE = """
import signal, sys, time
signal.signal(signal.SIGTERM, signal.default_int_handler)
try:
    print("running", flush=True)
    for _ in range(12_000):  # short sleeps: a signal that arrives just before one is handled only at its end
        time.sleep(0.05)
finally:
    print("cleaning up", flush=True)
    sys.stdin.readline()
    import actcd
    with actcd.Client(timeout=60) as client:
        print(client.get("greeting").value.decode(), flush=True)
"""


@contextmanager
def dev_with_suite(folder):
    (folder / "keys.json").write_text('{\n\t"greeting": "hello"\n}', "utf-16")
    command = [*actcd().command, "dev", "--members=1", f"--data={folder}/keys.json", "--", sys.executable, "-c", SUITE]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL}
    with subprocess.Popen(command, **pipes, text=True, start_new_session=True) as dev:
        try:
            assert dev.stdout.readline() == "running\n"
            yield dev
        finally:
            with suppress(ProcessLookupError, PermissionError):
                os.killpg(dev.pid, signal.SIGKILL)


@pytest.mark.parametrize(
    "how", sampled(["killpg SIGINT", "kill SIGTERM", "kill SIGINT", "killpg SIGTERM"], "killpg SIGINT", "kill SIGTERM")
)
def test_the_program_of_dev_cleans_up_with_its_store_after_one_signal(tmp_path, how):
    """A second copy of the signal would end the clean-up."""
    send, number = getattr(os, how.split()[0]), getattr(signal, how.split()[1])
    with dev_with_suite(tmp_path) as dev:
        send(dev.pid, number)
        assert dev.stdout.readline() == "cleaning up\n"
        time.sleep(4 * SAME_SIGNAL_S)
        assert (dev.communicate("\n", timeout=120)[0], dev.returncode) == ("hello\n", 128 + number)


@pytest.mark.extended
def test_a_second_signal_kills_the_program_of_dev(tmp_path):
    with dev_with_suite(tmp_path) as dev:
        dev.terminate()
        assert dev.stdout.readline() == "cleaning up\n"
        dev.terminate()
        assert (dev.stdout.read(), dev.wait(120)) == ("", 128 + signal.SIGTERM)

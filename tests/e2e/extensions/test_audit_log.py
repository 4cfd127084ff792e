"""A member does not start without its audit log, and is not ready while it cannot write it."""

import json
import re
import subprocess
from contextlib import closing, suppress
from http.client import HTTPConnection

import pytest

from actcd import Client, StartError
from actcd.core.extension_life_cycle import WELL_AFTER_S
from actcd.extension import ExtensionActor
from actcd.testing import ExtensionError, Node
from tests.e2e.extensions.helpers import WAIT_S, entry, logged
from tests.e2e.harness import Server, actcd, running, wait_for
from tests.support.linux import needs_linux

pytestmark = pytest.mark.e2e


class Broken(ExtensionActor):
    def setup(self):
        raise RuntimeError("broken")


def audit(path):
    return {"actor": "actcd.extensions.audit:AuditActor", "options": {"path": str(path)}}


def get(node, path):
    with closing(HTTPConnection(node.endpoint, timeout=WAIT_S)) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read().decode()


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        ("file/below/audit", "is not a folder"),
        ("folder", "is a folder"),
        ("link", "unmounted/target does not exist"),
        ("link/audit", "is not a folder"),
    ],
)
def test_a_log_that_cannot_be_opened_prevents_the_start_as_check_config_predicts(name, reason, tmp_path):
    (tmp_path / "file").touch()
    (tmp_path / "folder").mkdir()
    (tmp_path / "link").symlink_to(tmp_path / "unmounted" / "target")
    with closing(Node(extensions=[audit(tmp_path / name)])) as node:
        (tmp_path / "member.json").write_text(json.dumps(node.settings()))
        with pytest.raises(StartError, match=f"AuditActor cannot open its log: {tmp_path}/"):
            node.start()
    command = [*actcd().command, "check-config", "--config-file", str(tmp_path / "member.json")]
    checked = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (checked.returncode, reason in checked.stdout) == (1, True), checked


def test_a_running_member_keeps_its_log_if_the_new_one_cannot_be_opened(tmp_path):
    kept = tmp_path / "new" / "folder" / "audit"
    with running(Server(actcd(), tmp_path, {"extensions": [audit(kept)]})) as server:
        server.settings["extensions"] = [audit(tmp_path)]
        server.arguments()
        wait_for(lambda: "cannot open its log" in server.log_path.read_text(), WAIT_S, "the refusal")
        with Client(server.endpoint, timeout=WAIT_S) as client:
            client.put("/recorded", "")
        wait_for(lambda: "/recorded" in kept.read_text(), WAIT_S, "the record")


def test_a_member_is_not_ready_while_its_log_cannot_be_written(tmp_path):
    path = tmp_path / "audit"
    with Node(extensions=[audit(path)]) as node:
        assert "[+]audit_log ok" in get(node, "/readyz?verbose")[1]
        path.rename(tmp_path / "former")
        while not path.is_dir():  # the member creates the file again if it records a call meanwhile
            path.unlink(missing_ok=True)
            with suppress(FileExistsError):
                path.mkdir()
        node.client.put("/unrecorded", "")
        wait_for(lambda: get(node, "/readyz")[0] == 503, WAIT_S, "the probe fails")
        assert "[-]audit_log failed: AuditActor is failing" in get(node, "/readyz")[1]
        assert [get(node, page)[0] for page in ("/livez", "/readyz?exclude=audit_log")] == [200, 200]
        path.rmdir()
        wait_for(lambda: path.exists() and '"lost":' in path.read_text(), WAIT_S, "the log names its gap")
        node.advance(WELL_AFTER_S)
        assert get(node, "/readyz")[0] == 200
        with pytest.raises(ExtensionError, match="Is a directory"):
            node.check_extensions()


@needs_linux
def test_a_member_that_stops_with_unrecorded_calls_logs_their_number():
    with closing(Node(extensions=[audit("/dev/full")])) as node:
        node.start()
        for number in range(20):
            node.client.put("/unrecorded", number)
        wait_for(lambda: logged(node, "extension-crashed"), WAIT_S, "the log fails")
        node.stop()
        assert int(re.search(r"count=(\d+)", logged(node, "audit-calls-missing")[-1])[1]) >= 20


@pytest.mark.parametrize("has_log", [False, True])
def test_another_failing_extension_leaves_the_member_ready(has_log, tmp_path):
    with closing(Node(extensions=[entry(Broken), audit(tmp_path / "audit")][: 1 + has_log])) as node:
        node.start()
        assert 'actcd_extension_failing{extension="Broken"} 1' in get(node, "/metrics")[1]
        status, text = get(node, "/readyz?verbose")
        assert (status, "audit_log" in text) == (200, has_log)

"""A running member reads its configuration file again."""

import json
import signal
import time
from contextlib import closing

import pytest

from tests.e2e.harness import CONFIG_FILE_NAME, Program, actcd, wait_for
from tests.e2e.process.starts import Typed

pytestmark = pytest.mark.e2e


def test_a_member_survives_a_hangup_and_a_bad_file(make_server):
    server = make_server(settings={"log-level": "info"})
    server.process.send_signal(signal.SIGHUP)
    wait_for(lambda: "reloaded the configuration file" in server.log_tail(), 60, "the reload")
    (server.directory / CONFIG_FILE_NAME).write_text("name: one\nsnapshot-count: many\n")
    wait_for(lambda: "config-file-refused" in server.log_tail(), 60, "the refusal")
    assert "(line 2)" in server.log_tail()
    assert server.is_ready()
    assert server.stop() == -signal.SIGTERM


def test_the_log_level_changes_without_a_restart(make_server):
    server = make_server(settings={"log-level": "error"})
    file = server.directory / CONFIG_FILE_NAME
    file.write_text(json.dumps(server.config() | {"log-level": "info"}))
    wait_for(lambda: '"changed":["log-level"]' in server.log_tail(), 60, "a line of the level info")
    server.stop()
    assert '"msg":"stopped"' in server.log_tail()
    assert "starting actcd" not in server.log_path.read_text()


def test_a_member_whose_file_is_its_standard_input_ignores_a_hangup(tmp_path):
    redirecting = Program("actcd", ("sh", "-c", f'exec "$@" < {CONFIG_FILE_NAME}', "sh", *actcd().command))
    with closing(Typed(redirecting, tmp_path)) as member:
        member.use({}).words = ["--config-file=/dev/stdin"]
        member.start()
        member.process.send_signal(signal.SIGHUP)
        time.sleep(2)  # for a reload, and its check
        assert member.is_ready()
        assert ("reloaded" in member.log_tail(), "the file is empty" in member.log_tail()) == (False, False)

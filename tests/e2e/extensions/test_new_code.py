"""A running member judges its next start by the files on the disk, not by the code that it has imported."""

import socket
from contextlib import closing

import pytest

from tests.e2e.harness import START_TIMEOUT_S, Server, actcd, wait_for
from tests.e2e.process.starts import Typed
from tests.e2e.seats import PATIENCE_S, Seats

pytestmark = pytest.mark.e2e

SOURCE = """from dataclasses import dataclass
from actcd.extension import ExtensionActor
import feed_parts.words

class Feed(ExtensionActor):
    @dataclass(frozen=True)
    class Options:
        prefix: str = ""
"""


def install(folder):
    (folder / "feed_parts").mkdir(parents=True)
    for name, text in (("feed.py", SOURCE), ("feed_parts/__init__.py", ""), ("feed_parts/words.py", "")):
        (folder / name).write_text(text)


def wait_until_refused(server, is_refused):
    wait_for(lambda: server.metric("actcd_config_file_refused") == is_refused, PATIENCE_S, f"refused: {is_refused}")


def test_a_rolling_restart_waits_for_a_broken_module_but_not_for_a_new_option(tmp_path):
    with closing(Seats(tmp_path, {"extensions": [{"actor": "feed:Feed"}]})) as seats:
        for name in "abc":
            install(seats[name].directory)
        seats.found()
        seat, module = seats["a"], seats["a"].directory / "feed.py"
        module.write_text(SOURCE + "def broken(:\n")
        assert seat.command("wait", "--safe-to-stop=a", "--timeout=2s").returncode == 1
        seat.wait_for_log("restart-would-fail")
        assert "SyntaxError" in seat.command("wait", "--safe-to-stop=a", "--timeout=1s").stderr

        module.write_text(SOURCE + "        timeout_s: float = 5\n")
        seat.settings["extensions"] = [{"actor": "feed:Feed", "options": {"timeout-s": 3}}]
        seats.write_list("abc", to="a")
        assert seat.command("wait", "--safe-to-stop=a", "--timeout=50s").returncode == 0
        assert (seat.logged("config-needs-restart"), seat.logged("config-file-refused")) == (True, False)
        seat.stop()
        seat.start()


@pytest.mark.extended
def test_a_module_that_the_extension_imports_may_go_and_return(tmp_path):
    install(tmp_path)
    with closing(Server(actcd(), tmp_path, {"extensions": [{"actor": "feed:Feed"}]})) as server:
        server.start()
        (tmp_path / "feed_parts/words.py").unlink()
        wait_until_refused(server, 1)
        (tmp_path / "feed_parts/words.py").touch()
        wait_until_refused(server, 0)


def test_a_member_without_a_file_is_checked_with_its_flags_and_variables(tmp_path):
    (tmp_path / "password").write_text("sesame")
    with closing(Typed(actcd(), tmp_path, environment={"ETCD_INITIAL_ROOT_PASSWORD_FILE": "password"})) as member:
        member.words = [f"--{key}={value}" for key, value in member.addresses().items()]
        member.start()
        (tmp_path / "password").write_text("")
        wait_until_refused(member, 1)
        assert "password is empty" in member.log_tail()


def test_the_check_ends_although_a_module_has_started_a_thread(tmp_path):
    install(tmp_path)
    (tmp_path / "feed_parts/words.py").write_text("import threading\nthreading.Timer(600, print).start()\n")
    with closing(Typed(actcd(), tmp_path)) as member:
        assert member.use({"extensions": [{"actor": "feed:Feed"}]}).check()[0] == 0
        assert member.use({"extensions": [{"actor": "feed:Absent"}]}).check()[0] == 1


def test_a_module_whose_port_is_in_use_is_not_checked_but_the_others_are(tmp_path):
    install(tmp_path)
    # Like a library of metrics, it cannot be imported twice.
    once = "import os, socket\nassert 'FEED' not in os.environ\nos.environ['FEED'] = '1'\n"
    feeds = [{"actor": "feed:Feed"}] * 2
    with socket.create_server(("127.0.0.1", 0)) as held, closing(Typed(actcd(), tmp_path)) as member:
        (tmp_path / "feed_parts/words.py").write_text(f"{once}socket.create_server({held.getsockname()})\n")
        code, output = member.use({"extensions": feeds}).check("--strict")
        assert (code, "note: the module feed could not be checked" in output) == (0, True), output
        code, output = member.use({"extensions": [*feeds, {"actor": "absent:Feed"}]}).check()
        assert (code, "error: extension 3 (absent:Feed)" in output) == (1, True), output
        assert member.use({"extensions": feeds}).launch().wait(START_TIMEOUT_S) == 1

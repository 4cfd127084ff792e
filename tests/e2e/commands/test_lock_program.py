"""The program of `actcd lock` and its children never outlive the lock, and keep the use of their terminal."""

import os
import select
import shlex
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from actcd import Client
from tests.e2e.commands.background import PATIENCE_S, Backgrounds
from tests.e2e.harness import ACTCD, Server, actcd, running, wait_for
from tests.support.samples import sampled

pytestmark = pytest.mark.e2e

WORKER = "sh -c 'echo $$; exec sleep 600'; echo after"
"""A script whose child prints its process id."""


@pytest.fixture(scope="module")
def member(tmp_path_factory):
    with running(Server(actcd(), tmp_path_factory.mktemp("member"), {"unsafe-no-fsync": True})) as started:
        yield started


@pytest.fixture
def client(member, monkeypatch):
    monkeypatch.setenv("ETCDCTL_ENDPOINTS", member.endpoint)
    monkeypatch.setenv("ETCDCTL_DIAL_TIMEOUT", "30s")
    with Client(member.endpoint, timeout=PATIENCE_S) as made:
        made.delete(prefix="job/")
        yield made


@pytest.fixture
def start(client, tmp_path):
    with Backgrounds(tmp_path) as backgrounds:
        yield backgrounds


def state_of(process_id):
    """Return the letter that ps shows; empty after the process has ended, even if it is not reaped."""
    done = subprocess.run(["ps", "-o", "stat=", "-p", str(process_id)], capture_output=True, text=True, check=False)
    return done.stdout.strip()[:1].replace("Z", "")


def working(start, script, **options):
    """Return a `lock` whose *script* runs, and the process id that this has printed."""
    command = start("lock", "job", "--ttl=1000", "--", "sh", "-c", script, **options)
    command.wait_for(lambda: command.lines, "the program runs")
    return command, int(command.lines[0])


@pytest.mark.parametrize("name", sampled(["SIGHUP", "SIGQUIT", "SIGINT", "SIGTERM"], "SIGHUP", "SIGQUIT"))
def test_a_signal_ends_the_children_before_the_lock_is_released(name, start, client):
    command, worker = working(start, f"ulimit -c 0; {WORKER}")
    with client.watch(prefix="job/", only="delete") as releases:
        command.process.send_signal(getattr(signal, name))
        assert releases.next(PATIENCE_S) is not None
        assert not state_of(worker)
    assert command.exit_code() == 255


@pytest.mark.parametrize("kill", [os.kill, os.killpg])
def test_the_children_end_with_a_killed_command(kill, start):
    command, worker = working(start, f"trap '' TERM HUP; {WORKER}")
    kill(command.process.pid, signal.SIGKILL)
    wait_for(lambda: not state_of(worker), PATIENCE_S, "the child ends")


@pytest.mark.parametrize("trap", sampled(["true", "trap '' TERM"], "true"))
def test_a_loss_ends_the_children(trap, start, client):
    command, worker = working(start, f"{trap}; {WORKER}")
    client.delete(prefix="job/")
    assert (command.exit_code(), command.lines) == (255, [str(worker)])
    wait_for(lambda: not state_of(worker), PATIENCE_S, "the child ends")


def test_a_program_that_survives_sighup_keeps_its_lock_and_its_children(start, client):
    command, worker = working(start, "trap 'echo reload' HUP; sleep 600 & echo $!; wait; wait")
    command.process.send_signal(signal.SIGHUP)
    command.wait_for_line("reload")
    assert state_of(worker)
    assert [item.text.rpartition(":")[2] for item in client.range(prefix="job/")] == [str(command.process.pid)]


def test_a_signal_ends_a_suspended_program(start):
    command, program = working(start, "echo $$; kill -STOP $$")
    wait_for(lambda: state_of(program) == "T", PATIENCE_S, "the program is suspended")
    command.process.terminate()
    assert command.exit_code() == 255


def test_a_program_under_nohup_ignores_sighup(start):
    command = start("lock", "job", "--", "sh", "-c", "kill -HUP $PPID $$; echo alive", tool=["nohup", *ACTCD])
    assert (command.exit_code(), command.lines) == (0, ["alive"])


def test_a_program_that_ends_by_itself_may_leave_a_daemon(start):
    command, daemon = working(start, "sleep 600 & echo $!")
    assert (command.exit_code(), bool(state_of(daemon))) == (0, True)
    os.kill(daemon, signal.SIGKILL)


def test_etcdctl_names_no_holder_and_lets_its_program_run_on(start, client, tmp_path):
    (etcdctl := tmp_path / "etcdctl").symlink_to(Path(sys.executable).with_name("actcd"))
    script = f"echo $$; until [ -e {tmp_path}/go ]; do sleep 0.1; done; echo done"
    command, _ = working(start, script, tool=[etcdctl])
    assert [item.value for item in client.range(prefix="job/")] == [b""]
    client.delete(prefix="job/")
    command.wait_for(lambda: "is lost" in command.errors, "the warning")
    (tmp_path / "go").touch()
    assert (command.exit_code(), command.lines[1:]) == (0, ["done"])


class Shell:
    """An interactive bash on a terminal of its own."""

    def __init__(self, folder):
        self._terminal, other_end = os.openpty()
        login = "import os; os.login_tty(0); os.execvp('bash', ['bash', '--norc', '--noediting', '-ib'])"
        environment = {**os.environ, "PS1": "prompt> ", "LC_ALL": "C", "HISTFILE": os.devnull}
        self._process = subprocess.Popen([sys.executable, "-c", login], stdin=other_end, cwd=folder, env=environment)
        os.close(other_end)
        self._unread = ""
        self.read_until("prompt> ")

    def type(self, text):
        os.write(self._terminal, text.encode())

    def read_until(self, text):
        """Return the output before the next *text*."""
        while text not in self._unread:
            assert select.select([self._terminal], [], [], PATIENCE_S)[0], f"no {text!r} in {self._unread!r}"
            self._unread += os.read(self._terminal, 4096).decode()
        before, _, self._unread = self._unread.partition(text)
        return before

    def converse(self, word):
        self.type(f"{word}\n")
        self.read_until(f"got {word}")

    def close(self):
        os.close(self._terminal)
        self._process.kill()
        self._process.wait()


@pytest.fixture
def shell(client, tmp_path):
    (tmp_path / "talk.sh").write_text('echo "began $$."; while read word; do echo "got $word"; done')
    made = Shell(tmp_path)
    yield made
    made.close()


LOCK = f"{shlex.join(map(str, ACTCD))} lock job --ttl=1000 --"
LINES = {
    "alone": f"{LOCK} sh talk.sh",
    "script": f"sh -c '{LOCK} sh talk.sh; echo went on'",
    "pipeline": f"{LOCK} sh talk.sh | cat",
    "nested": f"{LOCK.replace(' job ', ' outer ')} {LOCK} sh talk.sh",
}


def talking(shell, line):
    shell.type(f"{line}\n")
    shell.read_until("began ")
    return int(shell.read_until("."))


@pytest.mark.parametrize("how", sampled(LINES, "alone", "script"))
def test_a_program_reads_the_terminal_and_follows_ctrl_z_and_ctrl_c(how, shell, client):
    program = talking(shell, LINES[how])
    shell.converse("one")
    shell.type("\x1a")
    shell.read_until("Stopped")
    assert state_of(program) == "T"
    shell.type("fg\n")
    wait_for(lambda: state_of(program) != "T", PATIENCE_S, "the program continues")
    shell.converse("two")
    shell.type("\x03")
    wait_for(lambda: not client.count(prefix="job/"), PATIENCE_S, "the lock is released")
    shell.type("echo $((6 * 7))th\n")
    assert "\nwent on" not in shell.read_until("42th")
    assert not state_of(program)


def test_a_script_has_the_terminal_again_after_its_lock(shell):
    talking(shell, f"sh -c '{LOCK} sh talk.sh; {LOCK} no-such-program; sh talk.sh'")
    shell.converse("one")
    shell.type("\x04")
    shell.read_until("began ")
    shell.converse("two")


def test_a_program_that_catches_sigttin_gets_the_terminal(shell, tmp_path):
    (tmp_path / "catch.py").write_text(
        "import os, signal; signal.signal(signal.SIGTTIN, lambda *_: signal.raise_signal(signal.SIGSTOP)); "
        "print(f'began {os.getpid()}.', flush=True); print('got', input())"
    )
    talking(shell, f"{LOCK} {sys.executable} catch.py | cat")
    shell.converse("one")


def test_a_program_that_never_reads_follows_the_keys_of_a_pipeline(shell):
    program = talking(shell, f"{LOCK} sh -c 'echo beg\"\"an $$.; exec sleep 600' | cat")
    shell.type("\x1a")
    shell.read_until("Stopped")
    assert state_of(program) == "T"
    shell.type("fg\n")
    wait_for(lambda: state_of(program) != "T", PATIENCE_S, "the program continues")
    shell.type("\x03")
    wait_for(lambda: not state_of(program), PATIENCE_S, "the program ends")


def test_a_program_in_the_background_waits_for_the_terminal(shell):
    talking(shell, f"{LINES['alone']} &")
    shell.read_until("Stopped")
    shell.type("fg\n")
    shell.converse("one")


def test_a_suspended_program_whose_lock_has_expired_does_not_continue(shell, client):
    program = talking(shell, LINES["alone"].replace("1000", "5"))
    shell.type("\x1a")
    shell.read_until("Stopped")
    wait_for(lambda: not client.count(prefix="job/"), PATIENCE_S, "the lock expires")
    shell.type("fg\nlate\n")
    assert "got late" not in shell.read_until("Error: signal: 15")
    assert not state_of(program)

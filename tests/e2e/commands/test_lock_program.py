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
from tests.support.linux import needs_linux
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


@pytest.mark.parametrize(
    ("how", "end"),
    [
        ("own group", "loss"),
        ("own session", "loss"),
        pytest.param("own group", "kill", marks=needs_linux),
        pytest.param("orphan", "loss", marks=needs_linux),
    ],
)
def test_children_end_that_have_left_the_group_or_lost_their_parent(how, end, start, client):
    """`timeout` gives its step a process group of its own."""
    step = {"own group": "os.setpgid(0, 0)", "orphan": "os.fork() and os._exit(0)", "own session": "os.setsid()"}[how]
    python = f"import os, time; {step}; print(os.getpid(), flush=True); time.sleep(600)"
    command, worker = working(start, f"{sys.executable} -c '{python}'; sleep 600")
    if end == "loss":
        client.delete(prefix="job/")
    else:
        os.killpg(command.process.pid, signal.SIGKILL)
    wait_for(lambda: not state_of(worker), PATIENCE_S, "the child ends")


def test_a_daemon_outlasts_a_loss(start, client):
    python = "import os, time; os.fork() and os._exit(0); os.setsid(); print(os.getpid(), flush=True); time.sleep(600)"
    command, daemon = working(start, f"{sys.executable} -c '{python}'; echo detached >&2; sleep 600")
    command.wait_for(lambda: "detached" in command.errors, "its parent has ended")
    client.delete(prefix="job/")
    assert (command.exit_code(), bool(state_of(daemon))) == (255, True)
    os.kill(daemon, signal.SIGKILL)


def test_a_signal_to_the_group_reaches_a_step_for_which_the_script_waits(start):
    command, _ = working(start, f"trap 'exit 3' TERM; {WORKER}")
    os.killpg(command.process.pid, signal.SIGTERM)
    assert command.exit_code() == 3


def test_a_program_ends_with_the_lease_of_a_suspended_command(start):
    command = start("lock", "job", "--ttl=5", "--", "sh", "-c", WORKER)
    command.wait_for(lambda: command.lines, "the program runs")
    command.process.send_signal(signal.SIGSTOP)
    wait_for(lambda: not state_of(command.lines[0]), PATIENCE_S, "the child ends")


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
    wait_for(lambda: state_of(program) == "T", PATIENCE_S, "the program is suspended")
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


def test_a_program_in_a_pipeline_has_the_terminal_from_its_start(shell, tmp_path):
    """A prompt for a password may catch SIGTTOU, so it would fail in the background."""
    (tmp_path / "ask.py").write_text("import os; print('foreground:', os.tcgetpgrp(0) == os.getpgrp())")
    shell.type(f"{LOCK} {sys.executable} ask.py | cat\n")
    shell.read_until("foreground: ")
    assert shell.read_until("\r\n") == "True"


def test_ctrl_c_reaches_a_program_with_a_group_of_its_own(shell, tmp_path):
    (tmp_path / "apart.py").write_text(
        "import os, time; os.setpgid(0, 0); print(f'began {os.getpid()}.', flush=True); time.sleep(600)"
    )
    program = talking(shell, f"{LOCK} {sys.executable} apart.py")
    shell.type("\x03")
    wait_for(lambda: not state_of(program), PATIENCE_S, "the program ends")


def test_ctrl_z_is_ignored_without_a_shell_that_could_continue_the_program(shell):
    """As under `ssh -t`."""
    talking(shell, f"exec {LOCK} sh talk.sh")
    shell.converse("one")
    shell.type("\x1a")
    shell.converse("two")


def test_ctrl_c_reaches_a_program_once(shell, tmp_path):
    (tmp_path / "count.py").write_text(
        "import os, signal, time; seen = []; signal.signal(signal.SIGINT, lambda *_: seen.append(1))\n"
        "print(f'began {os.getpid()}.', flush=True)\n"
        "while not seen: time.sleep(0.01)\n"
        "time.sleep(1); print('interrupts:', len(seen))"
    )
    talking(shell, f"{LOCK} {sys.executable} count.py")
    shell.type("\x03")
    shell.read_until("interrupts: ")
    assert shell.read_until("\r\n") == "1"


def test_a_program_that_never_reads_follows_the_keys_of_a_pipeline(shell):
    program = talking(shell, f"{LOCK} sh -c 'echo beg\"\"an $$.; exec sleep 600' | cat")
    shell.type("\x1a")
    shell.read_until("Stopped")
    wait_for(lambda: state_of(program) == "T", PATIENCE_S, "the program is suspended")
    shell.type("fg\n")
    wait_for(lambda: state_of(program) != "T", PATIENCE_S, "the program continues")
    shell.type("\x03")
    wait_for(lambda: not state_of(program), PATIENCE_S, "the program ends")


def test_a_program_in_the_background_waits_for_the_terminal(shell):
    talking(shell, f"{LINES['alone']} &")
    shell.read_until("Stopped")
    shell.type("fg\n")
    shell.converse("one")


def test_a_suspended_program_whose_lock_has_expired_does_not_continue(shell):
    program = talking(shell, LINES["alone"].replace("1000", "5"))
    shell.type("\x1a")
    shell.read_until("Stopped")
    wait_for(lambda: not state_of(program), PATIENCE_S, "the program ends with the lease")
    shell.type("fg\n")
    shell.read_until("Error: signal: 15")

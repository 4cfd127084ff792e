"""The commands that run for long, as rows of the table in test_passing_trouble.py.

Each is a generator, which starts the command, yields for the fault, and then checks it.
"""

import os
import signal
import threading
from typing import Any, NamedTuple

from tests.e2e.commands.background import Backgrounds
from tests.e2e.python_client.troubles import Stage


class Shell(NamedTuple):
    """Runs actcd or etcdctl as the stage's user."""

    tool: tuple[str, ...]
    prefix: str
    start: Backgrounds
    stage: Stage
    calm: Any
    """A node without faults: the other side of the mirrors."""
    ttl: int
    accepts_writes: bool
    """False if the fault refuses writes, which ends a mirror."""

    def credentials(self, side=""):
        options = self.stage.options
        if "cert" not in options:
            return [f"--{side}user=ann:secret"]
        return [f"--{side}cacert={options['ca']}", f"--{side}cert={options['cert']}", f"--{side}key={options['key']}"]

    def run(self, *words):
        flags = [f"--endpoints={self.stage.endpoint}", *self.credentials()]
        return self.start(*flags, *words, tool=self.tool)


def check_renewal(shell, command, lease_id):
    remaining = []

    def has_risen():
        info = shell.stage.root.lease_info(lease_id)
        assert info is not None, "the lease has expired"
        remaining.append(info.remaining)
        return info.remaining > min(remaining)

    command.wait_for(has_risen, "the lease is renewed")


def a_watch(shell):
    root, key = shell.stage.root, f"{shell.prefix}watched"
    command = shell.run("watch", key, f"--rev={root.put(key, 'before')}")
    command.wait_for_line("before")
    yield
    root.put(key, "after")
    command.wait_for_line("after")
    assert command.lines == ["PUT", key, "before", "PUT", key, "after"]


def a_keep_alive(shell):
    lease_id = shell.stage.root.grant_lease(shell.ttl)
    command = shell.run("lease", "keep-alive", f"{lease_id:x}")
    command.wait_for(lambda: command.lines, "the first renewal")
    yield
    lines_count = len(command.lines)
    check_renewal(shell, command, lease_id)
    command.wait_for(lambda: len(command.lines) > lines_count, "the renewal is printed")
    assert set(command.lines) == {f"lease {lease_id:016x} keepalived with TTL({shell.ttl})"}


def a_lock(shell):
    root, name = shell.stage.root, f"{shell.prefix}lock"
    command = shell.run(
        "lock", name, f"--ttl={shell.ttl}", "--", "sh", "-c", "trap 'exit 0' USR1; echo $$; while sleep 1; do :; done"
    )
    command.wait_for(lambda: command.lines, "the program runs")
    (key,) = root.range(prefix=f"{name}/")
    yield
    check_renewal(shell, command, key.lease)
    os.kill(int(command.lines[0]), signal.SIGUSR1)
    assert (command.exit_code(), "is lost" in command.errors, root.get(key.key)) == (0, False, None)


def a_waiting_lock(shell):
    root, name = shell.stage.root, f"{shell.prefix}queue"
    root.put(f"{name}/holder", "")
    command = shell.run("lock", name, f"--ttl={shell.ttl}", "echo", "served")
    command.wait_for(lambda: root.count(prefix=f"{name}/") == 2, "the command waits")
    yield
    assert command.lines == []
    root.delete(f"{name}/holder")
    assert (command.exit_code(), command.lines) == (0, ["served"])


def a_leader(shell):
    command = shell.run("elect", f"{shell.prefix}office", "ann")
    command.wait_for_line("ann")
    key = shell.stage.root.get(command.lines[0])
    yield
    check_renewal(shell, command, key.lease)
    command.process.terminate()
    assert (command.exit_code(), shell.stage.root.get(key.key)) == (0, None)


def a_listener(shell):
    root, name = shell.stage.root, f"{shell.prefix}observed"
    root.put(f"{name}/1", "before")
    command = shell.run("elect", "--listen", name)
    command.wait_for_line("before")
    yield
    root.delete(f"{name}/1")
    root.put(f"{name}/2", "after")
    command.wait_for_line("after")
    assert command.lines[1::2] == ["before", "after"]


def check_mirror(command, source, copy, prefix):
    def keys(client):
        return [item.key for item in client.range(prefix=prefix)]

    command.wait_for(lambda: keys(copy) == keys(source), "the copy is equal")


def a_mirror_from_it(shell):
    source, copy, prefix = shell.stage.root, shell.calm.client, f"{shell.prefix}from/"
    source.put(f"{prefix}before", "")
    command = shell.run("make-mirror", f"--prefix={prefix}", shell.calm.endpoint)
    check_mirror(command, source, copy, prefix)
    yield
    source.delete(f"{prefix}before")
    source.put(f"{prefix}after", "")
    check_mirror(command, source, copy, prefix)


def a_mirror_to_it(shell):
    """The source changes throughout the fault."""
    source, copy, prefix = shell.calm.client, shell.stage.root, f"{shell.prefix}to/"
    source.put(f"{prefix}0", "")
    flags = [f"--endpoints={shell.calm.endpoint}", f"--prefix={prefix}", *shell.credentials("dest-")]
    command = shell.start("make-mirror", *flags, shell.stage.endpoint.rpartition(",")[2], tool=shell.tool)
    check_mirror(command, source, copy, prefix)
    is_over = threading.Event()

    def change():
        while shell.accepts_writes and not is_over.wait(0.5):
            source.put(f"{prefix}{source.revision()}", "")

    changing = threading.Thread(target=change, daemon=True)
    changing.start()
    shell.start.callback(is_over.set)
    yield
    is_over.set()
    changing.join()
    source.delete(f"{prefix}0")
    check_mirror(command, source, copy, prefix)


COMMANDS = (a_watch, a_keep_alive, a_lock, a_waiting_lock, a_leader, a_listener, a_mirror_from_it, a_mirror_to_it)

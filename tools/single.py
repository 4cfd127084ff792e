"""Run the member of `make run`, and print first steps when it is ready: python -m tools.single CONFIG-FILE.

This process becomes the member, so that any signal to it reaches the member.  A second process receives the member's
readiness notification, as systemd would, and then prints the first steps, below the log of the start.
"""

from __future__ import annotations

import os
import signal
import socket
import sys
import tempfile
from pathlib import Path

POLL_S = 1.0
READY = b"READY=1"
FIRST_STEPS = """
actcd serves clients on 127.0.0.1:2379, and Ctrl-C stops it. Try it in another terminal:

    {0} put greeting hello
    {0} get greeting

http://127.0.0.1:2379/console shows what it is doing. Crash it with `kill -9 {1}`, and
run it again: the key is still there.

"""


def main(config_file: str) -> None:
    """Become a member with the settings in *config_file*."""
    folder = tempfile.TemporaryDirectory(prefix="actcd-")
    notifications = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    notifications.bind(path := f"{folder.name}/notify")
    member = os.getpid()
    child = os.fork()
    if child:
        os.waitpid(child, 0)
        command = [sys.executable, "-m", "actcd", "--config-file", config_file]
        os.execve(sys.executable, command, {**os.environ, "NOTIFY_SOCKET": path})
    if not os.fork():  # a grandchild, because the member would never wait for a child
        with folder, notifications:
            print_first_steps(notifications, member)
    os._exit(0)


def print_first_steps(notifications: socket.socket, member: int) -> None:
    """Print the first steps when the process *member* is ready; return when it has ended."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C is for the member, which logs that it stops
    notifications.settimeout(POLL_S)
    while is_running(member):
        try:
            state = notifications.recv(64)
        except TimeoutError:
            continue
        if state == READY:
            actcd = Path(sys.executable).with_name("actcd")
            sys.stderr.write(FIRST_STEPS.format(os.path.relpath(actcd), member))


def is_running(process: int) -> bool:
    """Whether there is a process with this id."""
    try:
        os.kill(process, 0)
    except ProcessLookupError:
        return False
    return True


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(sys.argv[1])

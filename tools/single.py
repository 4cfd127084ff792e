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
DEFAULT_ENDPOINT = "127.0.0.1:2379"
FIRST_STEPS = """
Ctrl-C stops actcd. Try it in another terminal:

    {actcd} put greeting hello{flag}
    {actcd} get greeting{flag}

Crash it with `kill -9 {member}`, and run it again: the key is still there.
{addresses}"""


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
            print_first_steps(notifications, member, config_file)
    os._exit(0)


def print_first_steps(notifications: socket.socket, member: int, config_file: str) -> None:
    """Print the first steps when the process *member* is ready; return when it has ended."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C is for the member, which logs that it stops
    notifications.settimeout(POLL_S)
    while is_running(member):
        try:
            state = notifications.recv(64)
        except TimeoutError:
            continue
        if state == READY:
            sys.stderr.write(first_steps(member, config_file))


def first_steps(member: int, config_file: str) -> str:
    """Return the first steps for the process *member*, which has the settings in *config_file*."""
    from actcd.config.load import load_file  # here, so that it does not delay the member's start
    from actcd.daemon.process.addresses import addresses
    from actcd.daemon.process.system import THIS_MACHINE

    config = load_file(config_file, THIS_MACHINE).config
    url = str(config.clustering.advertise_client_urls[0])
    endpoint = url.removeprefix("http://").replace("localhost:", "127.0.0.1:")
    return FIRST_STEPS.format(
        actcd=os.path.relpath(Path(sys.executable).with_name("actcd")),
        flag="" if endpoint == DEFAULT_ENDPOINT else f" --endpoints {endpoint}",
        addresses="" if os.isatty(2) else f"\n{addresses(config)}\n",  # on a terminal, the member prints them
        member=member,
    )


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

"""Servers of the harness with the probe of probe.py."""

import json
import socket
import sys
from pathlib import Path

from tests.e2e.harness import ACTCD, reserve_port


def add_probe(stack, server, python=sys.executable):
    """Let *server* start with the probe. Return a function that calls a method of the probe by its name."""
    port = stack.enter_context(reserve_port()).getsockname()[1]
    command = (python, "-P", str(Path(__file__).with_name("probe.py")), *server.program.command[len(ACTCD) :])
    server.program = server.program._replace(command=command)
    server.environment = {**server.environment, "AGE_PROBE_PORT": str(port)}

    def ask(word):
        with socket.create_connection(("127.0.0.1", port), 120) as link, link.makefile("rb") as reader:
            link.sendall(word.encode())
            return json.load(reader)

    return ask

"""What a person sees who starts a member on a terminal."""

import os
import subprocess
from contextlib import closing

import pytest

from tests.e2e.harness import ACTCD, Server, actcd

pytestmark = pytest.mark.e2e

CONSOLE = {"actor": "actcd.extensions.console.actor:ConsoleActor"}


def test_a_start_shows_the_addresses_of_the_clients_and_the_console(tmp_path):
    outer, inner = os.openpty()
    with closing(Server(actcd(), tmp_path, {"extensions": [CONSOLE]}, "a")) as member, os.fdopen(outer) as terminal:
        with os.fdopen(inner, "wb") as output:
            member.process = subprocess.Popen([*ACTCD, *member.arguments()], stderr=output)
        first = next(line for line in terminal if line.startswith("a serves"))
        url = f"http://{member.endpoint}"
        assert (first, next(terminal)) == (f"a serves clients at {url}\n", f"Its console is at {url}/console\n")

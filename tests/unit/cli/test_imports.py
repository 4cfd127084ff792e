"""Client commands start without the server's package. Commands that use compiled modules get their library."""

import os
import subprocess
import sys

import pytest

from actcd.cli.names import MODULES
from tools.compiled import sources

COMPILED = {source.removesuffix(".py").replace("/", ".") for source in sources()}
WITH_LIBRARY = {"archive", "du", "top"}
ONE_OF_EACH_MODULE = {module: name for name, module in MODULES.items() if name not in WITH_LIBRARY}.values()

PROGRAM = """
import atexit, sys
names = []
sys.addaudithook(lambda event, arguments: event == "import" and names.append(arguments[0]))
atexit.register(lambda: print("\\n", *names))
from actcd.cli.__main__ import main
main()
"""


def imports_of(*arguments):
    """Return the modules that a command imports, in the order in which their imports begin."""
    environment = {**os.environ, "ACTCD_IMAGE": "1"}
    command = [sys.executable, "-c", PROGRAM, *arguments]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60, check=False)
    names = done.stdout.splitlines()[-1].split()
    assert "actcd.cli.names" in names, done
    return names


@pytest.mark.long
@pytest.mark.parametrize("name", ONE_OF_EACH_MODULE)
def test_client_commands_import_nothing_of_the_daemon(name):
    assert [each for each in imports_of(name, "--help") if each.startswith(("actcd.daemon", "actcd.compiled"))] == []


@pytest.mark.parametrize("command", ["get a", "endpoint health"])
def test_calls_import_neither_the_daemon_nor_compiled_modules(command, tmp_path):
    names = imports_of(*command.split(), f"--endpoints=unix://{tmp_path}/none", "--dial-timeout=10ms")
    assert "actcd.client.blocking.caller" in names
    assert [each for each in names if each.startswith(("actcd.daemon", "actcd.compiled")) or each in COMPILED] == []


@pytest.mark.long
@pytest.mark.parametrize("command", ["", "snapshot save", "snapshot restore", "grpc-proxy", *sorted(WITH_LIBRARY)])
def test_the_library_is_loaded_before_the_first_compiled_module(command):
    """Otherwise the command runs as plain Python. The image's programs import the most before they choose one."""
    names = imports_of(*command.split(), "--help")
    assert next(each for each in names if each in {*COMPILED, "actcd.compiled"}) not in COMPILED


@pytest.mark.long
@pytest.mark.parametrize("earlier", ["from actcd import AsyncClient, Client", "import actcd.extension"])
def test_an_embedded_node_gets_the_library_whatever_its_program_has_imported_before(earlier):
    program = PROGRAM.partition("from actcd.cli")[0] + f"{earlier}; from actcd import Node"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=60, check=True)
    names = done.stdout.split()
    assert next(each for each in names if each in {*COMPILED, "actcd.compiled"}) not in COMPILED

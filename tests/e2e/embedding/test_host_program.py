"""A member leaves its program alone: its Pykka actors, and its exit."""

import signal
import subprocess
import sys

import pykka
import pytest

from actcd import Client, Node
from actcd.daemon.embed import ENDED_WITH_PROGRAM
from actcd.extension import ExtensionActor
from tests.e2e.extensions.helpers import WAIT_S

pytestmark = pytest.mark.e2e


class Echo:
    def on_receive(self, message):
        return message.upper()


class Own(Echo, pykka.ThreadingActor):
    pass


class Inside(Echo, ExtensionActor):
    pass


@pytest.mark.parametrize("dispatcher", ["loop", "threads"])
def test_broadcasts_and_stop_all_reach_only_the_programs_actors(dispatcher):
    before = pykka.ActorRegistry.get_all()
    with Node(settings={"dispatcher": dispatcher}, extensions=[{"actor": Inside}]) as node:
        own = Own.start()
        assert pykka.ActorRegistry.get_all() == [*before, own]
        pykka.ActorRegistry.broadcast("hello")
        pykka.ActorRegistry.stop_all()
        assert not own.is_alive()
        with Client(node.endpoint) as client:
            client.put("k", "v")
        assert node.extension("Inside").ask("alive") == "ALIVE"


PROGRAM = """
import asyncio, atexit, os, signal, sys, threading, time
from actcd import AsyncClient, Client, Cluster, Node
from actcd.extension import ExtensionActor

signal.signal(signal.SIGINT, signal.default_int_handler)

class Farewell(ExtensionActor):
    def on_stop(self):
        self.client.put("farewell", "written")

def write(node):
    Client(node.endpoint).put("acknowledged", "written")

def durable(**settings):
    return Node("data", settings=settings, extensions=[{"actor": Farewell}]).start()

def interrupt():
    print("interrupt me", flush=True)
    while True:
        time.sleep(0.05)
"""
ENDINGS = {
    "atexit": (0, "node = durable(); atexit.register(node.close); atexit.register(write, node)"),
    "exception": (1, "write(durable(dispatcher='threads', engine='grpcio')); raise KeyError('a bug')"),
    "Ctrl-C": (-signal.SIGINT, "write(durable()); interrupt()"),
    "thread": (
        0,
        "node = durable(); threading.Thread(target=lambda: (threading.main_thread().join(), write(node))).start()",
    ),
    "asyncio": (
        -signal.SIGINT,
        """
async def main():
    await AsyncClient(durable().endpoint).put("acknowledged", "written")
    print("interrupt me", flush=True)
    while True:
        await asyncio.sleep(0.05)
asyncio.run(main())
""",
    ),
    "fork": (0, "node = durable()\nif not os.fork():\n    sys.exit()\nos.wait(); write(node)"),
}


def run(code, folder, monkeypatch):
    """Return the exit code and the output of a program, whose temporary files are in *folder*."""
    monkeypatch.setenv("TMPDIR", str(folder))
    command = [sys.executable, "-c", PROGRAM + code]
    with subprocess.Popen(command, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as program:
        try:
            if "interrupt" in code:
                assert program.stdout.readline() == "interrupt me\n"
                program.send_signal(signal.SIGINT)
            errors = program.communicate(timeout=WAIT_S)[1]
        finally:
            program.kill()
    return program.returncode, errors


@pytest.mark.parametrize(
    "ending", [pytest.param(name, marks=() if name == "Ctrl-C" else pytest.mark.extended) for name in ENDINGS]
)
def test_a_program_with_a_running_node_ends_and_keeps_its_writes(ending, tmp_path, monkeypatch):
    expected, code = ENDINGS[ending]
    exit_code, errors = run(code, tmp_path, monkeypatch)
    assert exit_code == expected, errors
    assert errors.count("Traceback") <= (2 if ending == "asyncio" else abs(expected) > 0), errors
    with Node(tmp_path / "data") as node, Client(node.endpoint) as client:
        assert [item.key for item in client.range(prefix="")] == ["acknowledged", "farewell"]


CTRL_C = """
def ctrl_c_after(wait=lambda: time.sleep(0.2)):
    threading.Thread(target=lambda: (wait(), signal.raise_signal(signal.SIGINT)), daemon=True).start()
"""
WAITS = {
    "discovery": """
import socket
silent = socket.create_server(("127.0.0.1", 0))
discovery = {"token": "t", "client": {"endpoints": [f"http://127.0.0.1:{silent.getsockname()[1]}"]}}
ctrl_c_after(silent.accept)
with Node(settings={"initial-cluster": "", "discovery-config": discovery}):
    pass
""",
    "majority": "node, absent = Cluster(2).nodes; node.launch(); ctrl_c_after(); node.wait_until_ready(3600)",
    "stop": "node = Node().start(); ctrl_c_after(); node.wait_until_stopped()",
}


@pytest.mark.parametrize(
    "wait", [pytest.param(name, marks=() if name == "stop" else pytest.mark.extended) for name in WAITS]
)
def test_ctrl_c_ends_a_wait_even_if_another_thread_receives_it(wait, tmp_path, monkeypatch):
    exit_code, errors = run(CTRL_C + WAITS[wait], tmp_path, monkeypatch)
    assert exit_code == -signal.SIGINT, errors
    assert not list(tmp_path.iterdir())


@pytest.mark.extended
def test_a_program_with_a_running_cluster_ends_and_removes_its_temporary_data(tmp_path, monkeypatch):
    code = "write(Cluster().start().nodes[0]); assert sum(map(os.path.isdir, os.listdir())) == 3"
    assert run(code, tmp_path, monkeypatch) == (0, ENDED_WITH_PROGRAM)
    assert not list(tmp_path.iterdir())

"""A forked child keeps nothing of its parent's nodes, and cannot end them."""

import subprocess
import sys

import pytest

from tests.support.samples import sampled

pytestmark = pytest.mark.e2e

PRELUDE = """
import ctypes, multiprocessing, os, signal, socket, sys
from actcd import Client, Node, testing

signal.alarm(200)
Pool = multiprocessing.get_context("fork").Pool

def fork_without_hooks():
    return ctypes.PyDLL(None).fork()
"""

BESIDE_A_POOL = """
node = Node("data").start(100)
connection = socket.create_connection(("127.0.0.1", node.port), 100)
with Client(node.endpoint, timeout=100) as client:
    client.put("a", "kept")
with open("own", "w") as own, Pool(1) as pool:
    assert pool.apply(os.write, (own.fileno(), b"own")) == 3
    node.close()
    assert socket.socket().connect_ex(("127.0.0.1", node.port))
    while connection.recv(100):
        pass
    socket.socket(type=socket.SOCK_DGRAM).bind(("127.0.0.1", node.port))
    with Node("data", port=node.port) as again, Client(again.endpoint, timeout=100) as client:
        print(client.get("a").text)
"""

LEAVING_CHILD = """
with {server} as server:
    node = getattr(server, "nodes", [server])[0]
    with Client(node.endpoint, timeout=100) as client:
        client.put("a", "kept")
    if not (child := {fork}()):
        signal.alarm(100)
        node.stop()
        {leave}
    assert os.waitpid(child, 0)[1] == 0
    node.stop()
    node.start(100)
    with Client(node.endpoint, timeout=100) as client:
        print(client.get("a").text)
assert not node.data_dir.exists()
"""

AFTER_A_NODE = """
with Node():
    pass
files = [open(f"own-{number}", "wb", buffering=0) for number in range(100)]  # with the numbers that it has had
with Pool(1) as pool:
    pool.starmap(os.write, [(each.fileno(), b"kept") for each in files])
print(*{open(each.name).read() for each in files})
"""

STARTED_BY_THE_CHILD = """
node = Node()
if not (child := os.fork()):
    with node:
        pass
    sys.exit(node.data_dir.exists())
assert os.waitpid(child, 0)[1] == 0
print("kept")
"""


def leaving(server, fork="os.fork", leave="sys.exit()"):
    return LEAVING_CHILD.format(server=server, fork=fork, leave=leave)


PROGRAMS = {
    "beside a pool": BESIDE_A_POOL,
    "a pool after a node": AFTER_A_NODE,
    "node": leaving("Node()"),
    "cluster": leaving("testing.Cluster(1)"),
    "without hooks": leaving("Node()", "fork_without_hooks", "server.close(); os._exit(0)"),
    "test's node": leaving("testing.Node()"),
    "process": leaving("testing.ProcessNode([sys.executable, '-m', 'actcd'])"),
    "started by the child": STARTED_BY_THE_CHILD,
}


@pytest.mark.parametrize("name", sampled(PROGRAMS, "beside a pool", "a pool after a node", "node", "cluster"))
def test_a_child_does_not_disturb_a_node(name, tmp_path):
    command = [sys.executable, "-W", "ignore::DeprecationWarning", "-c", PRELUDE + PROGRAMS[name]]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (0, "kept\n", "")

"""The store's tables cannot use up the file descriptors that clients leave free."""

from __future__ import annotations

import resource
import subprocess
import sys

import pytest

from actcd.daemon.embed import OPEN_FILES_MIN

pytestmark = pytest.mark.e2e

CROWDED_STORE = """
import os, resource, sys
from pathlib import Path
from actcd import Node
from actcd.daemon.process.rlimit import descriptor_max
from actcd.daemon.process.table_descriptors import limit_table_descriptors
from actcd.storage.leveldb import open_leveldb

{set_limit}
folder = Path(sys.argv[1])
store = open_leveldb(folder, durable=False)
while os.dup(2) < descriptor_max():
    pass
keys = [b"c%03d" % number for number in range({tables})]
for key in keys:
    store.write([(key, b"")])
    store._write_tables()
assert len(list(folder.glob("*.ldb"))) >= len(keys)
assert list(store.scan_keys(b"c", b"d")) == keys
store.close()
"""
AS_A_DAEMON = """
resource.setrlimit(resource.RLIMIT_NOFILE, (200, 200))
limit_table_descriptors()
assert resource.getrlimit(resource.RLIMIT_NOFILE) == (200, 200)
"""
AS_A_NODE = """
resource.setrlimit(resource.RLIMIT_NOFILE, (200, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
Node().close()
"""


@pytest.mark.parametrize(("set_limit", "tables"), [(AS_A_DAEMON, 45), (AS_A_NODE, 600)], ids=["daemon", "node"])
def test_a_store_grows_while_clients_have_all_their_descriptors(tmp_path, set_limit, tables) -> None:
    if set_limit is AS_A_NODE and 0 < resource.getrlimit(resource.RLIMIT_NOFILE)[1] < OPEN_FILES_MIN:
        pytest.skip("the hard limit of open files is too low")
    program = CROWDED_STORE.format(set_limit=set_limit, tables=tables)
    subprocess.run([sys.executable, "-c", program, tmp_path / "db"], check=True, timeout=120)

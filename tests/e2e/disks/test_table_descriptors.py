"""The store's tables cannot use up the file descriptors that clients leave free."""

from __future__ import annotations

import subprocess
import sys

import pytest

pytestmark = pytest.mark.e2e

CROWDED_STORE = """
import os, resource, sys
from pathlib import Path
from actcd.daemon.process.rlimit import descriptor_max
from actcd.daemon.process.table_descriptors import limit_table_descriptors
from actcd.storage.leveldb import open_leveldb

resource.setrlimit(resource.RLIMIT_NOFILE, (200, 200))
limit_table_descriptors()
assert resource.getrlimit(resource.RLIMIT_NOFILE) == (200, 200)
folder = Path(sys.argv[1])
store = open_leveldb(folder, durable=False)
while os.dup(2) < descriptor_max():
    pass
keys = [b"c%02d" % number for number in range(45)]
for key in keys:
    store.write([(key, b"")])
    store._write_tables()
assert len(list(folder.glob("*.ldb"))) >= len(keys)
assert list(store.scan_keys(b"c", b"d")) == keys
store.close()
"""


def test_a_store_grows_while_clients_have_all_their_descriptors(tmp_path) -> None:
    subprocess.run([sys.executable, "-c", CROWDED_STORE, tmp_path / "db"], check=True, timeout=120)

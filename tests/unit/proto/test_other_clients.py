"""Other clients of etcd in the same process, with protocol buffers of the same names."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest
from grpc_tools import protoc

ROOT = Path(__file__).resolve().parents[3]

USE = """
from other.proto import rpc_pb2 as theirs
"""
OURS = """
from actcd.proto import rpc_pb2 as ours
"""
TALK = """
assert theirs.PutRequest is not ours.PutRequest
assert ours.PutRequest.FromString(theirs.PutRequest(key=b"k").SerializeToString()).key == b"k"
"""


@pytest.mark.parametrize("program", [USE + OURS + TALK, OURS + USE + TALK], ids=["theirs first", "ours first"])
def test_messages_of_the_same_name_do_not_conflict(tmp_path: Path, program: str) -> None:
    """Protobuf rejects a second description of a message in one pool, so the package imported last would fail."""
    folder = tmp_path / "other" / "proto"
    folder.mkdir(parents=True)
    names = [f"other/proto/{name}.proto" for name in ("auth", "kv", "rpc")]
    for name in names:
        source = (ROOT / "proto" / Path(name).name).read_text()
        (tmp_path / name).write_text(source.replace("actcd/proto/", "other/proto/"))
    assert protoc.main(["protoc", f"-I{tmp_path}", f"--python_out={tmp_path}", *names]) == 0
    done = subprocess.run(
        [sys.executable, "-c", program],
        cwd=tmp_path,
        env={"PYTHONPATH": f"{tmp_path}:{ROOT}"},
        capture_output=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr.decode()


def test_packages_of_applications_are_not_shadowed(tmp_path: Path) -> None:
    """An application with packages of these names can embed a node and still import its own packages."""
    names = "core, config, services, proto, storage"
    for name in names.split(", "):
        (tmp_path / name).mkdir()
        (tmp_path / name / "__init__.py").write_text("MINE = True\n")
    program = f"import {names}; from actcd import Node; assert all(each.MINE for each in ({names})), Node"
    subprocess.run([sys.executable, "-c", program], cwd=tmp_path, check=True)

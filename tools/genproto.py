"""Generate the Python modules and stubs of proto/*.proto, or check that they are current.

The modules register in a descriptor pool of the package, because another etcd client in the same process may have the
same messages.  They do not check protobuf's version, because actcd-client works with all from 3.20 on.

``python -m tools.genproto`` writes the files; ``--check`` exits with 1 if they differ.
"""

from __future__ import annotations

import re
import sys
import tempfile
from pathlib import Path

from grpc_tools import protoc

from tools.generated_text import notice

ROOT = Path(__file__).resolve().parent.parent
SERVICES = {"rpc.proto", "election.proto", "lock.proto"}
OWN_POOL = {
    "from google.protobuf import descriptor_pool": "from actcd.proto import descriptor_pool",
    "from google.protobuf.internal import builder": "from actcd.proto.descriptor_pool import builder",
}
"""Imports of generated modules, and their replacements."""

VERSION_CHECK = re.compile(
    r"^from google.protobuf import runtime_version.*?\n|^_runtime_version\..*?^\)\n", re.DOTALL | re.MULTILINE
)

STUBS = f"protoc-gen-mypy_grpc={Path(sys.executable).with_name('protoc-gen-mypy_grpc')}"
"""Plugin that generates the types of the services' clients."""

WELL_KNOWN = Path(protoc.__file__).parent / "_proto"


def generate(out: Path) -> None:
    """Generate modules from every .proto file into the folder ``actcd/proto/`` below *out*."""
    for source in sorted((ROOT / "proto").glob("*.proto")):
        outputs = [f"--python_out={out}", f"--pyi_out={out}"]
        if source.name in SERVICES:
            outputs += [f"--grpc_python_out={out}", f"--mypy_grpc_out=quiet:{out}", f"--plugin={STUBS}"]
        code = protoc.main(["protoc", f"-I{ROOT}", f"-I{WELL_KNOWN}", *outputs, f"actcd/proto/{source.name}"])
        if code != 0:
            sys.exit(f"protoc failed on {source.name}")
    for made in (out / "actcd" / "proto").glob("*_pb2*"):
        text = made.read_text()
        if made.name.endswith("_pb2.py"):
            text = _with_own_pool(VERSION_CHECK.sub("", text))
        source_name = made.name.partition("_pb2")[0]
        first_line = notice(f"proto/{source_name}.proto", "make proto")
        made.write_text(f"# {first_line}\n{text}")


def _with_own_pool(module: str) -> str:
    for shared, own in OWN_POOL.items():
        module = module.replace(shared, own)
    return module


def drifted(fresh: Path) -> list[str]:
    """Return the names of generated files in the tree that differ from those in *fresh*."""
    made = {path.name: path.read_bytes() for path in (fresh / "actcd" / "proto").iterdir()}
    kept = {path.name: path.read_bytes() for path in (ROOT / "proto").glob("*_pb2*")}
    return sorted(name for name in made.keys() | kept.keys() if made.get(name) != kept.get(name))


def main() -> None:
    if "--check" not in sys.argv[1:]:
        generate(ROOT)
        return
    with tempfile.TemporaryDirectory() as folder:
        generate(Path(folder))
        stale = drifted(Path(folder))
    if stale:
        sys.exit("generated code is stale, run 'make proto': " + ", ".join(stale))


if __name__ == "__main__":
    main()

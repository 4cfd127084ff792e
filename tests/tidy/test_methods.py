"""The paths of the API's methods come from one table."""

from __future__ import annotations

import ast
import re

from actcd.client.methods import methods_in
from actcd.proto import election_pb2, health_pb2, lock_pb2, rpc_pb2
from actcd.proto.paths import PATHS
from tests.tidy.sources import MAY_IMPORT, modules, nodes_of

PATH = re.compile(r"/(etcdserverpb|v3lockpb|v3electionpb|actcdpb|grpc\.health\.v1)\.\w+/\w*")


def test_the_table_has_the_paths_of_the_descriptors():
    files = (rpc_pb2, lock_pb2, election_pb2)
    described = {name: method.path for module in files for name, method in methods_in(module).items()}
    health = methods_in(health_pb2)
    assert described | {"HealthCheck": health["Check"].path, "HealthWatch": health["Watch"].path} == PATHS


def test_only_paths_that_the_table_lacks_are_written_and_each_once():
    found = [
        node.value
        for layer in MAY_IMPORT.keys() - {"proto"}
        for path in modules(layer)
        for node in nodes_of(path)
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and PATH.fullmatch(node.value)
    ]
    assert sorted(found) == ["/actcdpb.Usage/DiskUsage", "/actcdpb.Usage/Top", "/grpc.health.v1.Health/List"]

"""The paths of etcd's methods, for the server, the proxy and the client."""

from __future__ import annotations

from typing import Final

from actcd.proto import rpc_pb2

PATHS: Final[dict[str, str]] = {
    **{
        method.name: f"/{service.full_name}/{method.name}"
        for service in rpc_pb2.DESCRIPTOR.services_by_name.values()
        for method in service.methods
    },
    **{name: f"/v3lockpb.Lock/{name}" for name in ("Lock", "Unlock")},
    **{name: f"/v3electionpb.Election/{name}" for name in ("Campaign", "Proclaim", "Leader", "Observe", "Resign")},
    **{f"Health{name}": f"/grpc.health.v1.Health/{name}" for name in ("Check", "Watch")},
}
"""By name.  Those of other files than rpc.proto are listed, so that a start need not load these files."""

"""The methods, pages and headers of a member. They follow from its descriptors and sources, so new ones are covered."""

import re
from importlib import import_module

from actcd.services.gateway.handler import PATHS, PREFIX
from tests.tidy.sources import ROOT, modules


def in_sources(pattern, *folders):
    texts = [path.read_text() for folder in folders for path in modules(folder)]
    return {found for text in texts for found in re.findall(pattern, text)}


METHODS = {
    f"/{service.full_name}/{method.name}": method
    for path in sorted((ROOT / "proto").glob("*_pb2.py"))
    for service in import_module(f"actcd.proto.{path.stem}").DESCRIPTOR.services_by_name.values()
    for method in service.methods
}
JSON_PATHS = {f"/{service}/{name}": PREFIX + path for service, paths in PATHS.items() for path, name in paths.items()}
PAGES = sorted(
    in_sources(r'"(/[a-z][a-z0-9/]*)"', "services/http", "net/rafthttp", "proxy", "core/seats", "extensions/console")
    | {"/", "/livez", "/readyz", "/readyz/", "/v3", "/v3beta/", "//console/../", "/debug/pprof/cmdline"}
    | {"/raft/stream/message/", "/raft/stream/msgapp/1", "/debug/events?fam=rafthttp/transport.py"}
)
CONSOLE_CALLS = sorted(
    in_sources(r'"([a-z]+)": (?:self\._|pages\.)', "extensions/console") | {"login", "logout", "session"}
)
HEADERS = sorted(
    in_sources(r'(?:headers|metadata)\.get\("([a-z-]+)"', "services", "net", "proxy", "extensions", "actors")
    - {"x-peerurls"}  # a member would dial them
    | {"grpc-encoding", "client-api-version", "traceparent", "tracestate", "x-bin", "actcd-led-term", "actcd-extension"}
    | {"grpc-metadata-token", "grpc-metadata-hasleader", "grpc-metadata-client-api-version", "user-agent"}
)

"""The pages below /debug/: process variables, and profiles and traces if the configuration enables them.

The functions that record profiles are passed in, and run on a thread of their own.
"""

from __future__ import annotations

import gc
import json
import resource
import sys
from functools import partial
from typing import TYPE_CHECKING, Final
from urllib.parse import parse_qs

from actcd.core.secret import shown_arguments
from actcd.services.gateway.calls import HttpReply
from actcd.services.http.health import TEXT
from actcd.services.http.requests import TraceHandler

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from actcd.net.rpc import HttpRequest, HttpResponder
    from actcd.services.http.access_control import Profile
    from actcd.services.http.requests import LogLines
    from actcd.services.server import EtcdServer

PREFIX: Final = "/debug/pprof/"
PROFILE_DEFAULT_S: Final = 30.0
PROFILE_MAX_S: Final = 300.0

INDEX: Final = b"""/debug/pprof/

cmdline: the command line
goroutine: the stacks of all threads
heap: allocated memory by source line; needs PYTHONTRACEMALLOC=1 in the environment
profile: sampled stacks in folded format; ?seconds= sets the duration (30)
"""


class DebugHandler:
    """Serves the pages below /debug/ on one listener."""

    def __init__(self, node: EtcdServer, profiles: Mapping[str, Profile], lines: LogLines | None = None) -> None:
        """Serve *profiles* by name, and traces from the log's *lines*; pages without their source do not exist."""
        self._node = node
        self._profiles = profiles
        self._traces = None if lines is None else TraceHandler(node, lines)

    def find(self, path: str) -> Callable[[HttpRequest, HttpResponder], None] | None:
        """Return the handler of *path*, or None."""
        if path == "/debug/vars":
            return self._variables
        traced = None if self._traces is None else self._traces.find(path)
        if traced is not None:
            return traced
        if not self._profiles or not path.startswith(PREFIX):
            return None
        name = path.removeprefix(PREFIX)
        if not name:
            return lambda _request, responder: responder.reply(200, TEXT, INDEX)
        if name == "cmdline":
            return lambda _request, responder: responder.reply(200, TEXT, "\0".join(shown_arguments(sys.argv)).encode())
        job = self._profiles.get(name)
        if job is None:
            return None
        return lambda request, responder: self._node.queries.profile(
            HttpReply(responder, TEXT), partial(job, seconds_in(request.query))
        )

    def _variables(self, _request: HttpRequest, responder: HttpResponder) -> None:
        def with_raft(status: Mapping[str, object]) -> None:
            self._node.queries.describe_extensions(lambda extensions: answer(status, extensions))

        def answer(status: Mapping[str, object], extensions: Sequence[Mapping[str, object]]) -> None:
            variables = {
                "cmdline": shown_arguments(sys.argv),
                **({"extensions": list(extensions)} if extensions else {}),
                "file_descriptor_limit": resource.getrlimit(resource.RLIMIT_NOFILE)[0],
                "memstats": memory(),
                "raft.status": status,
            }
            lines = ",\n".join(f'"{name}": {json.dumps(value)}' for name, value in variables.items())
            body = f"{{\n{lines}\n}}\n".encode()
            responder.reply(200, (("content-type", "application/json; charset=utf-8"),), body)

        self._node.queries.raft_status(with_raft)


def memory() -> dict[str, object]:
    """Return the interpreter's memory statistics."""
    usage = resource.getrusage(resource.RUSAGE_SELF)
    counts = gc.get_stats()
    return {
        "MaxResidentBytes": usage.ru_maxrss * {"darwin": 1}.get(sys.platform, 1024),  # other systems count in KiB
        "AllocatedBlocks": sys.getallocatedblocks(),
        "NumGC": sum(generation["collections"] for generation in counts),
        "Collected": sum(generation["collected"] for generation in counts),
    }


def seconds_in(query: str) -> float:
    """Return the duration of a profile from the query."""
    text = parse_qs(query).get("seconds", [""])[0]
    wanted_s = float(text) if text.isascii() and text.isdigit() and len(text) < 6 else PROFILE_DEFAULT_S
    return min(wanted_s, PROFILE_MAX_S)

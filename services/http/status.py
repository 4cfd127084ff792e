"""The HTTP pages of a member: /health, /livez, /readyz, /version, /metrics and those below /debug/.

Texts and checks are etcd's; see "HTTP endpoints" of its operations guide.
"""

from __future__ import annotations

import json
from types import MappingProxyType
from typing import TYPE_CHECKING
from urllib.parse import parse_qs

from actcd.core.alarms.alarm_store import ALARM_NAMES
from actcd.core.metrics import Sample
from actcd.services.http.debug import DebugHandler
from actcd.services.http.health import CheckRead, HealthCheckHandler
from actcd.services.http.metrics import MetricsHandler

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from actcd.core.membership.member_status import MemberStatus
    from actcd.core.types import MemberId
    from actcd.net.rpc import HttpRequest, HttpResponder
    from actcd.services.http.access_control import Profile
    from actcd.services.http.peer import PeerNode
    from actcd.services.http.requests import LogLines
    from actcd.services.server import EtcdServer

    Page = Callable[[HttpRequest, HttpResponder], None]

PLAIN = ("content-type", "text/plain; charset=utf-8")
JSON = ("content-type", "application/json")
NO_SNIFF = ("x-content-type-options", "nosniff")
NO_PROFILES: Mapping[str, Profile] = MappingProxyType({})


class StatusHandler:
    """Serves the pages on one listener."""

    def __init__(
        self,
        node: EtcdServer,
        profiles: Mapping[str, Profile] = NO_PROFILES,
        lines: LogLines | None = None,
        *,
        for_metrics: bool = False,
    ) -> None:
        """Serve all pages, or only health and metrics if the listener is *for_metrics*."""
        self._node = node
        self._successes = 0
        self._failures = 0
        self._metrics = MetricsHandler(node)
        self._checks = (HealthCheckHandler(node, "livez"), HealthCheckHandler(node, "readyz"))
        self._pages: dict[str, Page] = {"/health": self._health}
        for checks in self._checks:
            self._pages.update(dict.fromkeys(checks.paths, checks.handle))
        self._debug: DebugHandler | None = None
        if not for_metrics:
            self._pages["/version"] = self._version
            self._debug = DebugHandler(node, profiles, lines)

    def handle(self, request: HttpRequest, responder: HttpResponder) -> None:
        """Handle one request (an HttpHandler)."""
        if request.path == "/metrics":
            self._metrics.handle(request, responder)
            return
        page = self._pages.get(request.path)
        if page is None and self._debug is not None:
            page = self._debug.find(request.path)
        if page is None:
            responder.reply(404, [PLAIN, NO_SNIFF], b"404 page not found\n")
        elif request.method != "GET":
            responder.reply(405, [("allow", "GET"), PLAIN, NO_SNIFF], b"Method Not Allowed\n")
        else:
            page(request, responder)

    def samples(self) -> list[Sample]:
        """Return the metrics of the pages themselves."""
        return [
            *self._metrics.samples(),
            Sample("etcd_server_health_success", self._successes),
            Sample("etcd_server_health_failures", self._failures),
            *(sample for checks in self._checks for sample in checks.samples()),
        ]

    def _version(self, _request: HttpRequest, responder: HttpResponder) -> None:
        responder.reply(200, [JSON], version_body(self._node.status))

    def _health(self, request: HttpRequest, responder: HttpResponder) -> None:
        query = parse_qs(request.query)
        excluded = set(query.get("exclude", ()))
        serializable = query.get("serializable", [""])[0] == "true"

        def answer(reason: str) -> None:
            if reason:
                self._failures += 1
            else:
                self._successes += 1
            reply_health(responder, reason)

        def with_alarms(alarms: Sequence[tuple[MemberId, int]]) -> None:
            for _, alarm in alarms:
                name = ALARM_NAMES.get(alarm, "UNKNOWN")
                if name not in excluded:
                    answer(f"ALARM {name}")
                    return
            if serializable:
                answer("")
            elif not self._node.leader:
                answer("RAFT NO LEADER")
            else:
                read = CheckRead(responder, lambda status: answer(f"RANGE ERROR:{status.message}"))
                self._node.reads.read(read, lambda _view: answer(""))

        self._node.queries.alarms(with_alarms)


def version_body(node: MemberStatus | PeerNode) -> bytes:
    """Return the content of /version."""
    versions = {
        "etcdserver": node.server_version,
        "etcdcluster": node.cluster_version or "not_decided",
        "storage": node.storage_version or "unknown",
    }
    return json.dumps(versions, separators=(",", ":")).encode()


def reply_health(responder: HttpResponder, reason: str) -> None:
    """Respond to /health: healthy if *reason* is empty."""
    health = {"health": "false" if reason else "true", "reason": reason}
    body = json.dumps(health, separators=(",", ":")).encode()
    if reason:
        responder.reply(503, [PLAIN, NO_SNIFF], body + b"\n")
    else:
        responder.reply(200, [PLAIN], body)

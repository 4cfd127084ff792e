"""/livez and /readyz: whether this member is alive, and whether it is ready for clients.

Each page runs a list of checks, which can be requested one by one or excluded.  Spec: "HTTP endpoints" of etcd's
operations guide; the format of the responses is that of Kubernetes' health endpoints.
"""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Final, NamedTuple, override
from urllib.parse import parse_qs

from actcd.core.metrics import Sample
from actcd.services.server import ReadWaiter

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from actcd.core.types import MemberId
    from actcd.net.rpc import HttpRequest, HttpResponder, Status
    from actcd.services.server import EtcdServer

    Report = Callable[[str], None]
    """Receives the reason why a check failed; empty if it succeeded."""

CORRUPT: Final = 2
"""Number of the CORRUPT alarm."""

AUDIT_LOG: Final = "audit_log"
"""A check that etcd lacks. Only a member with such a log lists it."""

TEXT: Final = (("content-type", "text/plain; charset=utf-8"), ("x-content-type-options", "nosniff"))


class CheckRead(ReadWaiter):
    """A linearizable read for a health check; only its success matters. It fails while the member is behind."""

    def __init__(
        self, responder: HttpResponder, failed: Callable[[Status], None], *, accepts_shared_delay: bool = False
    ) -> None:
        """With *accepts_shared_delay*, the read does not wait for entries that no member has applied yet."""
        self.accepts_shared_delay = accepts_shared_delay
        self._responder = responder
        self._failed = failed

    @property
    @override
    def peer(self) -> str:
        return "pages"  # they count as one client

    @property
    @override
    def done(self) -> bool:
        return self._responder.done

    @override
    def fail(self, status: Status) -> None:
        self._failed(status)


class _CheckRequest(NamedTuple):
    """The checks and options of one request."""

    checks: Sequence[str]
    verbose: bool


class HealthCheckHandler:
    """One of the two pages, and the pages of its single checks."""

    def __init__(self, node: EtcdServer, kind: str) -> None:
        """Serve the page *kind*, livez or readyz."""
        self._node = node
        self._kind = kind
        every: dict[str, Callable[[HttpResponder, Report], None]] = {
            "data_corruption": self._check_corruption,
            "serializable_read": self._check_serializable_read,
            "linearizable_read": self._check_linearizable_read,
            "non_learner": self._check_non_learner,
            AUDIT_LOG: self._check_audit_log,
        }
        self._checks = every if kind == "readyz" else {"serializable_read": self._check_serializable_read}
        self._last: dict[str, int] = {}
        etcds = [name for name in self._checks if name != AUDIT_LOG]
        self._counts = Counter({(name, status): 0 for name in etcds for status in ("success", "error")})

    @property
    def paths(self) -> Sequence[str]:
        """The paths of the page and of its single checks."""
        return (f"/{self._kind}", *(f"/{self._kind}/{name}" for name in self._checks))

    def handle(self, request: HttpRequest, responder: HttpResponder) -> None:
        """Run the requested checks in order, and respond."""
        query = parse_qs(request.query, keep_blank_values=True)
        _, _, single = request.path.removeprefix("/").partition("/")
        excluded = query.get("exclude", [])
        if not self._node.queries.required_extensions:
            excluded.append(AUDIT_LOG)
        checks = [single] if single else [name for name in self._checks if name not in excluded]
        self._run_checks(_CheckRequest(checks, "verbose" in query), 0, [], responder)

    def samples(self) -> list[Sample]:
        """Return the results of the checks so far."""
        last = [Sample("etcd_server_healthcheck", value, (self._kind, name)) for name, value in self._last.items()]
        return last + [
            Sample("etcd_server_healthchecks_total", count, (self._kind, name, status))
            for (name, status), count in self._counts.items()
        ]

    def _run_checks(self, wanted: _CheckRequest, position: int, reasons: list[str], responder: HttpResponder) -> None:
        """Run the check at *position* and those after it; *reasons* has the results of those before."""
        if position == len(wanted.checks):
            self._answer(wanted, reasons, responder)
            return
        name = wanted.checks[position]

        def record(reason: str) -> None:
            self._last[name] = 0 if reason else 1
            self._counts[name, "error" if reason else "success"] += 1
            self._run_checks(wanted, position + 1, [*reasons, reason], responder)

        self._checks[name](responder, record)

    def _answer(self, wanted: _CheckRequest, reasons: Sequence[str], responder: HttpResponder) -> None:
        lines = [
            f"[-]{name} failed: {reason}\n" if reason else f"[+]{name} ok\n"
            for name, reason in zip(wanted.checks, reasons, strict=True)
        ]
        if any(reasons):
            responder.reply(503, TEXT, ("".join(lines) + "\n").encode())
        else:
            responder.reply(200, TEXT, ("".join(lines if wanted.verbose else ()) + "ok\n").encode())

    def _check_corruption(self, _responder: HttpResponder, report: Report) -> None:
        def judge(alarms: Sequence[tuple[MemberId, int]]) -> None:
            report("alarm activated: CORRUPT" if any(alarm == CORRUPT for _, alarm in alarms) else "")

        self._node.queries.alarms(judge)

    def _check_serializable_read(self, _responder: HttpResponder, report: Report) -> None:
        # The view is readable even while a snapshot replaces the store, which a liveness probe must not interrupt.
        self._node.reads.view.get(b"\x00")
        report("")

    def _check_linearizable_read(self, responder: HttpResponder, report: Report) -> None:
        if self._node.status.is_starting:
            report("this member does not serve clients yet")
            return
        # If a long entry made all members unready, a load balancer would pass no renewals on.
        read = CheckRead(responder, lambda status: report(status.message), accepts_shared_delay=True)
        self._node.reads.read(read, lambda _view: report(""))

    def _check_non_learner(self, _responder: HttpResponder, report: Report) -> None:
        report("not supported for learner" if self._node.status.is_learner else "")

    def _check_audit_log(self, _responder: HttpResponder, report: Report) -> None:
        required = self._node.queries.required_extensions

        def judge(states: Sequence[Mapping[str, object]]) -> None:
            failing = [str(each["name"]) for each in states if each["failing"] and each["name"] in required]
            report(f"{', '.join(failing)} is failing" if failing else "")

        self._node.queries.describe_extensions(judge)

"""The console's decisions: access, permitted calls, diagrams and advice."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

import pytest
import structlog

from actcd.actors.messages.extension import FailedWork
from actcd.config.schema import Config
from actcd.config.urls import parse_urls
from actcd.core.auth.permissions import READ, READWRITE, WRITE, Permission
from actcd.core.auth.rules import ANONYMOUS, NO_RULES, AuthInfo, AuthRules, Role, User
from actcd.core.errors import LeaderChanged, NoSpace, NotSupportedForLearner, RequestTooLarge
from actcd.core.metrics import Distribution, Sample
from actcd.core.seats.failing_extensions import FailingExtension
from actcd.daemon.listeners.engines import http_options
from actcd.extension import PageRequest
from actcd.extensions.console.access import IDLE_S, Denied, Sessions, check_reach
from actcd.extensions.console.actor import ASSETS
from actcd.extensions.console.advice import notices
from actcd.extensions.console.calls import CHANGES, READS, find_call
from actcd.extensions.console.history import KEPT_S, ArchiveState, MetricsHistory, Snapshot, archives_in, quantile
from actcd.extensions.console.members import read_syncs
from actcd.extensions.console.pages import described
from actcd.extensions.console.refusals import refusal
from actcd.net.rpc import Code, HttpRequest, Status
from actcd.services.errors import status_of
from actcd.services.http.access_control import ListenerRole
from actcd.services.routes import client_routes
from tests.support.fake_node import FakeNode

if TYPE_CHECKING:
    from collections.abc import Mapping

ANN = AuthRules(enabled=True, revision=3, users={"ann": User("ann", b"hash")}, roles={})


def visit(
    headers: Mapping[str, str], *, rules: AuthRules = NO_RULES, is_local: bool = True, **changed: Any
) -> PageRequest:
    request = HttpRequest("POST", "/console/", "", headers, b"", "192.0.2.1:1", secure=False, common_name=None)
    return PageRequest(1, request._replace(**changed), ANONYMOUS, rules, is_local)


def test_remote_access_needs_authentication() -> None:
    """The error says how to enable it there."""
    host = {"host": "192.0.2.7:2379"}
    with pytest.raises(Denied, match=r"(?s)off at this address.*authentication.*certificates") as denied:
        check_reach(visit(host, is_local=False))
    assert denied.value.status == 403
    check_reach(visit(host, is_local=False, rules=ANN))
    check_reach(visit(host, is_local=False, common_name="ann", secure=True))


@pytest.mark.parametrize(
    ("urls", "is_local"),
    [
        ("http://127.0.0.1:2379", True),
        ("http://localhost:2379,https://[::1]:2379", True),
        ("http://0.0.0.0:2379", False),
        ("http://127.0.0.1:2379,https://192.0.2.7:2379", False),
    ],
)
def test_a_listener_knows_whether_it_is_local(urls: str, is_local: bool) -> None:
    """Without authentication, only this check protects an open console from the network."""
    options = http_options(Config(), ListenerRole.ALL, structlog.stdlib.get_logger(), parse_urls(urls))
    assert options.is_local == is_local
    assert not http_options(Config(), ListenerRole.ALL, structlog.stdlib.get_logger()).is_local


def cookie_of(header: str) -> dict[str, str]:
    assert "; Path=/console; HttpOnly; SameSite=Strict" in header
    return {"cookie": f"other=1; {header.partition(';')[0]}"}


def test_a_session_ends_with_its_password_its_user_or_a_timeout() -> None:
    """A stolen or forgotten session must not stay valid forever."""
    for rules, now_s, known in (
        (ANN, IDLE_S - 1, True),
        (ANN, IDLE_S + 1, False),
        (AuthRules(enabled=True, revision=4, users={"ann": User("ann", b"new")}, roles={}), 1.0, False),
        (AuthRules(enabled=True, revision=4, users={}, roles={}), 1.0, False),
    ):
        sessions = Sessions("c")
        cookie = cookie_of(sessions.open("ann", ANN, 0.0, secure=False))
        asked = visit(cookie, rules=rules)
        assert sessions.identify(asked, now_s) == (AuthInfo("ann", rules.revision) if known else ANONYMOUS)
        assert sessions.identify(visit({"cookie": "c=guess"}, rules=rules), now_s) == ANONYMOUS
        sessions.close(asked)
        assert sessions.identify(asked, now_s) == ANONYMOUS
    assert "; Secure" in Sessions("c").open("ann", ANN, 0.0, secure=True)


@pytest.mark.parametrize("prolongs", [False, True])
def test_the_checks_of_an_idle_tab_do_not_prolong_its_session(prolongs):
    sessions = Sessions("c")
    asked = visit(cookie_of(sessions.open("ann", ANN, 0.0, secure=False)), rules=ANN)
    assert sessions.identify(asked, IDLE_S, prolongs=prolongs).user == "ann"
    assert sessions.identify(asked, IDLE_S + 1).user == ("ann" if prolongs else "")


def test_the_page_makes_only_permitted_calls() -> None:
    """Changes must be enabled in the configuration, even inside of a transaction."""
    served = client_routes(FakeNode()).unary
    assert all(method.path in served for method in (*READS.values(), *CHANGES.values()))
    method, request = find_call("KV/Range", {"key": "YQ==", "limit": "5"}, changes=False)
    assert (method.path, request) == ("/etcdserverpb.KV/Range", method.request(key=b"a", limit=5))
    find_call("KV/Txn", {"success": [{"request_range": {"key": "YQ=="}}]}, changes=False)
    for name, fields, status in (
        ("KV/Compact", {"revision": "5"}, 403),
        ("KV/Txn", {"failure": [{"request_put": {"key": "YQ=="}}]}, 403),
        ("Auth/UserDelete", {}, 404),
        ("KV/Range", {"kye": "YQ=="}, 400),
        ("KV/Range", {"limit": 1e400}, 400),
        ("KV/Range", {"sort_order": "\ud800"}, 400),
    ):
        with pytest.raises(Denied) as denied:
            find_call(name, fields, changes=False)
        assert denied.value.status == status
    find_call("KV/Txn", {"failure": [{"request_put": {"key": "YQ=="}}]}, changes=True)


def test_bytes_from_the_page_may_have_any_character_of_base64() -> None:
    put = {"request_put": {"key": "+/+/"}}
    _, request = find_call("KV/Txn", {"compare": [{"rangeEnd": "+/8="}], "success": [put]}, changes=True)
    assert (request.compare[0].range_end, request.success[0].request_put.key) == (b"\xfb\xff", b"\xfb\xff\xbf")
    assert find_call("Auth/UserGet", {"name": "a+b/c"}, changes=False)[1].name == "a+b/c"


def times(*counts: int) -> Distribution:
    return Distribution((0.001, 0.002, 0.004), counts, 0.0)


def test_quantiles_are_those_of_prometheus() -> None:
    """The console and a dashboard must show the same values."""
    assert quantile(times(2, 2, 0, 0), 0.5) == 0.001
    assert quantile(times(0, 4, 0, 0), 0.5) == 0.0015
    assert quantile(times(0, 0, 0, 9), 0.99) == 0.004
    assert quantile(times(0, 0, 0, 0), 0.5) is None


def test_history_has_rates_and_is_bounded() -> None:
    """Counters only grow, but readers want to know the current rates."""
    history = MetricsHistory()
    family = "actcd_request_duration_seconds"
    for now_s, reads, writes in ((0.0, 5, 0), (2.0, 9, 4), (4.0, 9, 4)):
        samples = [
            Sample(family, times(reads, 0, 0, 0), ("Range", "true")),  # one listener, and another
            Sample(family, times(7, 0, 0, 0), ("Range", "true")),
            Sample(family, times(0, writes, 0, 0), ("Put", "true")),
            Sample("etcd_debugging_mvcc_watcher_total", 3),
        ]
        history.add(now_s, 1000.0 + now_s, Snapshot(samples))
    busy, idle = history.since(0.0)
    assert (busy.reads, busy.writes, busy.median_s, busy.watchers) == (2.0, 2.0, 0.001, 3)
    assert (idle.at_s, idle.reads, idle.median_s) == (1004.0, 0.0, None)
    assert history.since(1002.0) == [idle]
    history.add(KEPT_S + 4.0, KEPT_S + 1004.0, Snapshot(()))
    assert [each.at_s for each in history.since(0.0)] == [1004.0, KEPT_S + 1004.0]


def test_history_follows_a_date_that_steps() -> None:
    """Points of a date that was wrong must not stay for years, nor hide the new ones."""
    history = MetricsHistory()
    for now_s, wall_s in ((0.0, 1000.0), (1.0, 1001.0), (2.0, 9e8), (3.0, 9e8 + 1), (4.0, 1004.0), (5.0, 1005.0)):
        history.add(now_s, wall_s, Snapshot(()))
    assert [each.at_s for each in history.since(0.0)] == [1004.0, 1005.0]
    assert [each.at_s for each in history.since(9e8 + 1)] == [1004.0, 1005.0]
    assert history.since(1005.0) == []


def test_a_listener_without_samples_causes_no_peak() -> None:
    """Otherwise its whole history would appear as a single moment when it reports again."""
    history = MetricsHistory()
    listeners = [Sample("actcd_request_duration_seconds", times(n, 0, 0, 0), ("Range", "true")) for n in (900, 100)]
    for now_s, received in ((0.0, listeners), (1.0, listeners[1:]), (2.0, listeners)):
        history.add(now_s, now_s, Snapshot(received))
    assert [each.reads for each in history.since(0.0)] == [0.0, 0.0]


def test_causes_of_slow_requests() -> None:
    """The disk is the most common reason."""
    history = MetricsHistory()
    for now_s, long_syncs, leader in ((0.0, 0, 1), (2.0, 0, 1), (4.0, 3, 1), (6.0, 3, 1), (8.0, 3, 0)):
        syncs = Sample("etcd_disk_wal_fsync_duration_seconds", Distribution((0.1, 0.5), (9, long_syncs, 0), 0.0))
        history.add(now_s, now_s, Snapshot([syncs, Sample("etcd_server_has_leader", leader)]))
    assert history.cause(3.5, 0.6) == "a disk sync, up to 0.5 s"
    assert [history.cause(1.5, 0.6), history.cause(5.5, 0.6), history.cause(99.0, 0.6)] == [""] * 3
    assert history.cause(7.5, 3.0) == "a leader"


def test_syncs_of_other_members_come_from_their_metrics() -> None:
    """A real etcd writes numbers in Go's format."""
    name = "etcd_disk_wal_fsync_duration_seconds"
    page = f'{name}_bucket{{le="0.001"}} 3\n{name}_bucket{{le="0.002"}} 5\n{name}_bucket{{le="+Inf"}} 1.2e+01\n'
    assert read_syncs(f"# TYPE {name} histogram\n{page}{name}_sum 1.5\n") == Distribution(
        (0.001, 0.002), (3, 2, 7), 0.0
    )
    assert read_syncs("") is None


def test_advice_names_the_member_and_the_alarm_to_disarm() -> None:
    """In an emergency, an operator needs no other page."""
    well = {"id": "17", "name": "m1", "role": "leader", "error": "", "sync_s": 0.004}
    assert list(notices([], [well], disk_full=False)) == []
    found = list(notices([("11", "NOSPACE")], [{**well, "role": "follower", "sync_s": 0.25}], disk_full=True))
    assert [each.title for each in found] == [
        "There is no leader",
        "m1 has no space left",
        "This member's disk is full",
        "m1 has a slow disk",
    ]
    assert [each.is_severe for each in found] == [True, True, True, False]
    assert found[1].alarm == {"memberID": "17", "alarm": "NOSPACE"}


@pytest.mark.parametrize(
    ("roles", "title"),
    [
        ("follower unknown unknown", "There is no quorum: m1, m2 do not respond"),
        ("follower learner unknown", "There is no quorum: m2 does not respond"),
        ("follower follower unknown", "There is no leader: m2 does not respond"),
        ("leader follower unknown", "m2 does not respond"),
    ],
)
def test_one_notice_names_the_cause_and_the_missing_members(roles, title):
    members = [
        {"id": str(at), "name": f"m{at}", "role": role, "error": "Silent." if role == "unknown" else "", "sync_s": None}
        for at, role in enumerate(roles.split())
    ]
    assert [each.title for each in notices([], members, disk_full=False)] == [title]


def test_an_archive_that_is_far_behind_is_a_problem() -> None:
    """Its state comes from the metrics that the extension publishes."""
    well = {"id": "17", "name": "m1", "role": "leader", "error": "", "sync_s": 0.004}
    samples = [
        Sample(f"actcd_archive_{name}", value, (url,))
        for url, values in {"/backup": (61.0, 9, True), "s3://b": (0.5, 1, True), "s3://c": (0.0, 0, False)}.items()
        for name, value in zip(("lag_seconds", "lag_revisions", "writer"), values, strict=True)
    ]
    archives = archives_in(Snapshot(samples))
    assert [each[:4] for each in archives] == [
        ("/backup", 61.0, 9, True),
        ("s3://b", 0.5, 1, True),
        ("s3://c", 0.0, 0, False),
    ]
    assert [each.title for each in notices([], [well], disk_full=False, archives=archives)] == [
        "The archive is 61 s behind"
    ]
    failing = [archives[1]._replace(failing_count=1)]
    assert [each.title for each in notices([], [well], disk_full=False, archives=failing)] == [
        "A job of the archive fails"
    ]


def test_an_infinite_lag_is_shown_as_unknown():
    values = {"lag_seconds": float("inf"), "failing_jobs": 1}
    [archive] = archives_in(Snapshot([Sample(f"actcd_archive_{name}", values[name], ("/a",)) for name in values]))
    assert (archive.lag_s, archive.is_lag_known) == (0, False)


@pytest.mark.parametrize(
    ("state", "titles"),
    [
        (ArchiveState("/a", None, 0, is_writer=False, failing_count=1), ["The archive cannot be written"]),
        (ArchiveState("/a", 0.0, 0, is_writer=False, failing_count=1), ["The archive cannot be written"]),
        (ArchiveState("/a", 61.0, 0, is_writer=False), ["The archive cannot be written"]),
        (ArchiveState("/a", 60.0, 0, is_writer=False), []),
        (ArchiveState("/a", 61.0, 0, is_writer=False, timeline=1), ["The archive is 61 s behind"]),
    ],
)
def test_the_lag_of_an_archive_counts_only_once_it_was_reached(state, titles):
    well = {"id": "17", "name": "m1", "role": "leader", "error": "", "sync_s": None}
    assert [each.title for each in notices([], [well], disk_full=False, archives=[state])] == titles


def test_each_failing_extension_has_one_notice_with_its_own_error():
    well = {"id": "17", "name": "m1", "role": "leader", "error": "", "sync_s": None}
    samples = {name: [Sample("actcd_archive_failing_jobs", 1, (f"/{name}",))] for name in "ab"}
    found = notices(
        [],
        [well],
        disk_full=False,
        archives=archives_in(Snapshot([*samples["a"], *samples["b"]])),
        failing=[FailingExtension(name, "erroring", 0) for name in "abc"],
        failed=[FailedWork(name, f"of {name}", samples.get(name, ())) for name in "cba"],
    )
    assert [each.text.partition("\n")[2] for each in found] == [f"The error: of {name}" for name in "abc"]


@pytest.mark.parametrize(
    ("error", "status", "text"),
    [
        (status_of(NoSpace()), 507, "The store has no space left. The overview has the remedy."),
        (status_of(RequestTooLarge()), 400, "The member reports an error: request is too large."),
        (status_of(LeaderChanged()), 503, "The member reports an error: leader changed."),
        (status_of(NotSupportedForLearner()), 503, "This member is still catching up with its cluster."),
        (Status(Code.INVALID_ARGUMENT, "a guard's desc = text"), 400, "a guard's desc = text"),
    ],
)
def test_only_errors_of_requests_without_an_effect_are_below_500(error, status, text):
    """For these, the page says that nothing was changed."""
    assert (refusal(error).status, str(refusal(error))) == (status, text)


def test_the_ranges_of_a_user_are_merged_and_need_a_current_token():
    granted = (Permission(READ, b"a", b"c"), Permission(READWRITE, b"c"), Permission(READ, b"x", b"\0"))
    rules = AuthRules(True, 3, {"ann": User("ann", b"", ("r",))}, {"r": Role("r", granted)})
    assert rules.permitted(AuthInfo("ann", 3), READ).ranges() == [(b"a", b"c\0"), (b"x", b"\0")]
    assert rules.permitted(AuthInfo("ann", 3), WRITE).ranges() == [(b"c", b"c\0")]
    for identity in (AuthInfo("ann", 2), AuthInfo("bob", 3), ANONYMOUS):
        assert rules.permitted(identity, READ).ranges() == []
    assert NO_RULES.permitted(ANONYMOUS, WRITE).ranges() == [(b"", b"\0")]


def test_the_page_is_small_and_complete() -> None:
    """It opens quickly on a phone, even if only the member is reachable."""
    files = {path.name: path.read_text() for path in ASSETS.iterdir()}
    assert sum(map(len, files.values())) < 150_000
    code = "".join(files.values()).replace("http://www.w3.org/2000/svg", "")
    assert "http://" not in code
    assert "https://" not in code
    wanted = set(re.findall(r'(?:from|src=|href=) ?"(?:\./)?([\w.]+\.\w+)"', "".join(files.values())))
    assert wanted <= files.keys()


def test_descriptions_of_actors_come_from_their_sources() -> None:
    """Compiled classes have no docstring."""
    assert described("actcd.actors.wal.actor", "WalActor").startswith("Makes the log durable.")
    assert "Owns:" in described("actcd.actors.runtime.worker", "WorkerActor 2")

"""A real Prometheus scrapes three members, and runs the queries of the dashboard and the unchanged alert rules."""

import json
import math
import re
import subprocess
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from urllib.parse import urlencode

import pytest

from actcd.proto import rpc_pb2 as rpc
from tests.deploy.machines import PATIENCE_S
from tests.e2e.client import connect
from tests.e2e.harness import ROOT, wait_for
from tests.e2e.seats import Seats
from tests.support.pki import Authority

pytestmark = [pytest.mark.deploy, pytest.mark.timeout(900)]

CHART = ROOT / "deploy/chart"
DASHBOARD = json.loads((CHART / "dashboards/actcd.json").read_text())
VARIABLES = {"$namespace": ".*", "$job": "actcd", "$__rate_interval": "1m"}
ADDRESS = "127.0.0.1:9090"
"""In the tests' own network."""


def ask(path, **parameters):
    with closing(HTTPConnection(ADDRESS, timeout=PATIENCE_S)) as http:
        http.request("GET", f"/api/v1/{path}?{urlencode(parameters)}")
        answer = json.load(http.getresponse())
    assert answer["status"] == "success", answer
    return answer["data"]


def values(query):
    series = ask("query", query=re.sub(r"\$\w+", lambda found: VARIABLES[found[0]], query))["result"]
    return [value for each in series if math.isfinite(value := float(each["value"][1]))]


def shown(title):
    return next(values(panel["targets"][0]["expr"]) for panel in DASHBOARD["panels"] if panel["title"] == title)


def alerts(*states):
    return {each["labels"]["alertname"] for each in ask("alerts")["alerts"] if each["state"] in states}


@contextmanager
def prometheus(folder, targets):
    def scrapes():
        with suppress(OSError, ValueError):
            return values("sum(up)") == [len(targets)]

    settings = {
        "global": {"scrape_interval": "3s", "evaluation_interval": "3s"},
        "rule_files": [f"{CHART}/alerts/*.yaml"],
        "scrape_configs": [{"job_name": "actcd", "static_configs": [{"targets": targets}]}],
    }
    (folder / "prometheus.yaml").write_text(json.dumps(settings))
    flags = ["--config.file=prometheus.yaml", "--storage.tsdb.path=series", f"--web.listen-address={ADDRESS}"]
    with subprocess.Popen(["prometheus", *flags], cwd=folder) as process:
        try:
            wait_for(scrapes, PATIENCE_S, "Prometheus scrapes all members")
            yield
        finally:
            process.kill()


@pytest.fixture
def seats(network, tmp_path):
    authority = Authority(tmp_path / "pki")
    peer = authority.issue("peer")
    tls = {"cert-file": str(peer.pem), "key-file": str(peer.key), "trusted-ca-file": str(authority.pem)}
    archive = {"actor": "actcd.extensions.archive:ArchiveActor", "options": {"to": str(tmp_path / "archive")}}
    (tmp_path / "archive").mkdir()
    with closing(Seats(tmp_path, {"peer-transport-security": tls, "extensions": [archive]}, "https")) as made:
        made.found()
        with prometheus(tmp_path, [made[name].endpoint for name in "abc"]):
            yield made


def test_no_panel_is_empty_and_a_lost_quorum_fires_its_alert(seats):
    with seats.writing("abc"):
        for panel in DASHBOARD["panels"]:
            for query in (target["expr"] for target in panel.get("targets", ())):
                wait_for(lambda query=query: values(query), 90, f"{panel['title']} has data: {query}")
    for variable in DASHBOARD["templating"]["list"][1:]:
        assert values(re.fullmatch(r"label_values\((.*), \w+\)", variable["query"])[1]) == [1, 1, 1]
    wait_for(lambda: not alerts("pending", "firing"), PATIENCE_S, "a healthy cluster has no alert")
    assert {rule["health"] for group in ask("rules")["groups"] for rule in group["rules"]} == {"ok"}
    assert [shown(title) for title in ("Members with a leader", "Alarms")] == [[3], [0]]

    with connect(seats["a"].endpoint) as client:
        client.maintenance.Alarm(rpc.AlarmRequest(action="ACTIVATE", memberID=1, alarm="NOSPACE"), timeout=PATIENCE_S)
    seats["b"].kill()
    seats["c"].kill()
    wait_for(lambda: {"ActcdNoMajority", "ActcdAlarm"} <= alerts("firing"), PATIENCE_S, "the alerts fire")
    assert [shown(title) for title in ("Members with a leader", "Failure tolerance", "Alarms")] == [[0], [-1], [1]]
    seats.launch("bc")
    wait_for(lambda: "ActcdNoMajority" not in alerts("firing"), PATIENCE_S, "the alert ends")

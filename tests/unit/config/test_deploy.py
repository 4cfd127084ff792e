"""The files in deploy/ agree with the settings and metrics. `make test-deploy` runs them."""

import inspect
import json
import re
from pathlib import Path

import pytest
import yaml

from actcd.config.load import SystemInfo, load_file
from actcd.config.schema import BY_NAME, DECLARED
from actcd.config.seats import SEATS_MAX
from actcd.extensions.webhook import WebhookActor
from actcd.services.http.metric_families import FAMILIES

ROOT = Path(__file__).resolve().parents[3]
CHART = ROOT / "deploy" / "chart"
SCHEMA = json.loads((CHART / "values.schema.json").read_text())


def loaded(path, host_name):
    return load_file(
        str(ROOT / path), SystemInfo(lambda file: Path(file).read_bytes(), lambda: None, lambda: host_name)
    )


@pytest.mark.parametrize(
    ("path", "host_name", "client_url"),
    [
        ("config/cluster.yaml", "node2", "http://127.0.0.1:22379"),
        ("deploy/compose/config/actcd.yaml", "b", "http://b:2379"),
        ("deploy/systemd/actcd.yaml", "b.example.org", "https://b.example.org:2379"),
    ],
)
def test_a_member_finds_its_seat_in_a_shipped_file(path, host_name, client_url):
    config, notes, _ = loaded(path, host_name)
    assert [str(url) for url in config.clustering.advertise_client_urls] == [client_url]
    assert [note for note in notes if "key" in note.fields] == []


def test_each_compose_service_has_a_seat():
    services = yaml.safe_load((ROOT / "deploy/compose/compose.yaml").read_text())["services"]
    seats = loaded("deploy/compose/config/actcd.yaml", "a").config.seats.members
    assert [(seat.name, seat.url) for seat in seats] == [
        (service["hostname"], f"http://{name}:2380") for name, service in services.items()
    ]


def test_the_schema_has_exactly_the_charts_values():
    def compare(values, schema):
        if values and schema.get("additionalProperties") is False:
            assert values.keys() == schema["properties"].keys()
            for key, value in values.items():
                compare(value, schema["properties"][key])

    from_a_parent_chart = {"global": None, "enabled": None}
    compare(yaml.safe_load((CHART / "values.yaml").read_text()) | from_a_parent_chart, SCHEMA)
    assert SCHEMA["properties"]["replicas"]["enum"] == list(range(1, SEATS_MAX + 1, 2))
    assert SCHEMA["properties"]["config"]["properties"].keys() <= BY_NAME.keys()


def test_the_chart_restarts_pods_for_all_settings_that_members_do_not_follow():
    (line,) = re.findall(r"omit \(.*?\)(.*)", (CHART / "templates/_config.tpl").read_text())
    assert set(re.findall(r'"(.*?)"', line)) == {each.setting.name for each in DECLARED if each.setting.reloads}


@pytest.mark.parametrize("file", sorted((CHART / "alerts").iterdir()), ids=lambda file: file.name)
def test_alerts_name_existing_metrics_of_their_own_job(file):
    for rule in yaml.safe_load(file.read_text())["groups"][0]["rules"]:
        named = re.findall(r"((?:act|et)cd_\w+)(\{.*?\})?", rule["expr"])
        assert named, rule
        for metric, selector in named:
            assert metric.removesuffix("_bucket") in FAMILIES or f'Gauge("{metric}"' in inspect.getsource(WebhookActor)
            assert selector == '{job="actcd"}'


def test_the_unit_lets_a_member_write_to_the_paths_of_the_manual():
    unit = dict(re.findall(r"^(\w+)=-?(.*)", (ROOT / "config/systemd/actcd.service").read_text(), re.MULTILINE))
    roots = {
        "StateDirectory": "/var/lib",
        "LogsDirectory": "/var/log",
        "RuntimeDirectory": "/run",
        "CacheDirectory": "/var/cache",
    }
    writable = [unit["ReadWritePaths"], *(f"{root}/{unit[key]}" for key, root in roots.items())]
    manual = "".join(page.read_text() for page in (ROOT / "docs").rglob("*.md"))
    paths = set(
        re.findall(r"(?:(?:path|folder|data-dir|\bto): \"?|--to |unix://)(/(?:var|run|backup|mnt|srv)[\w/.-]*)", manual)
    )
    assert {"/var/log/actcd/audit.jsonl", "/run/actcd/client", "/backup/etcd", "/backup/actcd"} <= paths
    assert [path for path in paths if not any(map(Path(path).is_relative_to, writable))] == []
    assert f"`{unit['EnvironmentFile']}`" in manual


def test_temporary_files_are_on_a_disk():
    """Those of an archive's writer are as large as the store."""
    unit = (ROOT / "config/systemd/actcd.service").read_text().splitlines()
    assert {"CacheDirectory=actcd", "Environment=TMPDIR=/var/cache/actcd"} <= set(unit)
    compose = yaml.safe_load((ROOT / "deploy/compose/compose.yaml").read_text())
    for name, service in compose["services"].items():
        assert f"tmp-{name}:/tmp" in service["volumes"]
    assert "- name: tmp\n    emptyDir: {}\n" in (CHART / "templates/_pod.tpl").read_text()

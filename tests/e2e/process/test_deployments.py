"""What the shipped deployments rely on, without their tools. tests/deploy runs the deployments themselves."""

import json
import re
from contextlib import closing
from random import Random

import pytest

from actcd.cli.image.health import CHECK
from actcd.client.errors import EtcdError
from actcd.config.durations import parse_duration_s
from actcd.release import VERSION
from tests.e2e.forked import run_command
from tests.e2e.harness import ROOT, Server, actcd, running, wait_for
from tests.e2e.seats import PATIENCE_S, Seats
from tests.support.pki import Authority

pytestmark = pytest.mark.e2e

QUOTA_BYTES = 128 << 20
"""Four files of records, because space is freed by the file."""
VALUE_BYTES = 1 << 20


def test_a_member_names_its_release(tmp_path):
    with closing(Seats(tmp_path)) as seats:
        seats.found("a")
        first = json.loads(seats["a"].log_path.read_text().splitlines()[0])
        (status,) = seats.status()["seats"]
        assert (first["version"], status["version"], status["commit"]) == (VERSION, VERSION, first["commit"])
        assert f'actcd_build_info{{commit="{first["commit"]}",version="{VERSION}"}} 1' in str(
            seats["a"].page("/metrics")
        )


def test_a_member_that_starts_with_an_expired_certificate_names_its_setting(tmp_path):
    issued = Authority(tmp_path).issue("peer", valid=False)
    settings = {
        "listen-peer-urls": "https://127.0.0.1:0",
        "peer-transport-security": {"cert-file": str(issued.pem), "key-file": str(issued.key)},
    }
    with running(Server(actcd(), tmp_path / "member", settings)) as server:
        lines = map(json.loads, server.log_path.read_text().split("\n")[:-1])
        assert [it["setting"] for it in lines if it.get("event") == "tls-certificate-invalid"] == ["peer-cert-file"]


def test_the_health_check_of_the_image_needs_a_quorum_but_no_login(tmp_path):
    def passes():
        return run_command([*CHECK, "--command-timeout=2s"], {"ETCDCTL_ENDPOINTS": seats["a"].endpoint}).returncode == 0

    (tmp_path / "password").write_text("sesame")
    with closing(
        Seats(tmp_path, {"initial-root-password-file": str(tmp_path / "password"), "bcrypt-cost": 4})
    ) as seats:
        seats.found()
        wait_for(passes, PATIENCE_S, "the check passes")
        seats["b"].kill()
        seats["c"].kill()
        assert not passes()


def shipped_retention_s():
    files = ("compose/config/actcd.yaml", "systemd/actcd.yaml", "chart/templates/_config.tpl")
    texts = [(ROOT / "deploy" / file).read_text() for file in files]
    (retention,) = {re.search(r"^auto-compaction-retention: (.*)", text, re.MULTILINE)[1] for text in texts}
    return parse_duration_s(retention)


def write(client, size_bytes, random):
    """Overwrite some keys with values that cannot be compressed. Return one of the last revisions."""
    for number in range(size_bytes // VALUE_BYTES):
        client.put(f"key{number % 10}", random.randbytes(VALUE_BYTES))
    return client.get("key0").mod_revision


@pytest.mark.extended
@pytest.mark.timeout(600)
def test_with_the_shipped_compaction_a_cluster_takes_ten_times_its_quota(tmp_path):
    """An hour is a second here. Each round adds an eighth of the quota. No client compacts or defragments."""
    settings = {"quota-backend-bytes": QUOTA_BYTES, "auto-compaction-retention": f"{shipped_retention_s() / 3600}s"}
    random, earlier = Random(1), 0

    def compacted():
        return float(re.search(r"compact_revision ([\d.]+)", str(seats["a"].page("/metrics")))[1])

    with closing(Seats(tmp_path, settings)) as seats:
        seats.found()
        with seats.client() as client:
            for _ in range(80):
                revision = write(client, QUOTA_BYTES // 8, random)
                wait_for(lambda earlier=earlier: compacted() >= earlier, PATIENCE_S, "the round before is compacted")
                earlier = revision
        assert not seats.status()["noSpace"]
        assert seats.values("a") == seats.values("b") == seats.values("c")


@pytest.mark.extended
def test_without_compaction_a_member_names_the_setting_before_writes_stop(tmp_path):
    with closing(Seats(tmp_path, {"quota-backend-bytes": QUOTA_BYTES})) as seats:
        seats.found("a")
        with seats.client() as client:
            write(client, QUOTA_BYTES * 6 // 10, Random(1))
            seats["a"].wait_for_log("set auto-compaction-retention")
            with pytest.raises(EtcdError, match="space exceeded"):
                write(client, 10 * QUOTA_BYTES, Random(2))

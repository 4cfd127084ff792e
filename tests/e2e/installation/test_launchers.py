"""The settings that well-known launchers give to etcd pass `check-config --strict`, and start a member."""

from contextlib import closing

import pytest

from actcd import Client
from actcd.net.ports import reserve_port
from tests.e2e.harness import START_TIMEOUT_S, actcd, wait_for
from tests.e2e.process.starts import Typed
from tests.support.pki import Authority
from tests.support.samples import sampled

pytestmark = pytest.mark.e2e

TLS_KEYS = ("cert-file", "key-file", "client-cert-auth", "trusted-ca-file")


def as_flags(settings):
    return [f"--{key}={value}" for key, value in settings.items()]


def as_variables(settings):
    return {f"ETCD_{key.upper().replace('-', '_')}": str(value) for key, value in settings.items()}


def secured(member):
    return {key: url.replace("http:", "https:") for key, url in member.addresses().items()}


def both_sides(tls):
    return {start + key: value for start in ("", "peer-") for key, value in tls.items()}


def kubeadm(member, tls, metrics_url):
    urls = secured(member)
    own = {"name": "node", "data-dir": "etcd", "initial-cluster": f"node={urls['listen-peer-urls']}"}
    tuning = {"snapshot-count": 10000, "experimental-watch-progress-notify-interval": "5s"}
    more = {"listen-metrics-urls": metrics_url, "experimental-initial-corrupt-check": "true"}
    member.words = as_flags(urls | own | tuning | more | both_sides(tls))


def k3s(member, tls, metrics_url):
    """Its file is inside the data directory."""
    settings = {
        **secured(member),
        **{f"{side}-transport-security": tls for side in ("client", "peer")},
        "name": "node-1a2b",
        "data-dir": str(member.directory),
        "listen-metrics-urls": metrics_url,
        "heartbeat-interval": 500,
        "election-timeout": 5000,
        "logger": "zap",
        "log-outputs": ["stderr"],
        "experimental-initial-corrupt-check": True,
        "experimental-watch-progress-notify-interval": 5_000_000_000,
        "socket-options": {"reuse-address": True, "reuse-port": True},
    }
    member.use(settings)


def bitnami(member, tls, _metrics_url):
    member.environment = as_variables(secured(member) | both_sides(tls) | {"name": "etcd-0", "data-dir": "data"})
    member.environment["ALLOW_NONE_AUTHENTICATION"] = "yes"


def bitnami_with_a_file(member, tls, metrics_url):
    """The chart's variables stay beside the user's file, which repeats them."""
    bitnami(member, tls, metrics_url)
    sections = {f"{side}-transport-security": tls for side in ("client", "peer")}
    member.use({**secured(member), **sections, "data-dir": "data"}, **member.environment)


def debian(member, _tls, _metrics_url):
    """The unit sets the name and the data directory."""
    member.environment = as_variables(member.addresses() | {"name": "host", "data-dir": member.directory / "default"})


def debian_with_a_file(member, _tls, _metrics_url):
    member.use({"data-dir": "own"}, ETCD_NAME="host", ETCD_DATA_DIR=f"{member.directory}/default")


def patroni(member, _tls, _metrics_url):
    """Its demonstration has flags with one dash, and default data directories."""
    member.words = [word for key, url in member.addresses().items() for word in (f"-{key}", url)] + ["--name", "etcd1"]
    cluster = {"initial-cluster": f"etcd1={member.peer_url}", "initial-cluster-token": "tutorial"}
    member.environment = as_variables({**cluster, "initial-cluster-state": "new", "unsupported-arch": "arm64"})


def etcds_sample(member, _tls, _metrics_url):
    """It leaves many keys without a value, and has those of the v2 proxy."""
    unset = dict.fromkeys(("data-dir", "wal-dir", "cors", "discovery", "discovery-proxy", "initial-cluster"))
    section = {**dict.fromkeys(TLS_KEYS), "client-cert-auth": False, "auto-tls": False}
    old = {"discovery-fallback": "proxy", "proxy": "off", "proxy-failure-wait": 5000, "max-snapshots": 5}
    suites = {"cipher-suites": ["TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"], "tls-min-version": "TLS1.2"}
    sections = {f"{side}-transport-security": section for side in ("client", "peer")}
    member.use({"name": "default", **unset, **sections, **old, **suites, "auto-compaction-retention": "1"})


LAUNCHERS = [kubeadm, k3s, bitnami, bitnami_with_a_file, debian, debian_with_a_file, patroni, etcds_sample]


@pytest.mark.parametrize("launcher", sampled(LAUNCHERS, kubeadm))
def test_it_starts_unchanged(tmp_path, launcher):
    authority = Authority(tmp_path / "pki")
    own = authority.issue("member")
    tls = dict(zip(TLS_KEYS, (str(own.pem), str(own.key), True, str(authority.pem)), strict=True))
    with closing(Typed(actcd(), tmp_path)) as member, reserve_port() as metrics:
        launcher(member, tls, f"http://127.0.0.1:{metrics.getsockname()[1]}")
        code, output = member.check("--strict")
        assert code == 0, output
        member.launch()
        wait_for(lambda: "ready to serve" in member.log_tail(100_000), START_TIMEOUT_S, "it serves")
        files = {"ca": authority.pem, "cert": own.pem, "key": own.key} if launcher in LAUNCHERS[:4] else {}
        with Client(member.endpoint, timeout=START_TIMEOUT_S, **files) as client:
            assert client.put("key", "value") == 2

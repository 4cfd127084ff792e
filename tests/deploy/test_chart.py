"""helm installs the chart into a real API server, whose controllers create the pods. kubelet.py runs them."""

import base64
import json
import re
import shlex
import shutil
import ssl
import sys
import time
from contextlib import closing
from datetime import UTC, datetime
from functools import partial
from http.client import HTTPSConnection
from itertools import pairwise

import pytest
import yaml

from actcd import Client
from actcd.client.errors import EtcdError
from actcd.config.load import load_file
from actcd.daemon.process.system import THIS_MACHINE
from tests.deploy.control_plane import PORT, control_plane
from tests.deploy.kubelet import Kubelet
from tests.deploy.machines import PATIENCE_S, run
from tests.e2e.client_writer import ClientWriter
from tests.e2e.extensions.helpers import receiving
from tests.e2e.harness import ROOT, wait_for
from tests.support.pki import Authority

pytestmark = [pytest.mark.deploy, pytest.mark.timeout(1200)]

CHART = ROOT / "deploy" / "chart"
DNS_CACHE_S = 30
"""The usual time for which a cluster's DNS keeps a pod's old address."""
REQUIRED = "image=actcd:1,auth.existingSecret=root,tls.enabled=false"
PLAIN = {"image": "actcd:1", "tls": {"enabled": False}}
EVERYTHING = "tls.enabled=true,tls.certManager.enabled=true,monitoring.alerts=true,monitoring.serviceMonitor=true"
ARCHIVE = {
    "archive": {"to": "/archive", "options": {"restore-on-start": True}},
    "extraVolumes": [{"name": "archive", "persistentVolumeClaim": {"claimName": "archive"}}],
    "extraVolumeMounts": [{"name": "archive", "mountPath": "/archive"}],
}


def rendered(values, namespace="default"):
    text = run("helm", "template", "actcd", CHART, "-n", namespace, "--set", f"{REQUIRED},{values}").stdout
    return [each for each in yaml.safe_load_all(text) if each]


def of_kind(kind, objects):
    return [each for each in objects if each["kind"] == kind]


def alert_rules(namespace):
    return of_kind("PrometheusRule", rendered(f"{EVERYTHING},archive.to=/archive", namespace))[0]["spec"]


class Release:
    """The release actcd in a namespace that enforces the strictest standard for pods."""

    def __init__(self, plane, network, folder, namespace):
        self.folder, self.namespace = folder, namespace
        self.api = partial(plane.request, namespace)
        self.kubectl, self.helm = partial(plane.kubectl, "-n", namespace), partial(plane.helm, "-n", namespace)
        self.kubectl("create", "namespace", namespace)
        self.kubectl("label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted")
        self.authority = Authority(folder / "pki")
        self.has_tls = False
        self.kubelet = Kubelet(self.api, namespace, network, folder)
        self.kubelet.start()

    def issue_certificates(self):
        """Do cert-manager's work: write the Secrets for the chart's Certificates."""
        for spec in [each["spec"] for each in of_kind("Certificate", rendered(EVERYTHING, self.namespace))]:
            if not spec.get("isCA"):
                name, names = spec["secretName"], {"dns": spec["dnsNames"], "addresses": spec.get("ipAddresses", ())}
                issued = self.authority.issue(name, common_name=spec["commonName"], **names)
                files = {"tls.crt": issued.pem, "tls.key": issued.key, "ca.crt": self.authority.pem}
                secret = {"metadata": {"name": name}, "stringData": {key: it.read_text() for key, it in files.items()}}
                assert self.api("POST", "secrets", secret) or self.api("PUT", f"secrets/{name}", secret)

    def claim_archive(self):
        claim = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
        self.api("POST", "persistentvolumeclaims", {"metadata": {"name": "archive"}, "spec": claim})

    def upgrade(self, values, *flags, check=True):
        (self.folder / "values.json").write_text(json.dumps(values))
        file = f"--values={self.folder}/values.json"
        return self.helm("upgrade", "--install", "--reuse-values", "actcd", CHART, file, *flags, check=check)

    def execute(self, *command, check=True):
        return self.kubelet.pods["actcd-0"].machine.execute(*command, check=check)

    def complete(self, count, without=()):
        """Wait for *count* ready pods of the last revision, and then for the members. Return their ids."""
        seen = [None]

        def is_complete():
            assert self.kubelet.faults == []
            if self.kubectl("rollout", "status", "statefulset/actcd", "--timeout=5s", check=False).returncode:
                return False
            if not len(self.endpoints()) == len(self.kubelet.pods) == count:
                return False
            seen[0] = status = json.loads(self.execute("actcd", "cluster", "status", "-w", "json", check=False).stdout)
            ids = {seat.get("id") for seat in status["seats"]}
            return not status["waitingFor"] and len(ids) == count and not ids & set(without)

        try:
            wait_for(is_complete, PATIENCE_S, f"the cluster is complete; see {self.folder}")
        except AssertionError as error:
            raise AssertionError(f"{error}: {seen[0]}") from None
        return {seat["name"]: seat["id"] for seat in seen[0]["seats"]}

    def pod_ids(self):
        return {pod.uid for pod in self.kubelet.pods.values()}

    def creation_times_s(self):
        stamps = [each["metadata"]["creationTimestamp"] for each in self.api("GET", "pods")["items"]]
        return sorted(datetime.fromisoformat(each).timestamp() for each in stamps)

    def endpoints(self):
        return sorted(f"{pod.machine.address}:2379" for pod in self.kubelet.pods.values() if pod.is_ready)

    @property
    def password(self):
        return base64.b64decode(self.api("GET", "secrets/actcd-root")["data"]["root-password"]).decode()

    def connect(self, endpoints, *, logs_in=True, **options):
        login = {"user": "root", "password": self.password} if logs_in else {}
        tls = {"ca": self.authority.pem, "server_name": f"actcd.{self.namespace}.svc"} if self.has_tls else {}
        return Client(endpoints, timeout=30.0, **login, **tls, **options)

    def follow_notes(self, notes):
        """Run the commands that helm has printed."""
        commands = re.findall(r"exec actcd-0 -- (.*)", notes)
        for command in commands:
            output = self.execute(*shlex.split(command.replace("$password", self.password))).stdout
        assert (len(commands), output) == (3, "OK\n")

    def delete_volumes(self, *pods):
        self.kubectl("delete", "pvc", *(f"data-{pod}" for pod in pods), "--wait=false")
        self.delete_pods(*pods)

    def delete_pods(self, *pods):
        """Kubectl's own wait can mistake a new pod of the same name for the deleted one, and then never ends."""
        deleted = {self.api("GET", f"pods/{pod}")["metadata"]["uid"] for pod in pods}
        self.kubectl("delete", "pod", *pods, "--wait=false")

        def are_gone():
            return deleted.isdisjoint(each["metadata"]["uid"] for each in self.api("GET", "pods")["items"])

        wait_for(are_gone, PATIENCE_S, "the pods are deleted")


@pytest.fixture(scope="module")
def plane(network, tmp_path_factory):
    with control_plane(tmp_path_factory.mktemp("plane")) as running:
        yield running


@pytest.fixture
def release(plane, network, tmp_path):
    made = Release(plane, network, tmp_path, f"space-{next(network.numbers)}")
    yield made
    made.helm("uninstall", "actcd", check=False)
    made.kubelet.close()
    assert made.kubelet.faults == []


def assert_peer_certificate_works_only_in_pods(release):
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.load_cert_chain(*(release.folder / f"pki/actcd-peer-tls.{kind}" for kind in ("pem", "key")))
    address = release.kubelet.pods["actcd-1"].machine.address
    http = HTTPSConnection(address, 2380, context=context, timeout=PATIENCE_S)
    with closing(http), pytest.raises((ssl.SSLError, ConnectionError)):  # noqa: PT012 - either call can fail
        http.request("GET", "/version")
        http.getresponse()
    log = release.folder / "actcd-1.log"
    wait_for(lambda: "10.9.0.1" in log.read_text(), PATIENCE_S, "the member logs the address that it has rejected")


def test_the_manual_deploys_a_module_a_schema_and_a_secret(release, tmp_path):
    def refusal(key, value):
        return release.execute("actcd", f"--user=root:{release.password}", "put", key, value, check=False).stderr

    manual = (ROOT / "docs/extensions.md").read_text().partition("### With Helm\n")[2]
    with receiving(tmp_path, "/orders/", "10.9.0.1") as receiver:
        text = manual.split("```yaml")[1].split("```")[0]
        values = yaml.safe_load(text.replace("https://shop.example.org/hook", receiver.entry["options"]["url"]))
        release.kubectl("create", "secret", "generic", "webhook", f"--from-file=webhook-secret={tmp_path}/secret")
        module = rf"--set-file=files.counter\.py={ROOT}/examples/extensions/counter.py"
        release.upgrade({**PLAIN, "replicas": 1, "files": {"service.json": "{}"}, **values}, module)
        release.complete(1)
        pods = release.pod_ids()
        assert "a counter is a whole number" in refusal("/counters/a", "many")
        assert not refusal("/services/a", "{}")
        wait_for(lambda: receiver.accepted, PATIENCE_S, "a signed request arrives")
        metrics = partial(release.kubelet.pods["actcd-0"].machine.page, 2381, "/metrics")
        assert 'actcd_extension_failing{extension="WebhookActor"} 0' in metrics()[1]
        release.upgrade({"files": {"service.json": '{"required": ["port"]}'}})
        wait_for(lambda: "required" in refusal("/services/a", "{}"), PATIENCE_S, "the new schema applies")
        assert release.pod_ids() == pods


def test_install_lose_a_volume_resize_and_upgrade_under_writes(release):
    release.issue_certificates()
    release.has_tls = True
    release.claim_archive()
    with ClientWriter(release.endpoints, release.connect) as writer:
        notes = release.upgrade({"image": "actcd:1", "tls": {"enabled": True}, **ARCHIVE}).stdout
        founders = release.complete(3)
        release.follow_notes(notes)
        with release.connect(release.endpoints(), logs_in=False) as client, pytest.raises(EtcdError, match="user name"):
            client.get("greeting")
        assert release.execute("touch", "/file", check=False).returncode
        assert_peer_certificate_works_only_in_pods(release)
        writer.assert_nothing_is_lost()

        release.delete_volumes("actcd-0")
        members = release.complete(3, without=[founders["actcd-0"]])
        assert len(members.items() & founders.items()) == 2
        writer.assert_nothing_is_lost()

        pods = release.pod_ids()
        release.upgrade({"replicas": 5, "config": {"found-cluster": "when-all-empty"}})
        assert members.items() < release.complete(5).items()
        writer.assert_nothing_is_lost()
        assert "an upgrade of its own" in release.upgrade({"replicas": 3, "image": "actcd:2"}, check=False).stderr
        release.upgrade({"replicas": 3})
        assert release.complete(3) == members
        assert release.pod_ids() == pods, "resizing restarts no member"
        assert release.api("GET", "persistentvolumeclaims/data-actcd-4")
        assert "no majority" in release.upgrade({"replicas": 1}, check=False).stderr
        writer.assert_nothing_is_lost()

        release.issue_certificates()
        renewed = (release.folder / "pki/actcd-server-tls.pem").read_text()
        for pod in release.kubelet.pods.values():
            served = partial(ssl.get_server_certificate, (pod.machine.address, 2379))
            wait_for(lambda served=served: served() == renewed, PATIENCE_S, "the renewed certificate is served")
        hurried = {"config": {"auto-compaction-retention": "2h"}, "minReadySeconds": 3}
        for change, pause_s in (({"image": "actcd:2"}, DNS_CACHE_S), (hurried, 3)):
            pods = release.pod_ids()
            release.upgrade(change)
            assert release.complete(3) == members
            assert not release.pod_ids() & pods
            assert all(later - earlier >= pause_s for earlier, later in pairwise(release.creation_times_s()))
            writer.assert_nothing_is_lost()

    exposed = "".join(pod.machine.page(2381, "/metrics")[1] for pod in release.kubelet.pods.values())
    named = set(re.findall(r"(\w+)\{namespace=", yaml.safe_dump(alert_rules(release.namespace))))
    assert len(named) > 10
    absent = named - set(re.findall(r"^\w+", exposed, re.MULTILINE))
    assert absent == {"etcd_debugging_server_alarms"}, "there is no alarm"

    last = writer.acknowledged[-1]
    wait_for(lambda: release.execute("actcd", "archive", "get", "/archive", last).stdout, PATIENCE_S, "it is archived")
    release.delete_volumes(*members)
    release.complete(3, without=members.values())
    with release.connect(release.endpoints()) as client:
        assert set(writer.acknowledged) <= {each.key for each in client.range(prefix="written/")}


def test_an_earlier_moment_is_restored_in_running_pods(release):
    def put(value):
        with release.connect(release.endpoints()) as client:
            client.put("color", value)
        archived = partial(release.execute, "actcd", "archive", "get", "/archive", "color", check=False)
        wait_for(lambda: value in archived().stdout, PATIENCE_S, f"{value} is archived")

    def assert_is_served(value):
        for endpoint in release.endpoints():
            with release.connect([endpoint]) as client:
                assert client.get("color").text == value

    release.issue_certificates()
    release.has_tls = True
    release.claim_archive()
    release.upgrade({"image": "actcd:1", "tls": {"enabled": True}, **ARCHIVE})
    members, pods = release.complete(3), release.pod_ids()
    release.upgrade({"config": {"found-cluster": "never"}})
    put("blue")
    moment = datetime.now(UTC).isoformat()
    put("wrong")
    release.execute("actcd", "cluster", "restore", "/archive", "--at", moment, "--yes")
    members = release.complete(3, without=members.values())
    assert release.pod_ids() == pods
    assert_is_served("blue")
    put("green")
    release.delete_volumes(*members)
    release.complete(3, without=members.values())
    assert_is_served("green")


def test_only_the_installation_starts_without_an_archive(release):
    def installed_at():
        return release.api("GET", "configmaps/actcd")["data"]["installed-at"]

    def status():
        pod = release.kubelet.pods.get("actcd-0")
        return pod.machine.execute("actcd", "cluster", "status", check=False).stdout if pod else ""

    values = {**PLAIN, **ARCHIVE, "replicas": 1}
    release.claim_archive()
    release.upgrade(values)
    members, first = release.complete(1), installed_at()
    assert abs(int(first) - time.time()) < PATIENCE_S
    release.upgrade({"config": {"log-level": "info"}})
    assert installed_at() == first, "an upgrade does not renew it"
    release.execute("actcd", f"--user=root:{release.password}", "put", "a", "precious")
    archived = partial(release.execute, "actcd", "archive", "get", "/archive", "a", check=False)
    wait_for(lambda: "precious" in archived().stdout, PATIENCE_S, "the key is archived")

    release.helm("uninstall", "actcd")
    wait_for(lambda: not release.kubelet.pods, PATIENCE_S, "the pods are deleted")
    archive, data = (release.api("GET", f"persistentvolumeclaims/{it}") for it in ("archive", "data-actcd-0"))
    mounted = release.folder / archive["metadata"]["uid"]
    unmounted = mounted.rename(release.folder / "unmounted")
    shutil.rmtree(release.folder / data["metadata"]["uid"])
    release.upgrade(values)
    assert installed_at() == "", "the volumes show an earlier installation"
    wait_for(lambda: "finds no archive" in status(), PATIENCE_S, "the member waits")

    shutil.copytree(unmounted, mounted, dirs_exist_ok=True)
    release.complete(1, without=members.values())
    with release.connect(release.endpoints()) as client:
        assert client.get("a").text == "precious"


def test_a_rendered_chart_declares_no_installation():
    (config,) = of_kind("ConfigMap", rendered("archive.to=/archive,archive.options.restore-on-start=true"))
    assert config["data"]["installed-at"] == ""


def test_one_member_grows_gets_tls_and_outlasts_its_release(release):
    with ClientWriter(release.endpoints, release.connect) as writer:
        notes = release.upgrade({**PLAIN, "replicas": 1, "minReadySeconds": 5}).stdout
        release.complete(1)
        release.follow_notes(notes)
        release.upgrade({"replicas": 3})
        members = release.complete(3)
        writer.assert_nothing_is_lost()

        def evict(pod, *flags):
            eviction = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}})
            path = f"/api/v1/namespaces/{release.namespace}/pods/{pod}/eviction"
            return release.kubectl("create", "--raw", path, "-f", "-", *flags, input=eviction, check=False)

        wait_for(lambda: evict("actcd-2").returncode == 0, PATIENCE_S, "one pod can be evicted")
        assert "disruption budget" in evict("actcd-1").stderr
        assert release.complete(3) == members

        release.issue_certificates()
        release.upgrade({"tls": {"enabled": True}})
        selected = release.kubectl("get", "pod", "--selector=app.kubernetes.io/instance=actcd", "-o", "name").stdout
        release.delete_pods(*selected.replace("pod/", "").split())
        release.has_tls = True
        assert release.complete(3) == members
        writer.assert_nothing_is_lost()

        release.helm("uninstall", "actcd")
        wait_for(lambda: not release.kubelet.pods, PATIENCE_S, "the pods are deleted")
        release.upgrade({"image": "actcd:1", "tls": {"enabled": True}})
        assert release.complete(3) == members
        writer.assert_nothing_is_lost()

    release.upgrade({"tls": {"requireClientCertificates": True}})
    release.complete(3)
    root = release.authority.issue("root")
    with release.connect(release.endpoints(), logs_in=False, cert=root.pem, key=root.key) as client:
        assert client.get("greeting").text == "hello"
    with release.connect(release.endpoints()) as client, pytest.raises(EtcdError):
        client.get("greeting", timeout=5.0)


def test_the_api_server_accepts_the_objects_for_all_values(release):
    values = {
        "image": "actcd:1",
        "imagePullSecrets": [{"name": "registry"}],
        "auth": {"existingSecret": "mine"},
        "tls": {"enabled": True, "serverSecret": "one", "peerSecret": "two", "requireClientCertificates": True},
        "archive": {"to": "s3://backups/etcd", "options": {"prune": False}, "credentialsSecret": "bucket"},
        "config": {"rebuild-damaged": False, "extensions": [{"actor": "actcd.extensions.console.actor:ConsoleActor"}]},
        "storage": {"size": "20Gi", "className": "fast"},
        "service": {"type": "LoadBalancer", "annotations": {"a": "b"}},
        "fullnameOverride": "n" * 50,
        "serviceAccountName": "mine",
        "priorityClassName": "high",
        **{key: {"a": "b"} for key in ("podAnnotations", "podLabels", "nodeSelector")},
        "tolerations": [{"operator": "Exists"}],
        "affinity": {"nodeAffinity": {}},
        "topologySpreadConstraints": [
            {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "ScheduleAnyway", "labelSelector": {}}
        ],
        "extraEnv": [{"name": "A", "value": "b"}],
    }
    (release.folder / "values.json").write_text(json.dumps(values))
    text = release.helm("template", "actcd", CHART, f"--values={release.folder}/values.json").stdout
    assert release.kubectl("create", "--dry-run=server", "--validate=strict", "-f", "-", input=text).stderr == ""
    (config,) = of_kind("ConfigMap", yaml.safe_load_all(text))
    settings = yaml.safe_load(config["data"]["actcd.yaml"])
    assert settings["rebuild-damaged"] is False
    assert [each.get("options") for each in settings["extensions"]] == [
        None,
        {"to": "s3://backups/etcd", "prune": False},
    ]
    (release.folder / "actcd.yaml").write_text(config["data"]["actcd.yaml"])
    loaded = load_file(str(release.folder / "actcd.yaml"), THIS_MACHINE._replace(host_name=lambda: "n" * 50 + "-1"))
    assert loaded.config.security.client_cert_auth
    assert loaded.notes == ()


@pytest.mark.parametrize(
    ("values", "cause"),
    [
        ("replicas=4", "1, 3, 5, 7, 9"),
        ("image=", "Containerfile"),
        ("replica=3", "replica"),
        ("config.initial-cluster=a", "initial-cluster"),
        ("tls.certManager.enabled=true", "tls.enabled=true"),
        ("tls.enabled=null", "tls.enabled is not set"),
        ("archive.to=backups", "archive"),
    ],
)
def test_wrong_values_are_refused(values, cause):
    assert cause in run("helm", "template", CHART, f"--set={REQUIRED}", f"--set={values}", check=False).stderr


def test_only_a_release_that_runs_without_tls_may_leave_it_undecided(release):
    def is_refused(*flags):
        values = "--set=image=actcd:1,auth.existingSecret=missing"  # no member starts
        done = release.helm("upgrade", "--install", "--reset-values", "actcd", CHART, values, *flags, check=False)
        assert bool(done.returncode) == ("tls.enabled is not set" in done.stderr), done.stderr
        return bool(done.returncode)

    assert is_refused()
    assert not is_refused("--set=tls.enabled=false")
    before = release.api("GET", "configmaps/actcd")["data"]  # with the checksum of the pods
    assert not is_refused("--dry-run=client")
    assert not is_refused()
    assert release.api("GET", "configmaps/actcd")["data"] == before
    assert not is_refused("--set=tls.enabled=true")
    assert is_refused(), "forgotten values must not turn TLS off"


def test_an_upgrade_keeps_the_size_of_the_volumes(release):
    def size_after(*flags):
        release.helm("upgrade", "--install", "--reset-values", "actcd", CHART, f"--set={REQUIRED}", *flags)
        [claim] = json.loads(release.kubectl("get", "statefulset/actcd", "-o=json").stdout)["spec"][
            "volumeClaimTemplates"
        ]
        return claim["spec"]["resources"]["requests"]["storage"]

    assert [size_after("--set=storage.size=8Gi"), size_after()] == ["8Gi", "8Gi"]
    [rendered_set] = of_kind("StatefulSet", rendered("replicas=3"))
    assert rendered_set["spec"]["volumeClaimTemplates"][0]["spec"]["resources"]["requests"]["storage"] == "10Gi"


def test_a_rendered_chart_leaves_its_certificates_alone():
    first = rendered(EVERYTHING)
    assert (of_kind("Secret", first), len(of_kind("Certificate", first))) == ([], 3)
    assert rendered(EVERYTHING) == first


def test_only_new_data_is_compacted_without_being_asked(release):
    def retention_after(values):
        notes = release.upgrade({**PLAIN, "auth": {"existingSecret": "missing"}, **values}).stdout
        settings = yaml.safe_load(release.api("GET", "configmaps/actcd")["data"]["actcd.yaml"])
        assert ("keeps all history" in notes) != ("auto-compaction-retention" in settings)
        return settings.get("auto-compaction-retention")

    assert [retention_after({}), retention_after({"image": "actcd:2"})] == ["1h", "1h"]
    release.api("PATCH", "configmaps/actcd", {"data": {"compacts-by-default": None}})  # as 0.1.0 has left it
    assert [retention_after({}), retention_after({})] == [None, None]
    assert retention_after({"config": {"auto-compaction-retention": "8h"}}) == "8h"
    wait_for(lambda: release.api("GET", "persistentvolumeclaims/data-actcd-0"), PATIENCE_S, "it has a volume")
    release.helm("uninstall", "actcd")
    assert retention_after({}) is None


@pytest.mark.parametrize(("values", "spares"), [("replicas=3", True), ("config.auto-compaction-retention=8h", False)])
def test_a_rendered_chart_spares_old_data_unless_asked(values, spares):
    (config,) = of_kind("ConfigMap", rendered(values))
    machine = THIS_MACHINE._replace(read_bytes=lambda _path: config["data"]["actcd.yaml"].encode())
    assert load_file("file", machine).config.own.auto_compaction_spares_old_data is spares


@pytest.mark.parametrize("earlier", [None, "rendered by 0.1.0"])
def test_a_rendered_chart_creates_the_password_once(release, plane, earlier):
    def apply(image, *flags):
        """Apply the chart, and run the command of its Job with the Job's account."""
        text = release.helm("template", "actcd", CHART, f"--set=image={image},replicas=1,tls.enabled=false").stdout
        objects = [each for each in yaml.safe_load_all(text) if each]
        assert of_kind("Secret", objects) == []
        assert "PodSecurity" not in release.kubectl("apply", "-f", "-", *flags, input=text).stderr
        pod = of_kind("Job", objects)[0]["spec"]["template"]["spec"]
        (release.folder / "token").write_text(release.kubectl("create", "token", pod["serviceAccountName"]).stdout)
        (release.folder / "ca.crt").write_text(plane.authority.pem.read_text())
        account = ("--tmpfs", "/run", "--bind", release.folder, "/run/secrets/kubernetes.io/serviceaccount")
        server = ("env", "KUBERNETES_SERVICE_HOST=127.0.0.1", f"KUBERNETES_SERVICE_PORT={PORT}")
        run("bwrap", "--dev-bind", "/", "/", *account, *server, sys.executable, *pod["containers"][0]["command"][1:])
        release.complete(1)
        return release.password

    if earlier:
        metadata = {"name": "actcd-root", "labels": {"app.kubernetes.io/name": "actcd"}}
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": {"root-password": earlier}}
        release.kubectl("apply", "-f", "-", input=json.dumps(secret))
    first = apply("actcd:1")
    pruning = ("--prune", "--prune-allowlist=core/v1/Secret", "--selector=app.kubernetes.io/name=actcd")
    assert apply("actcd:2", *pruning) == first == (earlier or first)
    assert release.execute("actcd", "put", "a", "b", f"--user=root:{first}").stdout == "OK\n"
    assert "user name is empty" in release.execute("actcd", "put", "a", "b", check=False).stderr


def test_compaction_can_be_turned_off():
    (config,) = of_kind("ConfigMap", rendered("config.auto-compaction-retention=0"))
    machine = THIS_MACHINE._replace(read_bytes=lambda _path: config["data"]["actcd.yaml"].encode())
    assert load_file("file", machine).config.clustering.auto_compaction_retention == "0"


def test_a_rollback_that_would_cost_the_majority_is_refused(release):
    def replicas_after_rollback(revision):
        release.helm("rollback", "actcd", revision, check=False)
        return int(release.kubectl("get", "statefulset/actcd", "-o=jsonpath={.spec.replicas}").stdout)

    release.upgrade({**PLAIN, "replicas": 1, "auth": {"existingSecret": "missing"}})  # no member starts
    for change in ({"replicas": 3}, {"replicas": 5}, {"image": "actcd:2"}):
        release.upgrade(change)
    assert [replicas_after_rollback(revision) for revision in (2, 3, 1, 2, 1)] == [5, 5, 5, 3, 3]
    assert (release.folder / "actcd-shrink-guard.log").read_text().count("lose its majority") == 3
    release.helm("rollback", "actcd")  # to the deployed revision, as the message says
    release.upgrade({"replicas": 5})


@pytest.mark.parametrize(("value", "pause_s"), [("60", 60), ("null", DNS_CACHE_S)])
def test_the_pause_of_a_rollout_has_its_default_also_with_the_values_of_an_earlier_chart(value, pause_s):
    (pods,) = of_kind("StatefulSet", rendered(f"minReadySeconds={value}"))
    assert pods["spec"]["minReadySeconds"] == pause_s


def test_the_chart_can_be_a_dependency():
    assert rendered("enabled=true,global.zone=a") == rendered("replicas=3")


def test_the_dashboard_of_a_release_selects_its_pods():
    _, found = of_kind("ConfigMap", rendered("monitoring.dashboard=true", "shop"))
    dashboard = json.loads(found["data"]["shop-actcd.json"])
    assert found["metadata"]["labels"]["grafana_dashboard"] == "1"
    assert [each["current"]["value"] for each in dashboard["templating"]["list"][1:]] == ["shop", "actcd-peers"]
    assert dashboard["panels"] == json.loads((CHART / "dashboards/actcd.json").read_text())["panels"]


@pytest.mark.parametrize(("version", "is_refused"), [("1.33.9", True), ("1.34.0-eks-1", False)])
def test_the_chart_needs_a_kubernetes_that_pauses_between_restarts(version, is_refused):
    done = run("helm", "template", CHART, f"--set={REQUIRED}", f"--kube-version={version}", check=False)
    assert ("kubeVersion" in done.stderr) == bool(done.returncode) == is_refused


def test_helm_has_no_objections():
    run("helm", "lint", "--strict", CHART, f"--set={REQUIRED},{EVERYTHING}")


def test_the_monitor_selects_the_service_with_all_pods():
    objects = rendered(f"{EVERYTHING},monitoring.labels.release=prometheus")
    (monitor,) = of_kind("ServiceMonitor", objects)
    wanted = monitor["spec"]["selector"]["matchLabels"].items()
    (service,) = [each for each in of_kind("Service", objects) if wanted <= each["metadata"]["labels"].items()]
    assert service["metadata"]["name"] == "actcd-peers", "the job in the rules"
    assert monitor["spec"]["endpoints"][0]["port"] in {port["name"] for port in service["spec"]["ports"]}
    assert monitor["metadata"]["labels"]["release"] == "prometheus"


def test_alerts_fire_without_a_majority_and_not_for_one_member_that_is_cut_off(tmp_path):
    def case(tolerances, alerts):
        name = 'actcd_cluster_failure_tolerance{{namespace="default",job="actcd-peers",instance="{}"}}'
        series = [{"series": name.format(at), "values": f"{value}+0x10"} for at, value in enumerate(tolerances)]
        firing = 'count by (alertname) (ALERTS{alertstate="firing",severity="critical"})'
        samples = [{"labels": f'{{alertname="{alert}"}}', "value": 1} for alert in alerts]
        check = {"expr": firing, "eval_time": "8m", "exp_samples": samples}
        return {"interval": "1m", "input_series": series, "promql_expr_test": [check]}

    cases = [case([1, 1, 1], []), case([0, 0, -1], []), case([-1], ["ActcdNoMajority"]), case([], ["ActcdDown"])]
    check_alerts(cases, tmp_path)


def test_an_alert_announces_the_expiry_of_a_certificate(tmp_path):
    def case(days, left, fires):
        name = 'actcd_certificate_{}_seconds{{namespace="default",job="actcd-peers",setting="cert-file"}}'
        values = {"validity": days, "expiry_timestamp": left}
        series = [{"series": name.format(it), "values": f"{values[it] * 86_400:.0f}+0x10"} for it in values]
        firing = 'count(ALERTS{alertstate="firing",alertname="ActcdCertificateExpires"})'
        check = {"expr": firing, "eval_time": "8m", "exp_samples": [{"labels": "{}", "value": 1}] * fires}
        return {"interval": "1m", "input_series": series, "promql_expr_test": [check]}

    check_alerts([case(365, 15, 0), case(365, 13, 1), case(1, 0.3, 0), case(1, 0.1, 1), case(1, 0, 1)], tmp_path)


def test_an_alert_names_an_extension_that_keeps_failing(tmp_path):
    def case(values, fires):
        name = 'actcd_extension_failing{namespace="default",job="actcd-peers",instance="a",extension="Audit"}'
        firing = 'count by (extension) (ALERTS{alertstate="firing",alertname="ActcdExtensionFailing"})'
        samples = [{"labels": '{extension="Audit"}', "value": 1}] * fires
        check = {"expr": firing, "eval_time": "8m", "exp_samples": samples}
        return {"interval": "1m", "input_series": [{"series": name, "values": values}], "promql_expr_test": [check]}

    check_alerts([case("0+0x10", 0), case("0+0x6 1 1", 0), case("1+0x6 0 0", 0), case("1+0x10", 1)], tmp_path)


def check_alerts(cases, tmp_path):
    (tmp_path / "rules.yaml").write_text(yaml.safe_dump(alert_rules("default")))
    (tmp_path / "test.yaml").write_text(yaml.safe_dump({"rule_files": ["rules.yaml"], "tests": cases}))
    run("promtool", "check", "rules", tmp_path / "rules.yaml")
    run("promtool", "test", "rules", tmp_path / "test.yaml")

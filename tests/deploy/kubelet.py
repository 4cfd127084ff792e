"""A stand-in for the scheduler, the kubelet and the cluster's DNS, for pods with one container."""

import base64
import random
import shutil
import signal
import tempfile
import threading
import time
from pathlib import Path

from tests.deploy.machines import IMAGE_ENTRYPOINT, IMAGE_ENVIRONMENT, Machine

POLL_S = 0.3
PROJECTION_DELAY_S_MAX = 8.0
"""Each pod sees a changed ConfigMap or Secret at another time. Real kubelets take about a minute."""


def project(folder, files, mode):
    """Write *files* like the kubelet: they are links through ..data, which is replaced in one step."""
    current = folder / "..data"
    if current.exists() and {each.name: each.read_bytes() for each in current.iterdir()} == files:
        return
    previous = current.resolve() if current.exists() else None
    new = Path(tempfile.mkdtemp(prefix="..", dir=folder))
    for name, content in files.items():
        (new / name).write_bytes(content)
        (new / name).chmod(mode)
    (folder / "..data_tmp").symlink_to(new.name)
    (folder / "..data_tmp").replace(current)
    for name in files:
        if not (folder / name).is_symlink():
            (folder / name).symlink_to(f"..data/{name}")
    if previous:
        shutil.rmtree(previous)


class Pod(threading.Thread):
    """The life of one pod. Its container is not restarted: a failed probe is a fault, and so is a member's end."""

    def __init__(self, kubelet, pod):
        super().__init__(name=pod["metadata"]["name"])
        self.kubelet, self.api, self.manifest = kubelet, kubelet.api, pod
        self.uid, self.spec, (self.container,) = pod["metadata"]["uid"], pod["spec"], pod["spec"]["containers"]
        self.folder = kubelet.folder / self.uid
        log, user = kubelet.folder / f"{self.name}.log", self.spec["securityContext"]["runAsUser"]
        self.machine = Machine(kubelet.network, self.spec.get("hostname", self.name), log, user)
        self.is_ready = self._has_started = False
        self.deleted = threading.Event()

    def run(self):
        try:
            binding = {"metadata": {"name": self.name, "uid": self.uid}, "target": {"name": "node"}}
            if not self.api("POST", f"pods/{self.name}/binding", binding):
                return  # it was deleted before it had a node
            while not self._mount():
                if self.deleted.wait(POLL_S):
                    break
            else:
                self._run_container()
            self.api("DELETE", f"pods/{self.name}", {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}})
        except Exception as error:  # noqa: BLE001 - the test reports it
            self.kubelet.faults.append(f"{self.name}: {error!r}")
        finally:
            self.machine.close()

    def _secret(self, name):
        secret = self.api("GET", f"secrets/{name}")
        return secret and {key: base64.b64decode(value) for key, value in secret["data"].items()}

    def _mount(self):
        """Create or update the volumes. Return False if the source of one is missing."""
        sources = {}
        for volume in self.spec["volumes"]:
            sources[volume["name"]] = folder = self.folder / volume["name"]
            folder.mkdir(parents=True, exist_ok=True)
            if source := volume.get("persistentVolumeClaim"):
                if not (claim := self.api("GET", f"persistentvolumeclaims/{source['claimName']}")):
                    return False
                sources[volume["name"]] = self.kubelet.folder / claim["metadata"]["uid"]
                (sources[volume["name"]] / "lost+found").mkdir(parents=True, exist_ok=True)
            elif source := volume.get("configMap"):
                if not (found := self.api("GET", f"configmaps/{source['name']}")):
                    return False
                project(folder, {name: text.encode() for name, text in found["data"].items()}, source["defaultMode"])
            elif source := volume.get("secret"):
                if not (files := self._secret(source["secretName"])):
                    return False
                project(folder, files, source["defaultMode"])
            else:
                assert "emptyDir" in volume, volume
        mounts = self.container["volumeMounts"]
        self.machine.mounts = [(sources[each["name"]], each["mountPath"], each.get("readOnly")) for each in mounts]
        return True

    def _value_of(self, variable):
        if "value" in variable:
            return variable["value"]
        source = variable["valueFrom"]["configMapKeyRef"]
        return self.api("GET", f"configmaps/{source['name']}")["data"][source["key"]]

    def _run_container(self):
        container, machine = self.container, self.machine
        machine.environment = dict(IMAGE_ENVIRONMENT)
        for source in container.get("envFrom", ()):
            machine.environment |= {key: it.decode() for key, it in self._secret(source["secretRef"]["name"]).items()}
        machine.environment |= {each["name"]: self._value_of(each) for each in container.get("env", ())}
        machine.start([*container.get("command", IMAGE_ENTRYPOINT), *container.get("args", ())])
        self._report(is_ready=False)
        if self.spec["restartPolicy"] == "Never":
            phase = "Failed" if machine.process.wait() else "Succeeded"
            self.api("PATCH", f"pods/{self.name}/status", {"status": {"phase": phase}})
            self.deleted.wait()
            return
        self._watch()
        self.is_ready = False
        # Process 1 ignores SIGTERM until Python has started. The real kubelet would kill it after the grace period.
        machine.signal(signal.SIGTERM if self._has_started else signal.SIGKILL)
        machine.process.wait(self.spec["terminationGracePeriodSeconds"])

    def _watch(self):
        """Run the probes and update the volumes until the pod is deleted."""
        due_s, failures = {}, {}
        while not self.deleted.wait(POLL_S):
            assert self.machine.is_running, f"the container has ended: {self.machine.log.read_text()[-2000:]}"
            if time.monotonic() > due_s.get("volumes", 0):
                due_s["volumes"] = time.monotonic() + random.uniform(1.0, PROJECTION_DELAY_S_MAX)
                self._mount()
            probes = ["livenessProbe", "readinessProbe"] if self._has_started else ["startupProbe"]
            for kind in [kind for kind in probes if time.monotonic() > due_s.get(kind, 0)]:
                probe = self.container[kind]
                due_s[kind] = time.monotonic() + probe["periodSeconds"]
                ports = {each["name"]: each["containerPort"] for each in self.container["ports"]}
                page = ports[probe["httpGet"]["port"]], probe["httpGet"]["path"]
                passed = 200 <= self.machine.page(*page, probe["timeoutSeconds"])[0] < 400
                failures[kind] = 0 if passed else failures.get(kind, 0) + 1
                has_failed = failures[kind] >= probe["failureThreshold"]
                if kind != "readinessProbe":
                    assert not has_failed, f"{kind} has failed"
                    self._has_started |= passed
                elif has_failed if self.is_ready else passed:
                    self._report(is_ready=passed)

    def _report(self, *, is_ready):
        self.is_ready = is_ready
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        ready = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}
        self.api("PATCH", f"pods/{self.name}/status", {"status": {"phase": "Running", "conditions": [ready]}})


class Kubelet(threading.Thread):
    """Runs all pods of a namespace. Each gets a new address."""

    def __init__(self, api, namespace, network, folder):
        super().__init__()
        self.api, self.namespace, self.network, self.folder = api, namespace, network, folder
        self.pods, self.faults = {}, []
        """The pods that exist, by name; and what went wrong with any."""
        self._all = {}
        self._closed = threading.Event()

    def run(self):
        while not self._closed.wait(POLL_S):
            listed = {each["metadata"]["uid"]: each for each in self.api("GET", "pods")["items"]}
            for uid in listed.keys() - self._all.keys():
                self._all[uid] = Pod(self, listed[uid])
                self._all[uid].start()
            for uid, pod in self._all.items():
                if uid not in listed or "deletionTimestamp" in listed[uid]["metadata"]:
                    pod.deleted.set()
            self.pods = {self._all[uid].name: self._all[uid] for uid in listed}
            self.network.publish(list(self._names()))

    def _names(self):
        """Yield addresses and names as in the cluster's DNS: a pod has one for each service of which it is a part."""
        for service in self.api("GET", "services")["items"]:
            name, spec = service["metadata"]["name"], service["spec"]
            for pod in self.pods.values():
                is_selected = spec["selector"].items() <= pod.manifest["metadata"]["labels"].items()
                if is_selected and (pod.is_ready or spec.get("publishNotReadyAddresses")):
                    address = pod.machine.address
                    label = pod.spec["hostname"] if pod.spec["subdomain"] == name else address.replace(".", "-")
                    yield address, f"{label}.{name}.{self.namespace}.svc.cluster.local"

    def close(self):
        self._closed.set()
        self.join()
        for pod in self._all.values():
            pod.deleted.set()
        for pod in self._all.values():
            pod.join()

"""Kubernetes' API server and controllers, with actcd as their store."""

import json
import subprocess
import sys
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPSConnection

from actcd.net.tls.context import trusting_context
from tests.deploy.machines import PATIENCE_S, run
from tests.e2e.harness import wait_for
from tests.support.pki import Authority

PORT = 6443
CONTROLLERS = "statefulset,disruption,garbagecollector,pvc-protection,serviceaccount"


class ControlPlane:
    def __init__(self, folder):
        self.authority = Authority(folder)
        self.config = folder / "kubeconfig"
        cluster = {"server": f"https://127.0.0.1:{PORT}", "certificate-authority": str(self.authority.pem)}
        config = {
            "clusters": [{"name": "it", "cluster": cluster}],
            "users": [{"name": "it", "user": {"token": "secret"}}],
            "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it"}}],
            "current-context": "it",
        }
        self.config.write_text(json.dumps({"apiVersion": "v1", "kind": "Config", **config}))
        self.config.chmod(0o600)
        self._context = trusting_context(self.authority.pem)

    def request(self, namespace, method, path, body=None):
        """Return the answer for an object of the core API; None if it is missing, or was replaced."""
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        with closing(HTTPSConnection("127.0.0.1", PORT, context=self._context, timeout=PATIENCE_S)) as http:
            headers = {"authorization": "Bearer secret", "content-type": kind}
            http.request(method, f"/api/v1/namespaces/{namespace}/{path}", body and json.dumps(body), headers)
            response = http.getresponse()
            text = response.read()
        if response.status in {404, 409}:
            return None
        assert response.status < 300, text
        return json.loads(text)

    def kubectl(self, *arguments, **options):
        cache = f"--cache-dir={self.config.parent}/cache"
        return run("kubectl", f"--kubeconfig={self.config}", cache, *arguments, **options)

    def helm(self, *arguments, **options):
        return run("helm", f"--kubeconfig={self.config}", *arguments, **options)

    def is_ready(self):
        return self.kubectl("get", "--raw=/healthz", check=False).returncode == 0


@contextmanager
def control_plane(folder):
    plane = ControlPlane(folder)
    served = plane.authority.issue("api")
    (folder / "tokens.csv").write_text('secret,admin,1,"system:masters"\n')
    run("openssl", "genrsa", "-out", folder / "accounts.key", "2048")
    with ExitStack() as processes:

        def start(name, *command):
            with (folder / f"{name}.log").open("wb") as log:
                process = subprocess.Popen(command, cwd=folder, stdout=log, stderr=log)
            processes.enter_context(process)
            processes.callback(process.kill)

        start("store", sys.executable, "-m", "actcd", "--unsafe-no-fsync")
        start(
            *("api", "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--token-auth-file=tokens.csv"),
            *("--bind-address=127.0.0.1", f"--secure-port={PORT}", "--service-cluster-ip-range=10.0.0.0/24"),
            *("--advertise-address=192.0.2.1", "--endpoint-reconciler-type=none"),
            *(f"--tls-cert-file={served.pem}", f"--tls-private-key-file={served.key}"),
            *("--service-account-issuer=https://issuer", "--service-account-key-file=accounts.key"),
            "--authorization-mode=RBAC",
            "--service-account-signing-key-file=accounts.key",
        )
        wait_for(plane.is_ready, PATIENCE_S, f"the API server answers; see {folder}")
        start(
            *("controllers", "kube-controller-manager", f"--kubeconfig={plane.config}", f"--controllers={CONTROLLERS}"),
            *("--leader-elect=false", "--secure-port=0"),
        )
        yield plane

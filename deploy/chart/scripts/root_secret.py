# ruff: noqa: INP001 - the chart passes this text to python -c
"""Creates the Secret with root's password unless it exists. Its arguments are the namespace and the name."""

import json
import os
import secrets
import ssl
import sys
from contextlib import closing
from http import HTTPStatus
from http.client import HTTPSConnection
from pathlib import Path

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
KEPT = {
    "helm.sh/resource-policy": "keep",
    "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
    "argocd.argoproj.io/compare-options": "IgnoreExtraneous",
    "kustomize.toolkit.fluxcd.io/prune": "disabled",
    "kubectl.kubernetes.io/last-applied-configuration": None,
}
"""Annotations against pruning: the chart of 0.1.0 rendered this Secret, and this one does not."""


def request(method: str, path: str, kind: str, body: object, harmless: int = 0) -> None:
    """Exit unless the request succeeds, or has the status *harmless*."""
    context = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")  # noqa: TID251
    # Not strict, because the authorities of older clusters lack key identifiers.
    context.verify_flags = ssl.VERIFY_X509_TRUSTED_FIRST | ssl.VERIFY_X509_PARTIAL_CHAIN
    address = os.environ["KUBERNETES_SERVICE_HOST"], int(os.environ["KUBERNETES_SERVICE_PORT"])
    headers = {"authorization": f"Bearer {(ACCOUNT / 'token').read_text().strip()}", "content-type": kind}
    with closing(HTTPSConnection(*address, context=context, timeout=30)) as http:
        http.request(method, path, json.dumps(body), headers)
        response = http.getresponse()
        if response.status not in {HTTPStatus.OK, HTTPStatus.CREATED, harmless}:
            sys.exit(f"{method} {path}: {response.read().decode()}")


if __name__ == "__main__":
    namespace, name = sys.argv[1:]
    url = f"/api/v1/namespaces/{namespace}/secrets"
    secret = {"metadata": {"name": name}, "stringData": {"root-password": secrets.token_hex(16)}}
    request("POST", url, "application/json", secret, HTTPStatus.CONFLICT)
    request("PATCH", f"{url}/{name}", "application/merge-patch+json", {"metadata": {"annotations": KEPT}})

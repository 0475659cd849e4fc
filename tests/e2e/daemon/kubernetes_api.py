# SPDX-License-Identifier: Apache-2.0
"""A real Kubernetes API server with its etcd, and Helm. It checks and stores objects, but starts no pod.

DROVER_TEST_SERVICE_MONITOR_CRD may name the Prometheus operator's definition, in JSON. Otherwise any
ServiceMonitor is accepted."""
import contextlib
import json
import os
import pathlib
import ssl
import urllib.error
import urllib.request

import debian_libraries  # noqa: F401
import yaml
from conda import find_programs
from harness import run_command, running, wait_for
from ports import reserve_port

TOKEN = "of-the-test"
NAMESPACE = "data"
MONITORS = "monitoring.coreos.com"
GROUPS = {"deployments": "apis/apps/v1", "cronjobs": "apis/batch/v1", "servicemonitors": f"apis/{MONITORS}/v1"}
ANY_MONITOR = {
    "metadata": {"name": f"servicemonitors.{MONITORS}"},
    "spec": {"group": MONITORS, "scope": "Namespaced", "names": {"plural": "servicemonitors", "kind": "ServiceMonitor"},
             "versions": [{"name": "v1", "served": True, "storage": True, "schema": {
                 "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}}]}}
PROGRAMS, WHY_MISSING = find_programs("kubernetes")


class ApiServer(contextlib.ExitStack):
    def __init__(self, folder, cert, key):
        super().__init__()
        self.folder, self.cert, port = folder, cert, reserve_port()
        self.url = f"https://127.0.0.1:{port}"
        etcd, peer = (f"http://127.0.0.1:{reserve_port()}" for _ in range(2))
        folder.mkdir()
        (folder / "tokens").write_text(f"{TOKEN},test,1,system:masters\n")
        self.enter_context(running(
            PROGRAMS / "etcd", f"--data-dir={folder}/etcd", f"--listen-client-urls={etcd}",
            f"--advertise-client-urls={etcd}", f"--listen-peer-urls={peer}"))
        self.enter_context(running(
            PROGRAMS / "kube-apiserver", f"--etcd-servers={etcd}", "--bind-address=127.0.0.1", f"--secure-port={port}",
            "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", f"--tls-cert-file={cert}",
            f"--tls-private-key-file={key}", f"--token-auth-file={folder}/tokens", "--watch-cache=false",
            f"--service-account-issuer={self.url}", f"--service-account-key-file={cert}",
            f"--service-account-signing-key-file={key}", "--service-cluster-ip-range=10.0.0.0/24"))

    def prepare(self):
        """The namespace admits only pods of the strictest standard."""
        wait_for("the API server", lambda: self.send("readyz"), ignoring=OSError, pause=0.5)
        self.send("api/v1/namespaces",
                  {"metadata": {"name": NAMESPACE, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
        self.create("serviceaccounts", {"metadata": {"name": "default"}})
        given = os.environ.get("DROVER_TEST_SERVICE_MONITOR_CRD")
        self.send("apis/apiextensions.k8s.io/v1/customresourcedefinitions",
                  json.loads(pathlib.Path(given).read_text()) if given else ANY_MONITOR)
        wait_for("ServiceMonitors", lambda: self.get("servicemonitors"), ignoring=OSError)

    def send(self, path, body=None):
        request = urllib.request.Request(f"{self.url}/{path}", body and json.dumps(body).encode(),
                                         {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"})
        try:
            with urllib.request.urlopen(request, context=ssl.create_default_context(cafile=self.cert)) as reply:
                return reply.read()
        except urllib.error.HTTPError as error:
            raise OSError(error.read().decode()) from None

    def get(self, kind, name=""):
        return json.loads(self.send(f"{GROUPS.get(kind, 'api/v1')}/namespaces/{NAMESPACE}/{kind}/{name}"))

    def create(self, kind, body):
        return json.loads(self.send(f"api/v1/namespaces/{NAMESPACE}/{kind}", body))

    def helm(self, *words, values=None, code=0):
        return run_command(
            [PROGRAMS / "helm", *words, *["--values", "-"] * bool(values), f"--namespace={NAMESPACE}",
             f"--kube-apiserver={self.url}", f"--kube-token={TOKEN}", f"--kube-ca-file={self.cert}"],
            env={"HOME": str(self.folder)}, input=yaml.safe_dump(values), code=code)

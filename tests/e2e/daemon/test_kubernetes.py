#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""test_kubernetes.py BUILD: runs the pods of packaging/kubernetes.yaml with their own arguments, files, variables and
probes. Only addresses and the mount's path are replaced."""
import contextlib
import json
import os
import pathlib
import re
import ssl
import subprocess
import sys

import paths  # noqa: F401
from client_lib import Checks, reserve_port
import yaml
from daemons_site import Site, url_at
from tcp_proxy import TcpProxy
from s3_client import why_no_bucket
from harness import DROVER, PATIENCE_S, ask, finish, run_command, scratch_folder, skip_suite_if, wait_for

check = Checks()
MANIFEST = pathlib.Path(__file__).resolve().parents[3] / "packaging/kubernetes.yaml"
OBJECTS = {document["kind"]: document for document in yaml.safe_load_all(MANIFEST.read_text())}
BUSY = 6
TOKEN = "0123456789abcdef0123456789abcdef"


class Service(TcpProxy):
    """Gives each connection to the next pod, also to one that has died."""

    def __init__(self, pods):
        self.pods, self.turn = pods, 0
        super().__init__(0)

    @property
    def target(self):
        self.turn += 1
        return "127.0.0.1", self.pods[self.turn % len(self.pods)].port

    @target.setter
    def target(self, _):
        pass


class Cluster:
    def __init__(self, site):
        self.site, self.pods, self.count = site, [], 0
        key, cert = site.root / "tls.key", site.root / "tls.crt"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                        "-subj", "/CN=drover", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", cert],
                       check=True, capture_output=True)
        self.secrets = {
            "drover-files": {"key": site.key.read_text(), "tokens": f"operate:cron:{TOKEN}\n"},
            "drover-cron": {"token": TOKEN},
            "drover-tls": {"tls.key": key.read_text(), "tls.crt": cert.read_text(), "ca.crt": cert.read_text()},
            "drover-passwords": {"STATE_PASSWORD": site.state.password, "SHOP_PASSWORD": site.shop.password,
                                 **site.aws}}
        self.service = Service(self.pods)

    def files_of(self, source):
        if "configMap" in source:
            text = OBJECTS["ConfigMap"]["data"]["drover.json"]
            state = url_at(self.site.state, self.site.state.port, has_password=False)
            text = text.replace("postgres://drover@state-db/drover", state)
            return {"drover.json": text.replace("postgres://app@shop-db/shop", self.site.stores["shop"])}
        secret = self.secrets[source["secret"]["name"]]
        return {item["path"]: secret[item["key"]] for item in source["secret"].get("items", [])} or secret

    def variables_of(self, container):
        env = {}
        for source in container.get("envFrom", []):
            env.update(self.secrets[source["secretRef"]["name"]])
        for entry in container.get("env", []):
            secret = entry.get("valueFrom", {}).get("secretKeyRef")
            env[entry["name"]] = self.secrets[secret["name"]][secret["key"]] if secret else entry.get("value", "job-1")
        return env


class Pod:
    def __init__(self, cluster, spec, args=None):
        cluster.count += 1
        self.folder = cluster.site.root / f"pod-{cluster.count}"
        (self.container,), (volume,) = spec["containers"], spec["volumes"]
        (self.folder / "..data").mkdir(parents=True)
        for source in volume["projected"]["sources"]:
            for name, text in cluster.files_of(source).items():
                (self.folder / "..data" / name).write_text(text)
                (self.folder / "..data" / name).chmod(volume["projected"].get("defaultMode", 0o644))
                (self.folder / name).symlink_to(f"..data/{name}")
        self.port = reserve_port()
        env = cluster.variables_of(self.container)

        def here(text):
            text = re.sub(r"\$\((\w+)\)", lambda name: env[name[1]], text)
            text = text.replace(self.container["volumeMounts"][0]["mountPath"], str(self.folder))
            text = text.replace("0.0.0.0:8350", f"127.0.0.1:{self.port}")
            return text.replace("drover:8350", f"127.0.0.1:{cluster.service.port}")

        self.log = self.folder.with_suffix(".log")
        with self.log.open("w") as log:  # no folder can be made below a file, as on a read-only root
            self.process = subprocess.Popen(
                [cluster.site.program, *map(here, args or self.container["args"])], stdout=subprocess.PIPE, stderr=log,
                env={**os.environ, "DROVER_DATA": f"{self.log}/data",
                     **{name: here(text) for name, text in env.items()}})

    def probe(self, name):
        get = self.container[name]["httpGet"]
        assert get["scheme"] == "HTTPS" and {"name": get["port"], "containerPort": 8350} in self.container["ports"]
        assert self.process.poll() is None, self.log.read_text()
        tls = ssl.create_default_context(cafile=self.folder / "ca.crt")
        try:
            return ask(self.port, "GET", get["path"], tls=tls)[0] == 200
        except ConnectionRefusedError:
            return False

    def result(self):
        out = self.process.communicate(timeout=2 * PATIENCE_S)[0]
        check.that(self.process.returncode == 0, f"{self.process.args}: {self.log.read_text()}")
        return json.loads(out or "null")


def test_the_example(cluster):
    site, daemons = cluster.site, cluster.pods
    deployment = OBJECTS["Deployment"]["spec"]
    job = OBJECTS["CronJob"]["spec"]["jobTemplate"]["spec"]["template"]["spec"]

    def drover(*words):
        return Pod(cluster, job, [*words, "--json", "--server-wait", "2m"]).result()

    def wait_until_ready():
        for probe in "startupProbe", "readinessProbe":
            wait_for(probe, lambda: all(pod.probe(probe) for pod in daemons))

    site.shop.sql("CREATE TABLE sessions (id int PRIMARY KEY, expires timestamptz);"
                  "INSERT INTO sessions SELECT n, now() + (n % 2 * 2 - 1) * interval '9 days'"
                  " FROM generate_series(1, 200) n;")
    whole = site.shop.sql("SELECT * FROM sessions ORDER BY id;")
    daemons += [Pod(cluster, deployment["template"]["spec"]) for _ in range(deployment["replicas"])]
    wait_until_ready()
    wait_for("a leader", lambda: sum(daemon["leader"] for daemon in drover("daemons")["daemons"]) == 1)
    check.same({daemon["pid"] for daemon in drover("daemons")["daemons"]}, {pod.process.pid for pod in daemons},
               "the list of daemons")

    for _ in "the job", "its second pod":
        Pod(cluster, job).result()
    check.same((site.shop.number("SELECT count(*) FROM sessions;"), len(drover("status"))), (100, 1), "one purge")
    check.that(drover("archive", "verify", "1")["encrypted"], "its archive is encrypted")

    site.control_state("halt")
    wait_for("readiness to fail", lambda: not daemons[0].probe("readinessProbe"))
    check.that(all(pod.probe("livenessProbe") for pod in daemons), "liveness does not fail with the state")
    daemons[2].process.terminate()
    rollback = Pod(cluster, job, ["rollback", "1", "--yes", "--json", "--server-wait", "3m"])
    wait_for("the line about the outage", rollback.log.read_text)
    site.control_state("again")
    check.same(rollback.result()["status"], "rolled back", "a command waits for the state, and passes over a dead pod")
    check.same(site.shop.sql("SELECT * FROM sessions ORDER BY id;"), whole, "every row is back")
    wait_for("readiness to return", lambda: daemons[0].probe("readinessProbe"))


def undo_migration(site, version):
    """As tests/engine/queue_old.h does it."""
    script = (MANIFEST.parents[1] / f"src/engine/queue/db/sql/schema_{version}.sql").read_text()
    for line in reversed(script.splitlines()):
        if match := re.match(r"ALTER TABLE (\w+) RENAME COLUMN (\w+) TO (\w+)", line):
            site.ask(match.expand(r"ALTER TABLE \1 RENAME COLUMN \3 TO \2"))
        elif match := re.match(r"ALTER TABLE (\w+) ADD COLUMN (\w+)", line):
            site.ask(match.expand(r"ALTER TABLE \1 DROP COLUMN \2 CASCADE"))
        elif match := re.match(r"CREATE (?:UNIQUE )?(\w+ \w+)", line):
            site.ask(match.expand(r"DROP \1"))


def test_an_upgrade(cluster):
    """The running pods stand for the last release, and the state gets that release's version."""
    site, daemons = cluster.site, cluster.pods
    deployment = OBJECTS["Deployment"]["spec"]
    daemon = deployment["template"]["spec"]
    job = OBJECTS["CronJob"]["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    version = json.loads(run_command([DROVER, "version", "--json"]).stdout)["version"]
    check.same({spec["containers"][0]["image"] for spec in (daemon, job)}, {f"drover:{version}"}, "the images")
    newest = site.number("SELECT schema_version FROM shared_state")
    site.ask("UPDATE shared_state SET schema_version = schema_version - 1")
    daemons.append(Pod(cluster, daemon))
    check.same(daemons[-1].process.wait(PATIENCE_S), BUSY, "a new pod beside old ones")
    check.same(deployment["strategy"], {"type": "Recreate"}, "the strategy, which therefore must stop old pods first")

    for pod in daemons:
        pod.process.terminate()
    for pod in daemons:
        pod.process.wait(daemon["terminationGracePeriodSeconds"])
    undo_migration(site, newest)
    night = Pod(cluster, job, [word.replace("$(JOB_NAME)", "job-2") for word in job["containers"][0]["args"]])
    wait_for("the line about the outage", night.log.read_text)
    daemons[:] = [Pod(cluster, daemon) for _ in range(deployment["replicas"])]
    wait_for("the new pods", lambda: all(pod.probe("readinessProbe") for pod in daemons))
    night.result()
    check.same(site.number("SELECT schema_version FROM shared_state"), newest, "the state's version")
    check.same(site.shop.number("SELECT count(*) FROM sessions;"), 100, "rows after a job that began between the pods")


def main():
    skip_suite_if(why_no_bucket(), "the Kubernetes example")
    with scratch_folder() as folder:
        with contextlib.closing(Site(DROVER, folder)) as site:
            cluster = Cluster(site)
            try:
                test_the_example(cluster)
                test_an_upgrade(cluster)
            finally:
                for pod in cluster.pods:
                    pod.process.kill()
                    pod.process.wait()
    return finish()


if __name__ == "__main__":
    sys.exit(main())

#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""test_kubernetes.py BUILD: installs the chart's examples in a real API server, and runs the pods that it admits as
processes, with their own arguments, files, variables and probes. Only addresses and the mounts' paths are replaced."""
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
from daemons_site import Site, url_at
from kubernetes_api import WHY_MISSING, ApiServer
from tcp_proxy import TcpProxy
from s3_client import why_no_bucket
from harness import DROVER, PATIENCE_S, ask, finish, run_command, scratch_folder, skip_suite_if, wait_for

check = Checks()
PROJECT = pathlib.Path(__file__).resolve().parents[3]
CHART = PROJECT / "packaging/helm"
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
                        "-subj", "/CN=drover", "-addext", "subjectAltName=IP:127.0.0.1,DNS:drover", "-keyout", key,
                        "-out", cert], check=True, capture_output=True)
        self.secrets = {
            "drover": {"key": site.key.read_text(), "tokens": f"operate:cron:{TOKEN}\nread:metrics:{TOKEN[::-1]}\n",
                       "job-token": TOKEN, "metrics-token": TOKEN[::-1], "state-password": site.state.password,
                       "shop-password": site.shop.password, "aws-key-id": site.aws["AWS_ACCESS_KEY_ID"],
                       "aws-secret": site.aws["AWS_SECRET_ACCESS_KEY"]},
            "drover-tls": {"tls.key": key.read_text(), "tls.crt": cert.read_text(), "ca.crt": cert.read_text()}}
        self.service = Service(self.pods)
        self.api = ApiServer(site.root / "api", cert, key)

    def install(self, example, config=None, **values):
        values["config"] = {"stores": {"shop": {"url": self.site.stores["shop"]}}, **(config or {})}
        self.api.helm("upgrade", "--install", "drover", CHART, "--values", CHART / f"example-{example}.yaml",
                      values=values)

    def job(self, name):
        return self.api.get("cronjobs", f"drover-{name}")["spec"]["jobTemplate"]["spec"]["template"]["spec"]

    def files_of(self, source):
        if "configMap" in source:
            return self.api.get("configmaps", source["configMap"]["name"])["data"]
        secret = self.secrets[source["secret"]["name"]]
        return {item["path"]: secret[item["key"]] for item in source["secret"].get("items", [])} or secret

    def mount(self, volume):
        folder = self.site.root / f"pod-{self.count}-{volume['name']}"
        if claim := volume.get("persistentVolumeClaim"):
            folder = self.site.root / self.api.get("persistentvolumeclaims", claim["claimName"])["metadata"]["uid"]
        (folder / "..data").mkdir(parents=True, exist_ok=True)
        for source in volume.get("projected", {}).get("sources", []):
            for name, text in self.files_of(source).items():
                (folder / "..data" / name).write_text(text)
                (folder / "..data" / name).chmod(volume["projected"]["defaultMode"])
                (folder / name).symlink_to(f"..data/{name}")
        return folder

    def stop_pods(self):
        while self.pods:
            with self.pods.pop().process as process:
                process.kill()


class Pod:
    def __init__(self, cluster, spec, args=None, job="job-1", **variables):
        cluster.count += 1
        spec = cluster.api.create("pods", {"metadata": {"name": f"pod-{cluster.count}"}, "spec": spec})["spec"]
        (self.container,) = spec["containers"]
        volumes = {volume["name"]: cluster.mount(volume) for volume in spec["volumes"]}
        self.folder, self.port = volumes["files"], reserve_port()
        places = {"$(JOB_NAME)": job, "0.0.0.0:8350": f"127.0.0.1:{self.port}",
                  "drover:8350": f"127.0.0.1:{cluster.service.port}",
                  **{mount["mountPath"]: str(volumes[mount["name"]]) for mount in self.container["volumeMounts"]}}

        def here(text):
            return re.sub("|".join(map(re.escape, places)), lambda found: places[found[0]], text)

        self.log = self.folder.with_suffix(".log")
        env = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
        env.update({entry["name"]: here(entry.get("value", job)) for entry in self.container["env"]}, **variables)
        with self.log.open("w") as log:
            self.process = subprocess.Popen([cluster.site.program, *map(here, args or self.container["args"])], env=env,
                                            cwd=here(self.container["workingDir"]), stdout=subprocess.PIPE, stderr=log)

    def answers(self, get, **how):
        assert (get["port"], 8350) in [(port["name"], port["containerPort"]) for port in self.container["ports"]]
        assert self.process.poll() is None, self.log.read_text()
        tls = ssl.create_default_context(cafile=self.folder / "ca.crt") if get["scheme"].lower() == "https" else None
        try:
            return ask(self.port, "GET", get["path"], tls=tls, **how)[0] == 200
        except ConnectionRefusedError:
            return False

    def probe(self, name):
        return self.answers(self.container[name]["httpGet"])

    def result(self):
        out = self.process.communicate(timeout=2 * PATIENCE_S)[0]
        check.that(self.process.returncode == 0, f"{self.process.args}: {self.log.read_text()}")
        return json.loads(out) if "--json" in self.process.args else out


def test_the_example(cluster):
    site, daemons = cluster.site, cluster.pods
    cluster.install("daemon", {"state": url_at(site.state, site.state.port, has_password=False)},
                    env={name: value for name, value in site.aws.items() if "KEY" not in name})
    deployment = cluster.api.get("deployments", "drover")["spec"]
    job = cluster.job("sessions")

    def client(*words):
        return Pod(cluster, job, [*job["containers"][0]["args"][:2], *words, "--json"])

    def drover(*words):
        return client(*words).result()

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

    service, monitor = cluster.api.get("services", "drover"), cluster.api.get("servicemonitors", "drover")["spec"]
    check.same(monitor["selector"]["matchLabels"].items() - service["metadata"]["labels"].items(), set(), "the monitor")
    check.same(service["spec"]["selector"], deployment["template"]["metadata"]["labels"], "the service's pods")
    login = monitor["endpoints"][0]["authorization"]["credentials"]
    bearer = {"Authorization": f"Bearer {cluster.secrets[login['name']][login['key']]}"}
    check.that(daemons[0].answers(monitor["endpoints"][0], headers=bearer), "the monitor gets the metrics")

    for _ in "the job", "its second pod":
        Pod(cluster, job).result()
    check.same((site.shop.number("SELECT count(*) FROM sessions;"), len(drover("status"))), (100, 1), "one purge")
    check.that(drover("archive", "verify", "1")["encrypted"], "its archive is encrypted")

    site.control_state("halt")
    wait_for("readiness to fail", lambda: not daemons[0].probe("readinessProbe"))
    check.that(all(pod.probe("livenessProbe") for pod in daemons), "liveness does not fail with the state")
    daemons[2].process.terminate()
    rollback = client("rollback", "1", "--yes")
    wait_for("the line about the outage", rollback.log.read_text)
    site.control_state("again")
    check.same(rollback.result()["status"], "rolled back", "a command waits for the state, and passes over a dead pod")
    check.same(site.shop.sql("SELECT * FROM sessions ORDER BY id;"), whole, "every row is back")
    wait_for("readiness to return", lambda: daemons[0].probe("readinessProbe"))


def undo_migration(site, version):
    """Reverses the changes of the schema, last first. A dropped column comes back as a flag that is set."""
    script = (PROJECT / f"src/engine/queue/db/sql/schema_{version}.sql").read_text()
    for line in reversed(script.splitlines()):
        if match := re.match(r"ALTER TABLE (\w+) RENAME COLUMN (\w+) TO (\w+)", line):
            site.ask(match.expand(r"ALTER TABLE \1 RENAME COLUMN \3 TO \2"))
        elif match := re.match(r"ALTER TABLE (\w+) ADD COLUMN (\w+)", line):
            site.ask(match.expand(r"ALTER TABLE \1 DROP COLUMN \2 CASCADE"))
        elif match := re.match(r"ALTER TABLE (\w+) DROP COLUMN (\w+)", line):
            site.ask(match.expand(r"ALTER TABLE \1 ADD COLUMN \2 bigint NOT NULL DEFAULT 1"))
        elif match := re.match(r"CREATE (?:UNIQUE )?(\w+ (?!IF )\w+)", line):  # with IF, the older state has it
            site.ask(match.expand(r"DROP \1"))


def test_an_upgrade(cluster):
    """The running pods stand for the last release, and the state gets that release's version."""
    site, daemons = cluster.site, cluster.pods
    deployment = cluster.api.get("deployments", "drover")["spec"]
    daemon = deployment["template"]["spec"]
    job = cluster.job("sessions")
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
    night = Pod(cluster, job, job="job-2")
    wait_for("the line about the outage", night.log.read_text)
    daemons[:] = [Pod(cluster, daemon) for _ in range(deployment["replicas"])]
    wait_for("the new pods", lambda: all(pod.probe("readinessProbe") for pod in daemons))
    night.result()
    check.same(site.number("SELECT schema_version FROM shared_state"), newest, "the state's version")
    check.same(site.shop.number("SELECT count(*) FROM sessions;"), 100, "rows after a job that began between the pods")


def test_a_volume(cluster):
    site = cluster.site
    cluster.stop_pods()
    cluster.install("cronjob")
    site.shop.sql("UPDATE sessions SET expires = '2020-01-01' WHERE id < 100;")
    whole = site.shop.sql("SELECT * FROM sessions ORDER BY id;")
    killed = Pod(cluster, cluster.job("sessions"), DROVER_FAULT="store.sql.erase.committed@1=kill")
    check.same(killed.process.wait(PATIENCE_S), -9, "the job's first pod")
    for name in "sessions", "alerts":
        Pod(cluster, cluster.job(name)).result()
    check.same(site.shop.number("SELECT count(*) FROM sessions;"), 50, "rows after its second pod")

    cluster.api.helm("uninstall", "drover")
    check.that("deletionTimestamp" not in cluster.api.get("persistentvolumeclaims", "drover")["metadata"],
               "the volume outlasts the release")
    policies = "policies: {old: {store: shop, table: sessions, where: id < 0, schedule: '@yearly'}}"
    cluster.install("cronjob", mode="daemon", allowPlainHttp=True, files={"policies.yaml": policies})
    daemon = cluster.api.get("deployments", "drover")["spec"]["template"]["spec"]
    cluster.pods.append(Pod(cluster, daemon))
    wait_for("the daemon", lambda: cluster.pods[0].probe("readinessProbe"))
    check.that(cluster.api.get("cronjobs", "drover-rollback")["spec"]["suspend"], "the rollback has no schedule")
    Pod(cluster, cluster.job("rollback")).result()
    check.same(site.shop.sql("SELECT * FROM sessions ORDER BY id;"), whole, "a later daemon brings every row back")
    check.that(b'"old"' in Pod(cluster, daemon, ["policy", "list", "--json"]).process.communicate()[0],
               "a command that is typed in the daemon's pod finds the policies")


def test_variables_from_secrets(cluster):
    shared, own = [{"secretRef": {"name": "aws"}}], [{"configMapRef": {"name": "night"}, "prefix": "N_"}]
    for mode, of_job in ("cronjob", shared + own), ("daemon", own):
        cluster.install("cronjob", mode=mode, allowPlainHttp=True, envFrom=shared, jobs={"sessions": {"envFrom": own}})
        check.same(cluster.job("sessions")["containers"][0]["envFrom"], of_job, f"envFrom of a job in mode {mode}")
    daemon = cluster.api.get("deployments", "drover")["spec"]["template"]["spec"]
    check.same(daemon["containers"][0]["envFrom"], shared, "envFrom of the daemon")
    check.that("envFrom" not in cluster.job("alerts")["containers"][0], "a client lacks the daemon's secrets")


def test_wrong_values(cluster):
    for values, named in (({"replicas": 2}, "config.state"), ({"image": {"tag": "latest"}}, "image.tag"),
                          ({"mode": "cronjob"}, "jobs"), ({"replica": 2}, "replica"),
                          ({"envFrom": [{"secret": "aws"}]}, "envFrom"), ({"allowPlainHttp": False}, "tlsSecret")):
        values = {"allowPlainHttp": True} | values
        check.that(named in cluster.api.helm("template", CHART, values=values, code=1).stderr, f"{values} is refused")


def main():
    skip_suite_if(why_no_bucket() or WHY_MISSING, "the Helm chart")
    with scratch_folder() as folder, contextlib.closing(Site(DROVER, folder)) as site:
        cluster = Cluster(site)
        with cluster.api:
            cluster.api.callback(cluster.stop_pods)
            cluster.api.prepare()
            for test in (test_the_example, test_an_upgrade, test_a_volume, test_variables_from_secrets,
                         test_wrong_values):
                test(cluster)
    return finish()


if __name__ == "__main__":
    sys.exit(main())

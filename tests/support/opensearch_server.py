#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Real OpenSearch and Elasticsearch servers on loopback, and a small client for them.

    opensearch_server.py [FLAVOUR]   prints its process number and URL, and serves until SIGTERM

OpenSearch comes from conda.sh. Elasticsearch is its makers' smallest distribution, which Maven fetches:

    opensearch_server.py install     fetches what only `make soak` needs

That one has logins, but no `_delete_by_query`, data streams, pipelines or joins.

DROVER_TEST_OPENSEARCH_PLUGINS and DROVER_TEST_OPENSEARCH_2_PLUGINS name a folder of installed plugins for that flavour,
such as `plugins` of the full distribution with only opensearch-job-scheduler and opensearch-index-management."""
import contextlib
import http.client
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import zipfile
from base64 import b64encode

from ports import reserve_ports

SUPPORT = pathlib.Path(__file__).resolve().parent
ELASTICSEARCH = "8.19.4"
USER, PASSWORD = "admin", "s3cret/pass"
START_SECONDS_MAX = 300
# A test's server lives for a minute, so the optimising compiler would cost more than it saves.
SHORT_LIVED = ["-Xms512m", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto"]
AS_SHIPPED = ["-Xms2g", "-Xmx2g", "-XX:+UseG1GC"]


def for_searchable_snapshots(flavour):
    """The settings of a node that can mount them."""
    role = {"opensearch": "warm", "opensearch-2": "search"}.get(flavour)
    return role and {"node.roles": ["cluster_manager", "data", "ingest", role], "node.search.cache.size": "100mb"}


def ask_script(*words):
    run = subprocess.run([SUPPORT / words[0], *words[1:]], capture_output=True, text=True)
    return run.returncode == 0, run.stdout.strip()


def elasticsearch_home():
    return pathlib.Path(ask_script("server_cache.sh")[1]) / f"elasticsearch-{ELASTICSEARCH}"


def why_missing(flavour="opensearch"):
    """None if it can be started. The flavours are opensearch, opensearch-2 and elasticsearch."""
    is_there, text = ask_script("conda.sh", "bin", "opensearch" if flavour == "elasticsearch" else flavour)
    if is_there and flavour == "elasticsearch" and not elasticsearch_home().exists():
        return "Elasticsearch is not installed; put mvn on PATH and run tests/support/opensearch_server.py install"
    return None if is_there else text


def install():
    subprocess.run([SUPPORT / "conda.sh", "install", "opensearch", "opensearch-2"], check=True)
    home = elasticsearch_home()
    if home.exists() or why_missing() or not shutil.which("mvn"):  # it runs on OpenSearch's Java
        return
    home.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=home.parent) as folder:
        subprocess.run(["mvn", "--quiet", "--batch-mode", "dependency:copy", f"-DoutputDirectory={folder}",
                        f"-Dartifact=org.elasticsearch.distribution.integ-test-zip:elasticsearch:{ELASTICSEARCH}:zip"],
                       cwd=folder, check=True)
        zipfile.ZipFile(next(pathlib.Path(folder).glob("*.zip"))).extractall(folder)
        for program in pathlib.Path(folder, home.name, "bin").iterdir():
            program.chmod(0o755)
        os.rename(f"{folder}/{home.name}", home)


class Refusal(Exception):
    pass


class Client:
    def __init__(self, port, login=None):
        self.port = port
        self.headers = {"Content-Type": "application/json"}
        if login:
            self.headers["Authorization"] = "Basic " + b64encode(":".join(login).encode()).decode()

    def send(self, method, path, body=None):
        """Returns the status and the bytes of the answer."""
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=600)) as connection:
            data = body if body is None or isinstance(body, (str, bytes)) else json.dumps(body)
            connection.request(method, path, data.encode() if isinstance(data, str) else data, self.headers)
            answer = connection.getresponse()
            return answer.status, answer.read()

    def call(self, method, path, body=None):
        status, text = self.send(method, path, body)
        if status >= 300:
            raise Refusal(f"{method} {path}: {status} {text[:2000]}")
        return json.loads(text)

    def bulk(self, lines, options="refresh=true"):
        text = "".join((line if isinstance(line, str) else json.dumps(line)) + "\n" for line in lines)
        answer = self.call("POST", f"/_bulk?{options}", text)
        if answer["errors"]:
            raise Refusal(str([item for item in answer["items"] if "error" in next(iter(item.values()))][:3]))


class Node(Client):
    def __init__(self, flavour, folder, ports, settings, jvm):
        is_elastic = flavour == "elasticsearch"
        super().__init__(ports[0], (USER, PASSWORD) if is_elastic else None)
        self.name = "elasticsearch" if is_elastic else "opensearch"
        self.url = f"{self.name}://{USER + '@' if is_elastic else ''}127.0.0.1:{self.port}"
        self.folder, self.process = pathlib.Path(folder), None
        prefix = pathlib.Path(ask_script("conda.sh", "bin", "opensearch" if is_elastic else flavour)[1]).parent
        source = elasticsearch_home() if is_elastic else prefix / "libexec/opensearch"
        for name in ("logs", "plugins", "tmp", "extensions"):
            (self.folder / name).mkdir(parents=True)
        shutil.copytree(source / "bin", self.folder / "bin")
        for name in ("lib", "modules", "agent"):
            if (source / name).exists():
                shutil.copytree(source / name, self.folder / name, copy_function=link_or_copy)
        if plugins := os.environ.get(f"DROVER_TEST_{flavour.upper().replace('-', '_')}_PLUGINS"):
            shutil.copytree(plugins, self.folder / "plugins", copy_function=link_or_copy, dirs_exist_ok=True)
        shutil.copytree(source / "config", self.folder / "config")
        needed = [line for line in (source / "config/jvm.options").read_text().splitlines()
                  if "javaagent" in line or "--add-" in line or "tmpdir" in line]
        (self.folder / "config/jvm.options").write_text("\n".join(jvm + needed) + "\n")
        settings = {"network.host": "127.0.0.1", "http.port": ports[0], "transport.port": ports[1],
                    "cluster.routing.allocation.disk.threshold_enabled": False,
                    "path.repo": str(self.folder / "tmp/snapshots"), **settings}
        (self.folder / f"config/{self.name}.yml").write_text(json.dumps(settings))
        own = "ES" if is_elastic else "OPENSEARCH"
        self.env = {"PATH": os.environ["PATH"], f"{own}_JAVA_HOME": str(prefix / "lib/jvm"),
                    f"{own}_TMPDIR": str(self.folder / "tmp"), "HOME": str(self.folder)}
        self.user = {"user": "nobody", "group": "nogroup", "extra_groups": []} if os.geteuid() == 0 else {}
        for path in [self.folder, *self.folder.iterdir(), *self.folder.glob("config/*")] if self.user else ():
            shutil.chown(path, "nobody", "nogroup")
        if is_elastic:
            subprocess.run([self.folder / "bin/elasticsearch-users", "useradd", USER, "-p", PASSWORD, "-r",
                            "superuser"], env=self.env, check=True, stdout=subprocess.DEVNULL, **self.user)

    def add_users(self, roles):
        """On Elasticsearch: one user for each role, with its name and the admin's password."""
        config = self.folder / "config"
        hashed = (config / "users").read_text().split()[0].partition(":")[2]
        (config / "roles.yml").write_text("".join(f"{name}: {json.dumps(role)}\n" for name, role in roles.items()))
        with open(config / "users", "a") as users, open(config / "users_roles", "a") as members:
            users.writelines(f"{name}:{hashed}\n" for name in roles)
            members.writelines(f"{name}:{name}\n" for name in roles)
        last, deadline = Client(self.port, (name := list(roles)[-1], PASSWORD)), time.monotonic() + START_SECONDS_MAX
        while b"names" not in last.send("GET", "/_security/user/_privileges")[1]:
            assert time.monotonic() < deadline, f"the server has not read the role {name}"
            time.sleep(0.2)

    def start(self):
        with open(self.folder / "output", "a") as log:
            self.process = subprocess.Popen([self.folder / "bin" / self.name], env=self.env, cwd=self.folder,
                                            stdout=log, stderr=log, stdin=subprocess.DEVNULL, start_new_session=True,
                                            **self.user)

    def wait(self, nodes=1):
        deadline = time.monotonic() + START_SECONDS_MAX
        while self.process.poll() is None and time.monotonic() < deadline:
            with contextlib.suppress(OSError, Refusal):
                return self.call("GET", f"/_cluster/health?wait_for_nodes={nodes}&wait_for_status=yellow&timeout=2s")
            time.sleep(0.2)
        raise RuntimeError(f"{self.name} did not start:\n" + (self.folder / "output").read_text()[-3000:])

    def kill(self):
        if self.process is not None and self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()


def link_or_copy(source, target):
    """The server follows no symbolic link out of its folder."""
    try:
        os.link(source, target)
    except OSError:
        shutil.copy(source, target)


@contextlib.contextmanager
def cluster(flavour="opensearch", count=1, settings=None, jvm=SHORT_LIVED):
    """Yields the list of its nodes."""
    ports = [reserve_ports(2) for _ in range(count)]
    names = [f"node-{n}" for n in range(count)]
    common = {"discovery.type": "single-node"} if count == 1 else {
        "discovery.seed_hosts": [f"127.0.0.1:{pair[1]}" for pair in ports],
        "cluster.initial_cluster_manager_nodes": names}
    if flavour == "elasticsearch":
        common |= {"xpack.security.enabled": True, "xpack.license.self_generated.type": "trial"}
    with tempfile.TemporaryDirectory(prefix="drover.") as folder, contextlib.ExitStack() as stack:
        os.chmod(folder, 0o755)
        nodes = [Node(flavour, f"{folder}/{name}", pair, {"node.name": name, **common, **(settings or {})}, jvm)
                 for name, pair in zip(names, ports)]
        for node in nodes:
            stack.callback(node.kill)
            node.start()
        for node in nodes:
            node.wait(count)
        yield nodes


def serve(flavour="opensearch"):
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    with cluster(flavour, settings=for_searchable_snapshots(flavour)) as (node,):
        print(os.getpid(), node.url, flush=True)
        signal.pause()


if __name__ == "__main__":
    install() if sys.argv[1:] == ["install"] else serve(*sys.argv[1:])

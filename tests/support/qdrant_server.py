#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Starts the `qdrant` on PATH: one server or a cluster, small, on loopback only and without telemetry.

    with Cluster(folder, peers=3) as cluster:
        cluster.peers[0].call("PUT", "/collections/c", {"vectors": {"size": 4, "distance": "Dot"}})

As a program it prints each peer's URL, gRPC port and storage folder, and serves until SIGTERM or SIGINT.
"""
import argparse
import ctypes
import json
import os
import pathlib
import shutil
import signal
import ssl
import subprocess
import urllib.error
import urllib.request

from ports import reserve_ports
from harness import wait_for

HOST = "127.0.0.1"
WAIT_S = 180
PR_SET_PDEATHSIG = 1
SETTINGS = {
    "telemetry_disabled": True,
    "service.host": HOST,
    "service.max_workers": 2,
    "service.enable_static_content": False,
    "storage.wal.wal_capacity_mb": 1,
    "storage.performance.max_search_threads": 1,
    "storage.performance.optimizer_cpu_budget": 1,
    "storage.optimizers.default_segment_number": 1,
    "storage.hnsw_index.max_indexing_threads": 1,
    "cluster.p2p.connection_pool_size": 1,
    "cluster.grpc_timeout_ms": 60000,
    "cluster.connection_timeout_ms": 10000,
}


def is_available():
    return shutil.which("qdrant") is not None


def wait_until(condition, what, limit_s=WAIT_S):
    """Returns the first true result of `condition`. A server that does not answer counts as false."""
    return wait_for(what, condition, limit_s, ignoring=OSError)


class Refused(OSError):
    """Qdrant answered with an error."""

    def __init__(self, status, text):
        super().__init__(f"HTTP {status}: {text}")
        self.status = status


def make_certificate(folder):
    """Returns the paths of an authority's certificate, and of a certificate and key for 127.0.0.1."""
    def request(name, *more):
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                        "-days", "30", "-subj", f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.pem", *more],
                       cwd=folder, check=True, capture_output=True)
    request("ca", "-addext", "keyUsage=keyCertSign")
    request("server", "-CA", "ca.pem", "-CAkey", "ca.key", "-addext", f"subjectAltName=IP:{HOST},DNS:localhost",
            "-addext", "basicConstraints=CA:FALSE")
    return [str(folder / name) for name in ("ca.pem", "server.pem", "server.key")]


class Peer:
    """One process. It keeps its ports and folder when it is started again, and dies with the thread that started it."""

    def __init__(self, cluster, folder, bootstrap):
        self.cluster, self.folder, self.bootstrap = cluster, folder, bootstrap
        self.storage, self.log = folder / "storage", folder / "log"
        self.port, self.grpc_port, self.p2p_port = reserve_ports(3)
        self.url = f"{'https' if cluster.ca_file else 'http'}://{HOST}:{self.port}"
        self.uri = f"http://{HOST}:{self.p2p_port}"
        self.process = None
        folder.mkdir(parents=True, exist_ok=True)

    @property
    def id(self):
        return json.loads((self.storage / "raft_state.json").read_text())["this_peer_id"]

    def launch(self, *words):
        settings = {**self.cluster.settings, "service.http_port": self.port, "service.grpc_port": self.grpc_port,
                    "cluster.p2p.port": self.p2p_port}
        environment = {name: value for name, value in os.environ.items() if not name.startswith("QDRANT")}
        for name, value in settings.items():
            text = value if isinstance(value, str) else json.dumps(value)
            environment["QDRANT__" + name.upper().replace(".", "__")] = text
        command = ["qdrant", "--disable-telemetry", *words]
        if settings["cluster.enabled"]:
            command += ["--uri", self.uri] + (["--bootstrap", self.bootstrap] if self.bootstrap else [])
        prctl = ctypes.CDLL(None).prctl
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                command, cwd=self.folder, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                preexec_fn=lambda: prctl(PR_SET_PDEATHSIG, signal.SIGKILL))

    def wait(self):
        """Waits until the peer answers. It may not know a leader yet."""
        def answers():
            assert self.process.poll() is None, f"Qdrant ended:\n{self.log.read_text()[-2000:]}"
            return self.request("GET", "/collections")[0] == 200
        wait_until(answers, self.url)

    def start(self):
        self.launch()
        self.wait()

    def stop(self, how=signal.SIGTERM):
        if self.process:
            self.process.send_signal(how)
            self.process.wait(WAIT_S)
            self.process = None

    def kill(self):
        self.stop(signal.SIGKILL)

    def request(self, method, path, body=None):
        """Returns the HTTP status and the body as text."""
        headers = {"Content-Type": "application/json"}
        if self.cluster.api_key:
            headers["api-key"] = self.cluster.api_key
        request = urllib.request.Request(self.url + path, None if body is None else json.dumps(body).encode(), headers,
                                         method=method)
        try:
            with self.cluster.opener.open(request, timeout=WAIT_S) as reply:
                return reply.status, reply.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()

    def call(self, method, path, body=None):
        """Returns the answer's "result", or raises Refused."""
        status, text = self.request(method, path, body)
        if status >= 300:
            raise Refused(status, text)
        answer = json.loads(text)
        return answer.get("result", answer)


class Cluster:
    """`peers=0` is one server without consensus, which cannot have shard keys. TLS covers HTTP and gRPC.
    `settings` are Qdrant's own, such as {"cluster.consensus.compact_wal_entries": 4}."""

    def __init__(self, folder, peers=1, api_key=None, tls=False, settings=None):
        self.folder = pathlib.Path(folder).resolve()
        self.folder.mkdir(parents=True, exist_ok=True)
        self.api_key, self.ca_file, self.peers = api_key, None, []
        self.settings = {**SETTINGS, "cluster.enabled": peers > 0, **(settings or {})}
        if api_key:
            self.settings["service.api_key"] = api_key
        if tls:
            self.ca_file, certificate, key = make_certificate(self.folder)
            self.settings.update({"service.enable_tls": True, "tls.ca_cert": self.ca_file, "tls.cert": certificate,
                                  "tls.key": key})
        self.opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}),
            urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=self.ca_file)))
        try:
            for _ in range(max(peers, 1)):
                self.add_peer()
        except BaseException:
            self.kill()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()

    @property
    def url(self):
        return self.running[0].url

    @property
    def running(self):
        return [peer for peer in self.peers if peer.process]

    def call(self, method, path, body=None):
        return self.running[0].call(method, path, body)

    def add_peer(self):
        peer = Peer(self, self.folder / f"peer{len(self.peers)}", self.running[0].uri if self.peers else None)
        self.peers.append(peer)
        peer.start()
        self.settle()
        return peer

    def settle(self):
        """Waits until the running peers are voters, follow one leader, and have applied the same entries."""
        def is_settled():
            views = [peer.call("GET", "/cluster")["raft_info"] for peer in self.running]
            return (all(view["leader"] and view["is_voter"] and not view["pending_operations"] for view in views)
                    and len({(view["leader"], view["commit"]) for view in views}) == 1)
        if self.settings["cluster.enabled"]:
            wait_until(is_settled, "the peers to agree")

    def wait_for_shards(self, collection):
        """Waits until every running peer sees all replicas as Active, and no transfer."""
        def is_active():
            views = [peer.call("GET", f"/collections/{collection}/cluster") for peer in self.running]
            states = {shard["state"] for view in views for shard in view["local_shards"] + view["remote_shards"]}
            return states <= {"Active"} and not any(view["shard_transfers"] for view in views)
        wait_until(is_active, f"the shards of {collection}")

    def start(self):
        stopped = [peer for peer in self.peers if not peer.process]
        for peer in stopped:
            peer.launch()
        for peer in stopped:
            peer.wait()
        self.settle()

    def stop(self, how=signal.SIGTERM):
        for peer in self.running:
            peer.process.send_signal(how)
        for peer in self.running:
            peer.process.wait(WAIT_S)
            peer.process = None

    def kill(self):
        self.stop(signal.SIGKILL)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", help="an empty folder for the peers' files")
    parser.add_argument("--peers", type=int, default=1, help="0: one server without consensus")
    parser.add_argument("--api-key")
    parser.add_argument("--tls", action="store_true", help="the authority's certificate is FOLDER/ca.pem")
    asked = parser.parse_args()
    with Cluster(asked.folder, asked.peers, asked.api_key, asked.tls) as cluster:
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM, signal.SIGINT})
        for peer in cluster.peers:
            print(peer.url, peer.grpc_port, peer.storage, flush=True)
        signal.sigwait({signal.SIGTERM, signal.SIGINT})


if __name__ == "__main__":
    main()

# SPDX-License-Identifier: Apache-2.0
"""Servers of Redis or Valkey for one test case, alone, as a cluster or with sentinels, and calls of drover."""
import json
import os
import subprocess
import tempfile

from ports import reserve_port
from redis_tool import Redis
from harness import start_command, until

WAIT_SECONDS_MAX = 120
READERS = {b"string": ("GET",), b"list": ("LRANGE", 0, -1), b"set": ("SMEMBERS",), b"hash": ("HGETALL",),
           b"zset": ("ZRANGE", 0, -1, "WITHSCORES"), b"stream": ("XRANGE", "-", "+")}


def wait_until(condition):
    until(condition, WAIT_SECONDS_MAX, pause=0.02, ignoring=(OSError, EOFError, RuntimeError))


def pairs(words):
    return dict(zip(words[::2], words[1::2]))


class Server:
    """Calling it sends a command; an error reply is raised."""

    def __init__(self, site, lines, is_sentinel=False):
        self.port, self.folder = reserve_port(), tempfile.mkdtemp(dir=site.folder)
        self.url = f"redis://127.0.0.1:{self.port}"
        self.command = [site.program, f"{self.folder}/conf", *["--sentinel"] * is_sentinel]
        own = [] if is_sentinel else ['save ""', "repl-diskless-sync-delay 0"]
        with open(self.command[1], "w", encoding="utf-8") as conf:
            print(f"port {self.port}", "bind 127.0.0.1", f"dir {self.folder}", *own, *lines, sep="\n", file=conf)
        site.servers.append(self)
        self.start()

    def connect(self):
        self.client = Redis(self.port, WAIT_SECONDS_MAX)
        return "LOADING" not in str(self.client.call("PING"))

    def start(self):
        self.process = subprocess.Popen(self.command, stdout=subprocess.DEVNULL)
        wait_until(self.connect)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def __call__(self, *words):
        return self.many([words])[0]

    def many(self, commands):
        replies = self.client.many(list(commands))
        for reply in replies:
            if isinstance(reply, RuntimeError):
                raise reply
        return replies

    def info(self):
        return dict(line.split(":", 1) for line in self("INFO", "all").decode().splitlines() if ":" in line)

    def leave_room(self, room_bytes):
        self("CONFIG", "SET", "maxmemory", int(self.info()["used_memory"]) + room_bytes)

    def contents(self):
        """Every key with its type, value and expiry, whatever the encoding. The marks of holds are left out."""
        keys = sorted(set(self.client.keys()) - {b"drover_holds"})
        kinds = self.many(("TYPE", key) for key in keys)
        values = self.many((READERS[kind][0], key, *READERS[kind][1:]) for key, kind in zip(keys, kinds))
        expiries = self.many(("PEXPIRETIME", key) for key in keys)
        return {key: (kind, set(value) if kind == b"set" else pairs(value) if kind == b"hash" else value, expiry)
                for key, kind, value, expiry in zip(keys, kinds, values, expiries)}

    def has_caught_up_with(self, primary):
        own, offset = self.info(), "master_repl_offset"
        return own.get("master_link_status") == "up" and own[offset] == primary.info()[offset]


class Site:
    def __init__(self, drover, program, folder):
        self.drover, self.program, self.folder = drover, program, folder
        self.servers, self.runs = [], []
        self.environment = {**os.environ, "DROVER_DATA": f"{folder}/data"}

    def close(self):
        for process in [server.process for server in self.servers] + self.runs:
            process.kill()
            process.wait()

    def server(self, *lines):
        return Server(self, lines)

    def sentinel(self, primary, *lines):
        return Server(self, [f"sentinel monitor stats 127.0.0.1 {primary.port} 1", *lines], is_sentinel=True)

    def cluster(self):
        """Two primaries with half of the slots each, and a replica of the first."""
        nodes = [self.server("cluster-enabled yes", "cluster-node-timeout 60000") for _ in range(3)]
        for i, node in enumerate(nodes):
            node.id = node("CLUSTER", "MYID")
            node("CLUSTER", "SET-CONFIG-EPOCH", i + 1)
        nodes[0]("CLUSTER", "ADDSLOTSRANGE", 0, 8191)
        nodes[1]("CLUSTER", "ADDSLOTSRANGE", 8192, 16383)
        for i, node in enumerate(nodes):
            node("CLUSTER", "MEET", "127.0.0.1", nodes[i - 1].port)
        wait_until(lambda: nodes[2]("CLUSTER", "REPLICATE", nodes[0].id))
        wait_until(lambda: all(b"cluster_state:ok" in node("CLUSTER", "INFO") and b"slave" in node("CLUSTER", "NODES")
                               for node in nodes))
        wait_until(lambda: nodes[2].has_caught_up_with(nodes[0]))
        return nodes

    def start(self, *words, **variables):
        self.runs.append(start_command([self.drover, *words, "--json"], self.environment, variables))
        return self.runs[-1]

    def finish(self, process, code=0):
        """Returns the JSON answer, if there is one. `messages` is standard error."""
        output, self.messages = process.communicate(timeout=WAIT_SECONDS_MAX)
        assert process.returncode == code, f"exit {process.returncode}: {output[-1500:]}{self.messages[-1500:]}"
        return json.loads(output) if output.strip() else None

    def run(self, *words, code=0, **variables):
        return self.finish(self.start(*words, **variables), code)

    def job(self, url, **more):
        path = f"{self.folder}/job.json"
        with open(path, "w", encoding="utf-8") as file:
            json.dump({"kind": "redis.purge-stats", "store": url, "services": ["7"], "allow_scan": True, **more}, file)
        return path

    def purge(self, url, code=0, fault="", **more):
        answer = self.run("run", self.job(url, **more), "--yes", code=code, DROVER_FAULT=fault)
        self.operation = answer and answer.get("id")
        return answer

    def rollback(self, *words, code=0, **variables):
        """Returns the counts: restored, conflicts, misfits."""
        answer = self.run("rollback", self.operation, "--yes", *words, code=code, **variables)
        return answer and tuple(answer["items"][name] for name in ("undone", "conflicts", "misfits"))

    def rejects(self):
        return self.run("report", self.operation)["conflict_list"]["first"]

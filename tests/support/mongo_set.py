# SPDX-License-Identifier: Apache-2.0
"""A MongoDB replica set on loopback, whose members can be killed and started again."""
import contextlib
import subprocess
from pathlib import Path

from conda import find_programs
from mongo_client import Client
from ports import reserve_port
from harness import wait_for

WAIT_S = 300


def find_mongod():
    """The program, or None."""
    folder = find_programs("mongodb").folder
    return folder and folder / "mongod"


class ReplicaSet:
    """A context manager. `url` names all members."""

    def __init__(self, folder, members, cache_gb=0.25):
        self.folder, self.cache_gb, self.program = Path(folder), cache_gb, find_mongod()
        self.ports = [reserve_port() for _ in range(members)]
        self.hosts = [f"127.0.0.1:{port}" for port in self.ports]
        self.url = f"mongodb://{','.join(self.hosts)}/?replicaSet=set"
        self.processes = {}

    def start(self, port):
        folder = self.folder / str(port)
        folder.mkdir(parents=True, exist_ok=True)
        self.processes[port] = subprocess.Popen(
            [self.program, "--replSet", "set", "--dbpath", folder, "--port", str(port), "--bind_ip", "127.0.0.1",
             "--nounixsocket", "--logpath", folder / "log", "--wiredTigerCacheSizeGB", str(self.cache_gb),
             "--oplogSize", "990", "--setParameter", "diagnosticDataCollectionEnabled=false",
             "--setParameter", "enableTestCommands=1"],
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def kill(self, port):
        self.processes[port].kill()
        self.processes[port].wait()

    def find(self, is_wanted, ports):
        """A connection to the first of these members whose greeting is wanted, with its `port`."""
        def look():
            for port in ports:
                with contextlib.suppress(OSError, EOFError, RuntimeError):
                    client = Client(port, timeout=WAIT_S)
                    client.port = port
                    if is_wanted(client.admin(isMaster=1)):
                        return client
                    client.close()
        return wait_for("a member of the replica set", look, WAIT_S)

    def primary(self):
        return self.find(lambda hello: hello["ismaster"], self.ports)

    def wait_for_all(self):
        for port in self.ports:
            self.find(lambda hello: hello["ismaster"] or hello.get("secondary"), [port]).close()

    def __enter__(self):
        with contextlib.ExitStack() as undo:
            undo.push(self)
            for port in self.ports:
                self.start(port)
            greeted = [self.find(lambda hello: True, [port]) for port in self.ports]
            greeted[0].admin(replSetInitiate={
                "_id": "set", "members": [{"_id": i, "host": host} for i, host in enumerate(self.hosts)],
                "settings": {"electionTimeoutMillis": 4000, "heartbeatIntervalMillis": 500}})
            self.wait_for_all()
            undo.pop_all()
        return self

    def __exit__(self, *_):
        for port in self.processes:
            self.kill(port)

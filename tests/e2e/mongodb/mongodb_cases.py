# SPDX-License-Identifier: Apache-2.0
"""Runs cases against a MongoDB cluster that the test starts itself, because the cases break it on purpose."""
import contextlib
import json
import os
import subprocess
from pathlib import Path

import paths  # noqa: F401
import mongo_tool
from harness import (DROVER, SUPPORT, attempt, choose, finish, run_command, scratch_folder, skip_suite_if,
                     start_command, until)

SERVER_SCRIPT = SUPPORT / "mongo_server.sh"
TENANT, STATUS = "acme", "alcatraz"
WAIT_S = 300


def wait_for(what, condition):
    until(condition, WAIT_S, pause=0.5, what=what)


class FailPoint:
    """A fail point of one server. It is on inside a `with` block, or between on() and off()."""

    def __init__(self, server, name, mode="alwaysOn", **data):
        self.server, self.name, self.mode, self.data = server, name, mode, data
        self.entered_before = None
        self.hits = 0

    def on(self):
        self.entered_before = self.server.admin(configureFailPoint=self.name, mode=self.mode, data=self.data)["count"]
        return self

    def off(self):
        if self.entered_before is not None:
            self.hits += self.server.admin(configureFailPoint=self.name, mode="off")["count"] - self.entered_before
            self.entered_before = None

    def wait_until_hit(self):
        self.server.admin(waitForFailPoint=self.name, timesEntered=self.entered_before + 1, maxTimeMS=WAIT_S * 1000)

    __enter__ = on

    def __exit__(self, *_):
        self.off()


class Cluster:
    """Connections to the router and to the primaries of the shards a and b."""

    def __init__(self, address, key):
        self.address, self.key = address, key
        self.router = self.connect(address)
        self.members = {shard["_id"]: shard["host"].split("/")[1].split(",")
                        for shard in self.router.find("config", "shards")}
        self.primary = {name: self.connect(hosts[0]).admin(isMaster=1)["primary"]
                        for name, hosts in self.members.items()}
        self.a, self.b = self.connect(self.primary["a"]), self.connect(self.primary["b"])

    def connect(self, address):
        client = mongo_tool.connect(address)
        if self.key:
            client.log_in("admin", "__system", self.key)
        return client

    def left(self, *collections):
        return mongo_tool.left(self.router, TENANT, collections)

    def digest(self, collection=None):
        return mongo_tool.digest(self.router, TENANT, collection)

    def status_documents(self, collection):
        """Maps each shard to "STATUS DELETED/TOTAL CHUNKS/TOTAL ERROR"."""
        lines = (line.split(" ", 2) for line in mongo_tool.status(self.router, STATUS, TENANT))
        return {shard: rest for name, shard, rest in lines if name == collection}

    def forget_status_documents(self):
        mongo_tool.clear(self.router, STATUS, f"{TENANT}_decomm_status_tracking")


class Drover:
    """The program, with a data folder and a log of its own."""

    def __init__(self, program, folder):
        self.program, self.folder = program, folder
        self.background = None
        folder.mkdir()

    def command(self, *words):
        return [self.program, "--data", self.folder / "data", *words]

    def run(self, *words, exit_code=0, **how):
        return run_command(self.command(*words), exit_code, **how)

    def json(self, *words, **how):
        return json.loads(self.run(*words, "--json", **how).stdout)

    def drop(self, uri, **keys):
        """Writes a configuration file, and returns the words of its dry run."""
        path = self.folder / "drop.json"
        path.write_text(json.dumps({"mongo_uri": uri, "tenant_db_name": TENANT, "rebalance_check_seconds": 1,
                                    "log_file": str(self.folder / "log"), "log_level": "DEBUG", **keys}))
        path.chmod(0o600)
        return "mongodb", "drop", "--config", path

    def live(self, uri, **keys):
        return *self.drop(uri, **keys), "--live", "--yes", "--quiet"

    def roll_back(self):
        self.run("rollback", "1", "--yes", "--quiet")

    def log(self):
        return (self.folder / "log").read_text()

    def items_done(self):
        return self.json("status", "1")["items"]["done"]

    def start(self, *words):
        with open(self.folder / "output", "w") as output:
            self.background = start_command(self.command(*words), stdout=output, stderr=output)

    def ending(self):
        return f"exit {self.background.returncode}: {(self.folder / 'output').read_text()}"

    def finish(self, exit_code=0):
        assert self.background.wait(WAIT_S) == exit_code, self.ending()

    def kill(self):
        if self.background:
            self.background.kill()
            self.background.wait()

    def wait_until_explained(self, name, **fields):
        """Waits until `explain --json` has these fields, and its sentences contain the name."""
        def is_explained():
            assert self.background.poll() is None, f"drover ended before explain named {name}: {self.ending()}"
            answer = json.loads(self.run("explain", "1", "--json", exit_code=None).stdout or "{}")
            return fields.items() <= answer.items() and any(name in line for line in answer["explanation"])
        wait_for(f"explain to name {name}", is_explained)


@contextlib.contextmanager
def started_cluster(folder, settings):
    environment = {**os.environ, **{f"DROVER_TEST_MONGODB_{name}": value for name, value in settings.items()}}
    try:
        output = subprocess.check_output([SERVER_SCRIPT, "start", folder], env=environment, text=True)
        yield Cluster(output.split("ROUTER=")[1].strip(), settings.get("KEY"))
    finally:
        subprocess.run([SERVER_SCRIPT, "stop", folder], check=True)


def with_drover(name, case, folder, *args):
    """Runs one case, whose last argument is a Drover in this new folder."""
    drover = Drover(DROVER, folder)
    attempt(name, case, *args, drover)
    drover.kill()


def main(cases, prepare, **settings):
    """`cases` maps names to functions of a Cluster and a Drover.

    prepare(cluster) runs once. `settings` are the DROVER_TEST_MONGODB_ variables of mongo_server.sh."""
    os.environ.pop("DROVER_TEST_MONGODB_URI", None)
    available = run_command([SERVER_SCRIPT, "available"], code=None)
    skip_suite_if(available.returncode and available.stdout.strip(), "MongoDB", len(choose(cases)))
    with scratch_folder() as top, started_cluster(Path(top, "server"), settings) as cluster:
        prepare(cluster)
        for number, (name, case) in enumerate(choose(cases).items()):
            with_drover(name, case, Path(top, str(number)), cluster)
    return finish()

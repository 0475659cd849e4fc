#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A real MongoDB cluster for a C test program: mongo_real.py SHARD,SHARD

Each line of standard input names the oldest version that a test can use.
It then empties the cluster and prints its ports, or "none" without such a mongod and mongos on
PATH. The cluster is always its own, and is stopped at the end of the input. The adapter talks to the router. Tests
set the stage through "control_port", which adds the stand-in's fill, layout and digest to the router's commands.
"""
import json
import os
import shutil
import subprocess
import sys
import tempfile
import types

sys.dont_write_bytecode = True
HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, HERE)

import mongo_tool  # noqa: E402
from mongo_standin import filled, listen  # noqa: E402


class Stage:
    connections = 0

    def __init__(self, address):
        self.router = mongo_tool.connect(address)

    def answer(self, node, db, body):
        c = self.router
        if "standin" in body:
            return {**self.control(body), "ok": 1.0}
        body = {k: v for k, v in body.items() if k not in ("client", "$clusterTime")}
        if "moveChunk" in body:
            body["_waitForDelete"] = True  # as on the stand-in, the chunk can move back at once
            self.close_cursors(body["moveChunk"])
        reply = c.call(db, body)
        if body.get("numInitialChunks") == 1:
            self.merge(body["shardCollection"])
        return reply

    def close_cursors(self, ns):
        """The donor deletes its copy only after older cursors have closed, and a test cannot close them meanwhile."""
        db, name = ns.split(".", 1)
        pipeline = [{"$currentOp": {"localOps": True, "idleCursors": True}},
                    {"$match": {"type": "idleCursor", "ns": ns}}]
        for op in self.router.all("admin", {"aggregate": 1, "pipeline": pipeline, "cursor": {}}):
            self.router.run(db, {"killCursors": name, "cursors": [op["cursor"]["cursorId"]]})

    def merge(self, ns):
        """8.0 ignores numInitialChunks and gives each shard one chunk."""
        found = mongo_tool.chunks(self.router, ns)
        if len(found) > 1:
            for d in found:
                self.router.admin(moveChunk=ns, bounds=[d["min"], d["max"]], to=found[0]["shard"], _waitForDelete=True)
            self.router.admin(mergeChunks=ns, bounds=[found[0]["min"], found[-1]["max"]])

    def control(self, body):
        if "fill" in body:
            self.router.insert(*body["fill"]["ns"].split(".", 1), list(filled(body["fill"])))
            return {}
        if "layout" in body:
            return {"chunks": mongo_tool.chunks(self.router, body["layout"])}
        db, _, only = body["digest"].partition(".")
        return {"digest": {f"{db}.{name}": {"count": count, "sha256": sha}
                           for name, (count, sha) in mongo_tool.digest(self.router, db, only or None).items()}}

    def empty(self):
        for d in self.router.find("config", "databases"):
            self.router.run(d["_id"], {"dropDatabase": 1})


def serve(address):
    stage, node = Stage(address), types.SimpleNamespace()
    listen(stage, node, "127.0.0.1", 0)
    shards = {d["_id"]: int(d["host"].rsplit(":", 1)[1]) for d in stage.router.find("config", "shards")}
    ports = {"port": int(address.rsplit(":", 1)[1]), "control_port": node.port, "shard_ports": shards}
    info = stage.router.admin(buildInfo=1)
    print("mongodb: real", info["version"], file=sys.stderr)
    for oldest in sys.stdin:
        stage.empty()
        is_new_enough = info["versionArray"] >= [int(part) for part in oldest.split(".")[:2]]
        print(json.dumps(ports) if is_new_enough else "none", flush=True)


def main():
    if not (shutil.which("mongod") and shutil.which("mongos")):
        for _ in sys.stdin:
            print("none", flush=True)
        return
    os.environ.pop("DROVER_TEST_MONGODB_URI", None)  # somebody's cluster must never be emptied
    script = os.path.join(HERE, "mongo_server.sh")
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        try:
            said = subprocess.check_output([script, "start", folder, *sys.argv[1].split(",")], text=True)
            serve(said.split("ROUTER=")[1].strip())
        finally:
            subprocess.run([script, "stop", folder], check=True)


if __name__ == "__main__":
    main()

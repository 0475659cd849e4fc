#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: soak-only=test_mongodb_faults short='--random 12' parts=3 long='--random 334 --long --seed {seed}'
"""crash.py's trials on MongoDB: kill at every fault point and at random moments, go on, compare.

usage: crash_mongodb.py BUILD [--random N] [--documents N] [--seed N] [--only POINT] [--long]

Three jobs take turns: a database is emptied; emptied and dropped, with balancing stopped meanwhile; one of its
collections loses what a filter selects, with a temporary index. One cluster of support/mongo_server.sh
serves all trials: each puts its documents back where they were, by the rollback that is tested. The tests' own client
checks the results.

Each fault point kills when it is first passed. Those around MongoDB's own writes also kill at a later passing; with
--long all do, and each job meets all kinds of collections instead of two.
"""
import argparse
import os
import shutil
import subprocess
import sys

sys.dont_write_bytecode = True
HERE = os.path.dirname(os.path.abspath(__file__))
SUPPORT = os.path.join(HERE, "..", "support")
sys.path.insert(0, HERE)
sys.path.insert(0, SUPPORT)
import crash  # noqa: E402
import mongo_tool  # noqa: E402
from crash import kill_at_points, kill_at_random, learn_points  # noqa: E402
from harness import Failed, finish, skip_suite_if, until  # noqa: E402

SERVER_SCRIPT = os.path.join(SUPPORT, "mongo_server.sh")
TENANT, OTHER_TENANT, NEIGHBOUR, STATUS = (f"{name}_crash_drover" for name in ("acme", "initech", "globex", "status"))
KINDS = ("drop", "tables", "purge")
# There is no view, which would keep a database from being dropped.
COLLECTIONS = {TENANT: ("hashed", "mixed"), OTHER_TENANT: ("compound", "plain"), NEIGHBOUR: ("hashed",)}
ALL_COLLECTIONS = ("ranged", "hashed", "compound", "mixed", "plain")
LOCAL_POINTS = ("queue.", "archive.", "worker.")  # in the data folder, the same for every store
PURGED = {"v": {"$lt": 2}, "k": {"$lt": 60}}
JOBS = {
    "drop": f'"status_database": "{STATUS}"',
    "tables": '"drop_when_empty": true, "stop_balancer": true',
    "purge": '"collections": ["hashed"], "temp_index": true, "filter": {"v": {"$lt": 2}, "k": {"$lt": 60}}',
}


class Bench:
    """The cluster, the sample database and its neighbour."""
    kinds = KINDS

    def trial(self, kind, irreversible=False):
        return Trial(self, kind, irreversible)

    def __init__(self, build, documents, is_long):
        self.drover = os.path.join(build, "drover")
        self.documents = documents
        self.collections = dict.fromkeys(COLLECTIONS, ALL_COLLECTIONS) if is_long else COLLECTIONS
        self.batch = 10 if is_long else 15
        self.top = self.place = crash.folder()
        self.server = os.path.join(self.top, "server")
        self.where = self.client = None
        self.whole = {}

    def start(self):
        started = subprocess.check_output([SERVER_SCRIPT, "start", self.server], text=True)
        self.where = dict(line.split("=", 1) for line in started.splitlines())
        self.client = mongo_tool.connect(self.where["ROUTER"])
        for name in COLLECTIONS:
            self.renew(name)

    def renew(self, name):
        mongo_tool.make_world(self.client, name, self.documents, self.collections[name])
        self.whole[name] = mongo_tool.digest(self.client, name)

    def restore(self, name):
        """After an irreversible or failed trial, new documents are often enough."""
        now = mongo_tool.digest(self.client, name)
        if now != self.whole[name] and now.keys() == self.whole[name].keys():
            mongo_tool.refill(self.client, name, self.documents, self.collections[name])
            now = mongo_tool.digest(self.client, name)
        if now != self.whole[name]:
            self.renew(name)

    def stop(self):
        if self.client and self.where["KIND"] == "given":
            for name in (*COLLECTIONS, STATUS):
                self.client.run(name, {"dropDatabase": 1})
        subprocess.run([SERVER_SCRIPT, "stop", self.server], check=False)
        shutil.rmtree(self.top, ignore_errors=True)


class Trial(crash.Trial):
    """One data folder, one operation; the documents are there from the trial before, or anew."""

    def __init__(self, bench, kind="drop", irreversible=False):  # pylint: disable=super-init-not-called
        self.bench = bench
        self.kind = kind
        self.is_irreversible = irreversible
        self.dir = os.path.join(bench.top, "trial")
        shutil.rmtree(self.dir, ignore_errors=True)
        os.mkdir(self.dir)
        self.data = os.path.join(self.dir, "data")
        self.job = os.path.join(self.dir, "job.json")
        self.tenant = OTHER_TENANT if kind == "tables" else TENANT
        mongo_tool.clear(bench.client, STATUS, self.tenant + "_decomm_status_tracking")
        bench.restore(self.tenant)
        self.whole = bench.whole[self.tenant]
        with open(self.job, "w", encoding="utf-8") as f:
            f.write('{"kind": "mongodb.drop", %s, "store": "%s", "database": "%s", "irreversible": %s,'
                    ' "tuning": {"batch_items_min": %d, "batch_items_max": %d}}'
                    % (JOBS[kind], bench.where["URI"], self.tenant, "true" if irreversible else "false",
                       bench.batch, bench.batch))

    def finish(self, process):
        """The server finishes a delete whose client was killed. One that ends after the next drover has looked at
        its batch is not counted (docs/guides/mongodb.md), so the exact counts here need it to end first."""
        code, out = super().finish(process)
        pipeline = [{"$currentOp": {"localOps": True, "idleConnections": True}}, {"$match": {"appName": "drover"}}]
        if code < 0:
            until(lambda: not self.bench.client.all("admin", {"aggregate": 1, "pipeline": pipeline, "cursor": {}}),
                  crash.TRIAL_SECONDS_MAX, pause=0.01, what="the router to close the connections of a killed drover")
        return code, out

    def run_whole(self):
        self.run_once()

    def now(self):
        return mongo_tool.digest(self.bench.client, self.tenant)

    def check_gone(self):
        now = self.now()
        if self.kind == "tables" and now:
            raise Failed(f"not dropped: {sorted(now)}")
        if self.kind == "drop" and any(count for count, _ in now.values()):
            raise Failed(f"documents are left: {now}")
        if self.kind == "purge":
            if self.bench.client.find(self.tenant, "hashed", PURGED):
                raise Failed("what the filter selects is left")
            if now["hashed"][0] != self.whole["hashed"][0] - 60:
                raise Failed(f"{now['hashed'][0]} documents stay, not all that the filter does not select")
            if {k: v for k, v in now.items() if k != "hashed"} != \
                    {k: v for k, v in self.whole.items() if k != "hashed"}:
                raise Failed("another collection was touched")
        self.check_tidy()
        self.check_counts()
        self.check_neighbour("")

    def check_counts(self):
        """The status documents have every document once; without an archive nobody can tell afterwards what
        the batches erased that were under way at a kill."""
        if self.kind != "drop":
            return
        tracking = self.bench.client.find(STATUS, self.tenant + "_decomm_status_tracking")
        total = sum(d["total_deleted"] for d in tracking)
        want = sum(count for count, _ in self.whole.values())
        is_short = total < want and not self.is_irreversible
        if total > want or is_short or any(d["status"] != "completed" for d in tracking):
            raise Failed(f"status documents count {total} of {want}")

    def check_neighbour(self, how):
        if mongo_tool.digest(self.bench.client, NEIGHBOUR) != self.bench.whole[NEIGHBOUR]:
            raise Failed("the neighbour was touched" + how)

    def check_tidy(self):
        for entry in self.bench.client.find("config", "collections"):
            if str(entry["_id"]).startswith(self.tenant + ".") and not entry.get("dropped") and entry.get("noBalance"):
                raise Failed(f"{entry['_id']} is still kept from being balanced")
        for info in self.bench.client.all(self.tenant, {"listCollections": 1}):
            for index in self.bench.client.all(self.tenant, {"listIndexes": info["name"]}):
                if index["name"].startswith("drover"):
                    raise Failed("a temporary index was left behind")

    def check_back(self):
        self.check_tidy()
        now = self.now()
        if now != self.whole:
            differ = [k for k in sorted(set(now) | set(self.whole)) if now.get(k) != self.whole.get(k)]
            raise Failed(f"the rollback did not restore byte for byte: {differ}")
        self.check_neighbour(" by the rollback")


def main():
    p = argparse.ArgumentParser()
    p.add_argument("build")
    p.add_argument("--random", type=int, default=40)
    p.add_argument("--documents", type=int, default=90)
    p.add_argument("--seed", type=int, default=1)
    p.add_argument("--only")
    p.add_argument("--long", action="store_true")
    args = p.parse_args()
    available = subprocess.run([SERVER_SCRIPT, "available"], capture_output=True, text=True, check=False)
    skip_suite_if(available.returncode and available.stdout.strip(), "crash_mongodb")
    kills = 0
    bench = Bench(os.path.abspath(args.build), args.documents, args.long)
    lanes = [bench]
    try:
        bench.start()
        print(f"crash: mongodb {bench.where['KIND']}")
        points, took = {}, {}
        for kind in KINDS:
            points[kind], took[kind] = learn_points(lanes[0], kind)
        print(f"crash: {len(points['drop'][0])} fault points in a run, {len(points['drop'][1])} in a rollback")
        beyond = {kind: [points[kind][i] - points["drop"][i] for i in (0, 1)] for kind in KINDS if kind != "drop"}
        for kind, where, later in (("drop", points["drop"], 4), ("tables", beyond["tables"], 2),
                                   ("purge", beyond["purge"], 2)):
            again = [{p for p in found if args.long or not p.startswith(LOCAL_POINTS)} for found in where]
            for chosen, nth in ((where, 1), (again, later)):
                kills += kill_at_points(lanes, kind, chosen, args.only, [nth], paired=True)
        killed = kill_at_random(lanes, args.seed, took, 0 if args.only else args.random)
        print(f"crash: {kills + killed} kills, {killed} of them at random (seed {args.seed})")
    finally:
        bench.stop()
    return finish()


if __name__ == "__main__":
    sys.exit(main())

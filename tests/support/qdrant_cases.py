# SPDX-License-Identifier: Apache-2.0
"""Runs cases against a Qdrant: three real peers if `qdrant` is on PATH. The program's arguments are BUILD [NAME...]"""
import json
import os
import subprocess
import sys
import tempfile
import traceback

from qdrant_standin import Qdrant

DROVER = os.path.join(os.path.abspath(sys.argv[1]), "drover")
KEY = "s3cret-key"
INPUT, REFUSED, NO_ACCESS, PAUSED, BLOCKED, NOT_FOUND, KILLED = 4, 3, 5, 8, 9, 11, -9
PLAIN = {"vectors": {"size": 4, "distance": "Dot"}}
cases = []


def case(function):
    cases.append(function)


def real_case(function):
    function.needs_real = True
    cases.append(function)


def make_points(count, first=0):
    return [{"id": n, "vector": [n / 4, 1.5, -2.0, 0.125], "payload": {"tenant": "other" if n % 3 else "acme", "n": n}}
            for n in range(first, first + count)]


class Site:
    """One case's collection, named after the case, and its data folder."""

    def __init__(self, server, folder, name):
        self.server, self.name, self.data = server, name, f"{folder}/{name}"
        server.before = lambda *_: None

    def create(self, config=PLAIN, points=None, name=None, keys=()):
        name = name or self.name
        extra = {"sharding_method": "custom", "shard_number": 1} if keys else {"shard_number": 2}
        self.server.call("PUT", f"/collections/{name}",
                         {**config, **extra, "replication_factor": 2 if self.server.cluster else 1})
        for key in keys:
            self.server.call("PUT", f"/collections/{name}/shards", {"shard_key": key})
        if self.server.cluster:
            self.server.cluster.wait_for_shards(name)
        for key in (keys or [None]) if points != [] else []:
            self.put(points or make_points(90), name, key)
        return self.points(name)

    def put(self, points, name=None, key=None):
        self.server.call("PUT", f"/collections/{name or self.name}/points?wait=true",
                         {"points": points, **({} if key is None else {"shard_key": key})})

    def alias(self, alias, name):
        self.server.call("POST", "/collections/aliases",
                         {"actions": [{"create_alias": {"alias_name": alias, "collection_name": name}}]})

    def points(self, name=None):
        return self.server.points(name or self.name)

    def drover(self, *words, code=0, **variables):
        run = subprocess.run([DROVER, "--data", self.data, *words], capture_output=True, text=True, timeout=300,
                             env={**os.environ, "QDRANT_API_KEY": KEY, **variables})
        assert run.returncode == code, f"{words}: exit {run.returncode}\n{run.stdout}{run.stderr}"
        assert KEY not in run.stdout + run.stderr
        return run

    def json(self, *words, **more):
        return json.loads(self.drover(*words, "--json", **more).stdout)

    def roll_back(self, *words, **more):
        return self.drover("rollback", "1", "--yes", *words, **more)

    def once(self, method, route, action):
        """Calls `action(body)` before the first such request, and gives its result to the front."""
        def before(seen_method, path, body):
            if seen_method == method and path.partition("?")[0].endswith(route):
                self.server.before = lambda *_: None
                return action(body)
        self.server.before = before


def main(site_class):
    counts = dict.fromkeys(("passed", "failed", "skipped"), 0)
    with tempfile.TemporaryDirectory() as folder, Qdrant(DROVER, folder + "/server", peers=3, api_key=KEY) as server:
        for function in cases:
            name = function.__name__
            if not any(word in name for word in sys.argv[2:] or [""]):
                continue
            if hasattr(function, "needs_real") and not server.cluster:
                print(f"SKIP {name}: qdrant is not on PATH")
                counts["skipped"] += 1
                continue
            try:
                function(site_class(server, folder, name))
                counts["passed"] += 1
            except Exception:
                counts["failed"] += 1
                print(f"FAIL {name}\n{traceback.format_exc()}", flush=True)
    print(", ".join(f"{count} {word}" for word, count in counts.items()))
    return int(counts["failed"] > 0)

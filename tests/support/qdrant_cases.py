# SPDX-License-Identifier: Apache-2.0
"""Runs cases against a Qdrant: three real peers if `qdrant` is on PATH. The program's arguments are BUILD [NAME...]"""
import contextlib
import json

import qdrant_server
from qdrant_standin import Qdrant
from harness import DROVER, is_chosen, run_drover, run_each, scratch_folder, skip

KEY = "s3cret-key"
NO_ACCESS, PAUSED = 5, 8
PLAIN = {"vectors": {"size": 4, "distance": "Dot"}}
cases = []
case = cases.append


def real_case(function):
    if qdrant_server.is_available():
        cases.append(function)
    elif is_chosen(function.__name__):
        skip(function.__name__, "qdrant is not on PATH")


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
        run = run_drover(self.data, *words, code=code, variables={"QDRANT_API_KEY": KEY, **variables})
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
    with scratch_folder() as folder, Qdrant(DROVER, folder + "/server", peers=3, api_key=KEY) as server:
        return run_each(cases, lambda name: contextlib.nullcontext(site_class(server, folder, name)))

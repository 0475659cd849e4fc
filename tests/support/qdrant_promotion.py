# SPDX-License-Identifier: Apache-2.0
"""What the tests of `drover qdrant promote` share: running drover, and a filled collection."""
import json
import random
import uuid

from harness import run_command

NO_ACCESS = 5
NAME = "articles"
PATH = f"/collections/{NAME}"


def options(name, values):
    return [word for value in values for word in (name, str(value))]


class Operator:
    """Runs drover with one data folder. Each call checks the exit code, and returns the JSON of a success."""

    def __init__(self, drover, data, name=NAME):
        self.drover, self.data, self.name, self.errors = drover, data, name, ""

    def run(self, *words, code=0, naming=(), environment=None, **how):
        done = run_command([self.drover, "--data", self.data, "--json", "--yes", *words], code, variables=environment,
                           **how)
        self.errors, self.code = done.stderr, done.returncode
        assert all(str(name) in done.stdout + done.stderr for name in naming), (naming, done.stdout, done.stderr)
        return json.loads(done.stdout) if done.returncode == 0 and done.stdout else None

    def command(self, *words, **how):
        return self.run("qdrant", "promote", "--collection", self.name, *words, **how)

    def promote(self, storages, *words, **how):
        return self.command(*options("--storage", storages), *words, **how)

    def ask(self, urls, *words, **how):
        return self.command(*options("--url", urls), *words, **how)


def make_points(count, seed=5):
    """Small numbers, the largest numbers and UUIDs as ids."""
    chance = random.Random(seed)
    ids = [2**64 - 1, 2**63] + [str(uuid.UUID(int=chance.getrandbits(128))) for _ in range(count // 4)]
    ids += range(count - len(ids))
    return [{"id": one, "vector": [chance.randrange(-4096, 4096) / 64 for _ in range(4)], "payload": {"n": n % 7}}
            for n, one in enumerate(ids)]


def fill(cluster, count=200, shards=3, replicas=2):
    cluster.call("PUT", PATH, {"vectors": {"size": 4, "distance": "Dot"}, "shard_number": shards,
                               "replication_factor": replicas, "write_consistency_factor": 1})
    cluster.wait_for_shards(NAME)
    cluster.call("PUT", PATH + "/points?wait=true", {"points": make_points(count)})
    cluster.settle()

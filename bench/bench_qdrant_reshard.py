#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The copy of `drover qdrant reshard` against Qdrant's migration tool, on three peers with two replicas of each shard.
bench_qdrant_reshard.py DROVER DIR POINTS ROUNDS [DIMENSIONS]
It needs `qdrant` on PATH. QDRANT_MIGRATION names the tool's program.
Vectors are not indexed, which would cost both the same."""
import json
import os
import pathlib
import random
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests/support"))
from qdrant_server import HOST, Cluster, is_available  # type: ignore[import-not-found]  # noqa: E402

SHARDS = 3
TOOL_BATCHES = (50, 500)  # its default, and one that is faster
COPY_STEPS = 2  # create and copy
PAUSED = 8


def create(cluster: Any, name: str, dimensions: int, **more: str) -> None:
    cluster.call("PUT", f"/collections/{name}?timeout=60", {
        "vectors": {"size": dimensions, "distance": "Cosine"}, "shard_number": SHARDS, "replication_factor": 2,
        "optimizers_config": {"indexing_threshold": 0}, **more})
    cluster.wait_for_shards(name)


def fill(cluster: Any, count: int, dimensions: int) -> None:
    chance = random.Random(1)
    create(cluster, "source", dimensions)
    for first in range(0, count, 500):
        cluster.call("PUT", "/collections/source/points?wait=true", {"points": [
            {"id": n, "vector": [round(chance.random() - 0.5, 4) for _ in range(dimensions)],
             "payload": {"tenant": f"t{n % 20}", "text": f"{n:0200}"}} for n in range(first, min(first + 500, count))]})


def run(command: list[str], code: int = 0) -> float:
    """Returns the peak memory in MiB. A child of this process would begin with the peak of its parent."""
    ended = subprocess.run(["time", "-q", "-f", "%M", *command], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
                           text=True)
    assert ended.returncode == code, ended.stderr
    return int(ended.stderr.split()[-1]) / 1024


def copy_by_tool(cluster: Any, tool: str, dimensions: int, batch: int) -> tuple[float, float]:
    url = f"http://{HOST}:{cluster.peers[0].grpc_port}"
    begin = time.monotonic()
    create(cluster, "target", dimensions, sharding_method="custom")
    memory = run([tool, "qdrant", "--source.url", url, "--source.collection", "source", "--target.url", url,
                  "--target.collection", "target", "--target.shard-key", "default", "--migration.restart",
                  "--migration.batch-size", str(batch)])
    return time.monotonic() - begin, memory


def copy_by_drover(cluster: Any, drover: list[str]) -> tuple[float, float, float]:
    """Returns the seconds of the copy with its plan, those of the comparison, and the peak memory."""
    begin = time.monotonic()
    memory = run([*drover, "qdrant", "reshard", "--url", cluster.url, "--collection", "source", "--into", "target",
                  "--alias", "live", "--yes", "--quiet"], PAUSED)
    whole = time.monotonic() - begin
    steps = json.loads(subprocess.check_output([*drover, "steps", "1", "--json"]))
    comparison = sum(step["duration_ms"] for step in steps[COPY_STEPS:]) / 1000
    return whole - comparison, comparison, memory


def main() -> None:
    count, rounds = int(sys.argv[3]), int(sys.argv[4])
    dimensions = int(sys.argv[5]) if len(sys.argv) > 5 else 384
    tool = os.environ.get("QDRANT_MIGRATION")
    if not is_available() or not shutil.which("time"):
        print("SKIP: qdrant and GNU time must be on PATH")
        return
    if not tool:
        print("SKIP the migration tool: QDRANT_MIGRATION is not set")
    results: dict[str, list[tuple[float, float]]] = {}
    with tempfile.TemporaryDirectory(dir=sys.argv[2]) as top, Cluster(top, peers=3) as cluster:
        def record(way: str, seconds: float, memory: float) -> None:
            results.setdefault(way, []).append((seconds, memory))
            assert cluster.call("POST", "/collections/target/points/count", {"exact": True})["count"] == count

        fill(cluster, count, dimensions)
        for n in range(rounds):
            seconds, comparison, memory = copy_by_drover(cluster, [sys.argv[1], "--data", f"{top}/data{n}"])
            record("drover, copy", seconds, memory)
            record("drover, comparison", comparison, memory)
            cluster.call("DELETE", "/collections/target?timeout=60")
            for batch in TOOL_BATCHES if tool else ():
                record(f"migration, batches of {batch}", *copy_by_tool(cluster, str(tool), dimensions, batch))
                cluster.call("DELETE", "/collections/target?timeout=60")
    for way, runs in results.items():
        seconds = statistics.median(own for own, _ in runs)
        ratio = statistics.median(own / copy for (own, _), (copy, _) in zip(runs, results["drover, copy"]))
        print(f"{way:28}{seconds:8.2f} s {count / seconds:9.0f} points/s {ratio:6.2f} times the time of drover's copy"
              f"{max(memory for _, memory in runs):6.0f} MiB")


if __name__ == "__main__":
    main()

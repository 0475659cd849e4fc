#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A promotion in place on three real peers, with no points and with many. The time is that of the whole command.
bench_qdrant_promote.py DROVER DIR POINTS ROUNDS"""
import json
import pathlib
import random
import statistics
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "tests/support"))
import qdrant_server  # type: ignore[import-not-found]  # noqa: E402

PEERS, SHARDS, DIMENSIONS, BATCH = 3, 6, 64, 2000


def fill(cluster: qdrant_server.Cluster, name: str, points: int) -> None:
    chance = random.Random(1)
    cluster.call("PUT", f"/collections/{name}", {
        "vectors": {"size": DIMENSIONS, "distance": "Dot"}, "shard_number": SHARDS, "replication_factor": 2,
        "optimizers_config": {"indexing_threshold": 0}})
    cluster.wait_for_shards(name)
    for first in range(0, points, BATCH):
        ids = list(range(first, min(first + BATCH, points)))
        vectors = [list(chance.randbytes(DIMENSIONS)) for _ in ids]
        cluster.call("PUT", f"/collections/{name}/points?wait=true", {"batch": {"ids": ids, "vectors": vectors}})


def measure(command: list[str]) -> tuple[float, int]:
    """Seconds, and the operation's number."""
    begin = time.monotonic()
    done = subprocess.run([*command, "--yes", "--json"], check=True, capture_output=True)
    return time.monotonic() - begin, json.loads(done.stdout)["id"]


def contest(program: str, top: str, points: int, rounds: int) -> None:
    sizes = {"large": points, "empty": 0}
    with qdrant_server.Cluster(top, PEERS) as cluster:
        for name, size in sizes.items():
            fill(cluster, name, size)
        cluster.settle()
        cluster.stop()
    drover = [program, "--data", f"{top}/data"]
    storages = [word for peer in cluster.peers for word in ("--storage", str(peer.storage))]
    print(f"{'seconds a peer':>16} {'median':>8} {'slowest':>8} {'rollback':>9}")
    for name, size in sizes.items():
        forward, back = [], []
        for _ in range(rounds):
            seconds, operation = measure([*drover, "qdrant", "promote", "--collection", name, *storages])
            forward.append(seconds / PEERS)
            back.append(measure([*drover, "rollback", str(operation)])[0] / PEERS)
        print(f"{size:9,} points {statistics.median(forward):8.3f} {max(forward):8.3f} {statistics.median(back):9.3f}")


if __name__ == "__main__":
    if qdrant_server.is_available():
        with tempfile.TemporaryDirectory(dir=sys.argv[2]) as folder:
            contest(sys.argv[1], folder, int(sys.argv[3]), int(sys.argv[4]))
    else:
        print("skipped: qdrant is not on PATH")

#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A purge of the older half of a collection on a replica set of three, against one deleteMany.
bench_mongodb_purge.py DROVER DIR DOCUMENTS ROUNDS"""
import pathlib
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests/support"))
from mongo_bson import Date  # type: ignore[import-not-found]  # noqa: E402
from mongo_set import ReplicaSet, find_mongod  # type: ignore[import-not-found]  # noqa: E402

DAY_MS = 86400000
CONCERN = {"w": "majority", "j": True}
WAYS: dict[str, list[str] | None] = {"deleteMany": None, "with archive": [], "irreversible": ["--irreversible"]}


def fill(client: Any, count: int, cutoff_ms: int) -> None:
    """No document lies within a day of the cut-off."""
    for first in range(0, count, 10000):
        client.insert("app", "base", [
            {"_id": i, "at": Date(cutoff_ms + (i - count // 2) * 100 + (DAY_MS if i >= count // 2 else -DAY_MS)),
             "account": i % 1000, "text": f"{i:0200}"} for i in range(first, min(first + 10000, count))])


def renew(client: Any) -> None:
    client.call("app", {"drop": "events"})
    client.run("app", {"aggregate": "base", "pipeline": [{"$out": "events"}], "cursor": {}})
    client.run("app", {"createIndexes": "events", "indexes": [{"key": {"at": 1}, "name": "at"}],
                       "writeConcern": {"w": 3}})
    client.admin(fsync=1)


def main() -> None:
    program, count, rounds = sys.argv[1], int(sys.argv[3]), int(sys.argv[4])
    if not find_mongod():
        print("SKIP: MongoDB is not installed")
        return
    cutoff_ms = int(time.time() * 1000) - 30 * DAY_MS
    seconds: dict[str, list[float]] = {way: [] for way in WAYS}
    with tempfile.TemporaryDirectory(dir=sys.argv[2]) as top, ReplicaSet(top, 3, cache_gb=1) as servers:
        fill(servers.primary(), count, cutoff_ms)
        for way, options in list(WAYS.items()) * rounds:
            client = servers.primary()
            renew(client)
            begin = time.monotonic()
            if options is None:
                client.run("app", {"delete": "events", "writeConcern": CONCERN,
                                   "deletes": [{"q": {"at": {"$lt": Date(cutoff_ms)}}, "limit": 0}]})
            else:
                subprocess.run([program, "--data", f"{top}/data", "mongodb", "purge", "--url", servers.url,
                                "--database", "app", "--collection", "events", "--older-than", "30d", "--column", "at",
                                "--yes", "--quiet", *options], check=True, stdout=subprocess.DEVNULL)
            seconds[way].append(time.monotonic() - begin)
            assert client.run("app", {"count": "events"})["n"] == count - count // 2
            shutil.rmtree(f"{top}/data", ignore_errors=True)
    for way, times in seconds.items():
        ratio = statistics.median(own / plain for own, plain in zip(times, seconds["deleteMany"]))
        print(f"{way:14}{statistics.median(times):8.2f} s {ratio:6.2f} times the time of deleteMany")


if __name__ == "__main__":
    main()

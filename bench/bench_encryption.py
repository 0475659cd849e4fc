#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A purge, an export and a rollback with an encrypted archive, against the same with a plain one.
bench_encryption.py DROVER DIR ROWS ROUNDS"""
import os
import resource
import shutil
import statistics
import subprocess
import sys
import time

from bench_sql import AGAIN, BATCH, COLUMNS, OPTIONS, WHERE
from sql_database import Database  # type: ignore[import-not-found]  # bench_sql has put its folder on the path

# Values that compress to about half. The cost of encryption grows with the compressed size.
FILL = ("CREATE TABLE base (%s); INSERT INTO base SELECT n, n * 7919::bigint %% 1000000, 'user' || n || '@example.com',"
        " md5(n::text) || md5((-n)::text) || repeat('x', 36) FROM generate_series(1, %d) n;")


def measure(command: list[str]) -> tuple[float, float]:
    """Seconds, and drover's own processor seconds."""
    begin, before = time.monotonic(), resource.getrusage(resource.RUSAGE_CHILDREN)
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
    seconds, after = time.monotonic() - begin, resource.getrusage(resource.RUSAGE_CHILDREN)
    return seconds, after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def contest(program: str, top: str, db: Database, rounds: int) -> None:
    data, key = os.path.join(top, "data"), os.path.join(top, "archive.key")
    measure([program, "--data", data, "--quiet", "key", "create", key])
    jobs = {"purge": ["sql", "purge", "--url", db.url, "--table", "t", "--where", WHERE, "--allow-scan", "--yes",
                      "--batch-min", str(BATCH), "--batch-max", str(BATCH)],
            "export": ["archive", "export", "1", "--format", "csv"],
            "rollback": ["rollback", "1", "--yes"]}
    costs: dict[tuple[str, str], list[tuple[float, float]]] = {}
    for number in range(rounds):
        for key_file in (key, "none") if number % 2 else ("none", key):
            shutil.rmtree(data)
            db.sql(AGAIN["postgres"])
            for name, words in jobs.items():
                cost = measure([program, "--data", data, "--quiet", "--key-file", key_file, *words])
                costs.setdefault((name, key_file), []).append(cost)
    print(f"{'':10} {'plain s':>8} {'encrypted':>10} {'ratio':>6} {'plain cpu':>10} {'encrypted':>10} {'ratio':>6}")
    for name in jobs:
        plain, plain_cpu, sealed, sealed_cpu = (statistics.median(cost[i] for cost in costs[name, one])
                                                for one in ("none", key) for i in (0, 1))
        print(f"{name:10} {plain:8.2f} {sealed:10.2f} {sealed / plain:6.2f} {plain_cpu:10.2f} {sealed_cpu:10.2f}"
              f" {sealed_cpu / plain_cpu:6.2f}", flush=True)


def main() -> None:
    top = os.path.abspath(sys.argv[2])
    os.makedirs(top)
    db = Database("postgres", os.path.join(top, "postgres"), OPTIONS["postgres"])
    try:
        db.sql(FILL % (COLUMNS, int(sys.argv[3])))
        contest(sys.argv[1], top, db, int(sys.argv[4]))
    finally:
        db.stop()
        shutil.rmtree(top)


if __name__ == "__main__":
    main()

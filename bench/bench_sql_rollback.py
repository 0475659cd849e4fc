#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A rollback of half a table, against COPY and LOAD DATA of the same rows into the same table.
bench_sql_rollback.py DROVER DIR ROWS ROUNDS [mariadb|postgres ...]"""
import contextlib
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
import time
from typing import Callable, NamedTuple

from bench_sql import AGAIN, COLUMNS, FILL, OPTIONS, WHERE, drover
from sql_database import Database  # type: ignore[import-not-found]  # bench_sql has put its folder on the path

BULK = {"mariadb": "LOAD DATA", "postgres": "COPY"}
DUMP = {"mariadb": f"SELECT * FROM base WHERE {WHERE} ORDER BY id;",
        "postgres": f"COPY (SELECT * FROM base WHERE {WHERE} ORDER BY id) TO STDOUT;"}
LOAD = {"mariadb": "LOAD DATA LOCAL INFILE '%s' INTO TABLE t;", "postgres": "\\copy t FROM '%s'"}
# What the purge left is cleared away first, so that it is not charged to the rollback.
SETTLE = {"mariadb": "OPTIMIZE TABLE t;", "postgres": "VACUUM t;"}


class Cost(NamedTuple):
    seconds: float
    processor_seconds: float  # of client and server
    peak_mib: float


def server_seconds(pid: int) -> float:
    """Processor time of a server and its children, running or ended."""
    ticks = 0
    for path in pathlib.Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):  # it has just ended
            fields = path.read_text(errors="replace").rpartition(")")[2].split()
            if str(pid) in (path.parent.name, fields[1]):
                ticks += sum(int(field) for field in fields[11:15])
    return ticks / os.sysconf("SC_CLK_TCK")


def measure(pid: int, work: Callable[[], float]) -> Cost:
    def spent() -> float:
        own = os.times()
        return server_seconds(pid) + own.children_user + own.children_system

    os.sync()
    before, begin = spent(), time.monotonic()
    peak_mib = work()
    return Cost(time.monotonic() - begin, spent() - before, peak_mib)


def roll_back(program: str, top: str) -> float:
    """Returns the peak memory, which is at least that of this script."""
    command = [program, "--data", os.path.join(top, "data"), "rollback", "1", "--yes", "--quiet"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        _, status, usage = os.wait4(process.pid, 0)
    if status != 0:
        raise RuntimeError("the rollback failed")
    return int(usage.ru_maxrss) / 1024


def contest(kind: str, program: str, top: str, rows: int, rounds: int) -> None:
    db = Database(kind, os.path.join(top, kind), OPTIONS[kind])
    dump = os.path.join(top, "rows.tsv")

    def load() -> float:
        db.sql(LOAD[kind] % dump)
        return float("nan")

    contestants = {BULK[kind]: load, "drover rollback": lambda: roll_back(program, top)}
    costs: dict[str, list[Cost]] = {name: [] for name in contestants}
    try:
        db.sql(FILL[kind] % (COLUMNS, rows))
        gone = db.number(f"SELECT COUNT(*) FROM base WHERE {WHERE}")
        with open(dump, "wb") as f:
            subprocess.run(db.shell, input=DUMP[kind].encode(), stdout=f, env=db.env, check=True)
        for _ in range(rounds):
            for name, work in contestants.items():
                db.sql(AGAIN[kind])
                drover(program, db, top)
                db.sql(SETTLE[kind])
                costs[name].append(measure(db.pid, work))
                if db.number("SELECT COUNT(*) FROM t NATURAL JOIN base") != rows:
                    raise RuntimeError(f"{name} left something else")
    finally:
        db.stop()
    median = {name: Cost._make(statistics.median(part) for part in zip(*found)) for name, found in costs.items()}
    bare = median[BULK[kind]]
    print(f"{kind + f': {gone} of {rows} rows':34} {'seconds':>8} {'rows/s':>9} {'of bare':>8}"
          f" {'processor s':>12} {'of bare':>8} {'peak MiB':>9}")
    for name, cost in median.items():
        print(f"{name:34} {cost.seconds:8.2f} {gone / cost.seconds:9.0f} {bare.seconds / cost.seconds:8.2f}"
              f" {cost.processor_seconds:12.2f} {bare.processor_seconds / cost.processor_seconds:8.2f}"
              f" {cost.peak_mib:9.0f}", flush=True)


def main() -> None:
    program, top = sys.argv[1:3]
    os.makedirs(top, exist_ok=True)
    top = os.path.realpath(top)
    try:
        for kind in sys.argv[5:] or ("mariadb", "postgres"):
            contest(kind, program, top, int(sys.argv[3]), int(sys.argv[4]))
    finally:
        shutil.rmtree(os.path.join(top, "data"), ignore_errors=True)


if __name__ == "__main__":
    main()

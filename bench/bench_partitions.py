# SPDX-License-Identifier: Apache-2.0
"""Two of four partitions taken by `drover sql purge --drop-partitions`, against drover's batches and a rival.
By range, the condition is on the partition key, and the rival works by hand: detach, dump to zstd, drop.
By list, it is on another column, so the partitions are emptied; the rival is one DELETE, which keeps no archive.
bench_partitions.py DROVER DIR ROWS ROUNDS [mariadb|postgres ...]"""
import os
import shutil
import statistics
import subprocess
import sys
from collections.abc import Callable

from bench_sql import COLUMNS, FILL, HALF, OPTIONS, WHERE, drover
from bench_sql_rollback import Cost, measure
from sql_database import Database  # type: ignore[import-not-found]  # bench_sql has put its folder on the path

BOUNDS = [HALF // 2 * n for n in range(5)]
TABLE = f"CREATE TABLE t ({COLUMNS.replace(' PRIMARY KEY', '')}, PRIMARY KEY (id, due)) PARTITION BY RANGE (due)"
AGAIN = {
    "mariadb": f"{TABLE} ({', '.join(f'PARTITION p{n} VALUES LESS THAN ({BOUNDS[n + 1]})' for n in range(4))});"
               " INSERT INTO t SELECT * FROM base; ANALYZE TABLE t;",
    "postgres": TABLE + "".join(f"; CREATE TABLE p{n} PARTITION OF t FOR VALUES FROM ({BOUNDS[n]}) TO ({BOUNDS[n + 1]})"
                                for n in range(4)) + "; INSERT INTO t SELECT * FROM base; VACUUM ANALYZE t;",
}
LISTED = (f"CREATE TABLE t ({COLUMNS.replace(' PRIMARY KEY', '')}, part int NOT NULL, PRIMARY KEY (id, part))"
          " PARTITION BY LIST (part)")
NUMBERED = f"INSERT INTO t SELECT base.*, floor(due / {BOUNDS[1]}) FROM base"
AGAIN_LISTED = {
    "mariadb": f"{LISTED} ({', '.join(f'PARTITION p{n} VALUES IN ({n})' for n in range(4))}); {NUMBERED};"
               " ANALYZE TABLE t;",
    "postgres": f"{LISTED}; {''.join(f'CREATE TABLE p{n} PARTITION OF t FOR VALUES IN ({n});' for n in range(4))}"
                f" {NUMBERED}; VACUUM ANALYZE t;",
}
BY_HAND = {
    "mariadb": "ALTER TABLE t CONVERT PARTITION {0} TO TABLE {0}; SELECT * FROM {0};",
    "postgres": "ALTER TABLE t DETACH PARTITION {0}; COPY {0} TO STDOUT;",
}


def by_hand(db: Database, top: str) -> float:
    for name in ("p0", "p1"):
        with open(os.path.join(top, "rows.zst"), "wb") as f:
            with subprocess.Popen(["zstd", "-q"], stdin=subprocess.PIPE, stdout=f) as zstd:
                subprocess.run([*db.shell, "-q"], input=BY_HAND[db.kind].format(name).encode(), stdout=zstd.stdin,
                               env=db.env, check=True)
            os.fsync(f.fileno())
        db.sql(f"DROP TABLE {name};")
    return 0


def delete(db: Database) -> float:
    db.sql(f"DELETE FROM t WHERE {WHERE};")
    return 0


def contest(kind: str, is_listed: bool, program: str, top: str, rows: int, rounds: int) -> None:
    db = Database(kind, os.path.join(top, kind), OPTIONS[kind])

    def purge(*options: str) -> float:
        drover(program, db, top, *options)
        return 0

    rival = "one DELETE" if is_listed else "by hand"
    contestants: dict[str, Callable[[], float]] = {
        rival: lambda: delete(db) if is_listed else by_hand(db, top),
        "drover --drop-partitions": lambda: purge("--drop-partitions"), "drover, row by row": purge}
    if is_listed:
        contestants["--drop-partitions --irreversible"] = lambda: purge("--drop-partitions", "--irreversible")
        contestants["row by row --irreversible"] = lambda: purge("--irreversible")
    costs: dict[str, list[Cost]] = {name: [] for name in contestants}
    try:
        db.sql(FILL[kind] % (COLUMNS, rows))
        gone = db.number(f"SELECT COUNT(*) FROM base WHERE due < {HALF}")
        for _ in range(rounds):
            for name, work in contestants.items():
                db.sql(f"DROP TABLE IF EXISTS t; {(AGAIN_LISTED if is_listed else AGAIN)[kind]}")
                costs[name].append(measure(db.pid, work))
                if db.number("SELECT COUNT(*) FROM t") != rows - gone:
                    raise RuntimeError(f"{name} left something else")
    finally:
        db.stop()
    median = {name: Cost._make(statistics.median(part) for part in zip(*found)) for name, found in costs.items()}
    bare = median[rival]
    title = f"{kind} by {'list' if is_listed else 'range'}: {gone} of {rows} rows"
    print(f"{title:44} {'seconds':>8} {'rows/s':>9} {'of rival':>11}"
          f" {'by processor time':>18}")
    for name, cost in median.items():
        print(f"{name:44} {cost.seconds:8.2f} {gone / cost.seconds:9.0f} {bare.seconds / cost.seconds:11.2f}"
              f" {bare.processor_seconds / cost.processor_seconds:18.2f}", flush=True)


def main() -> None:
    program, top = sys.argv[1], os.path.realpath(sys.argv[2])
    os.makedirs(top, exist_ok=True)
    try:
        for kind in sys.argv[5:] or ("mariadb", "postgres"):
            for is_listed in False, True:
                contest(kind, is_listed, program, top, int(sys.argv[3]), int(sys.argv[4]))
    finally:
        shutil.rmtree(os.path.join(top, "data"), ignore_errors=True)


if __name__ == "__main__":
    main()

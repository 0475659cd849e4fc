#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""`drover archive export` in each format, against the database's own export of the same rows. All write to a file.
bench_export.py DROVER DIR ROWS ROUNDS [postgres|mariadb ...]"""
import functools
import os
import shutil
import statistics
import subprocess
import sys
from typing import Optional

from bench_sql import OPTIONS
from bench_sql_rollback import Cost, measure
from sql_database import Database  # type: ignore[import-not-found]  # bench_sql has put its folder on the path

FORMATS = ("csv --exact", "csv", "jsonl", "sql", "parquet")
FILL = {
    "postgres": """CREATE TABLE t (id bigint PRIMARY KEY, due int, who varchar(40), body text, price numeric(10,2),
            score double precision, seen timestamptz, more jsonb);
        INSERT INTO t SELECT n, n * 7919::bigint % 1000000, 'user' || n || '@example.com', repeat(md5(n::text), 3),
            n % 100000 / 100.0, n / 7.0, to_timestamp(1700000000 + n), jsonb_build_object('plan', n % 5)
        FROM generate_series(1, ROWS) n;
        CREATE TABLE base AS SELECT * FROM t; VACUUM ANALYZE base;""",
    "mariadb": """CREATE TABLE t (id bigint PRIMARY KEY, due int, who varchar(40), body text, price decimal(10,2),
            score double, seen timestamp NULL, more json) CHARSET utf8mb4;
        INSERT INTO t SELECT seq, seq * 7919 % 1000000, CONCAT('user', seq, '@example.com'), REPEAT(MD5(seq), 3),
            seq % 100000 / 100, seq / 7e0, FROM_UNIXTIME(1700000000 + seq), JSON_OBJECT('plan', seq % 5)
        FROM seq_1_to_ROWS;
        CREATE TABLE base LIKE t; INSERT INTO base SELECT * FROM t;""",
}
OWN = {"postgres": ("COPY TO", ["-c", "COPY base TO STDOUT (FORMAT csv)"]),
       "mariadb": ("SELECT, --quick", ["--quick", "-e", "SELECT * FROM base"])}


def write(command: list[str], path: str, env: Optional[dict[str, str]]) -> float:
    """Returns the peak memory, which is at least that of this script."""
    with open(path, "wb") as file, subprocess.Popen(command, stdout=file, env=env) as process:
        _, status, usage = os.wait4(process.pid, 0)
    if status != 0:
        raise RuntimeError(f"{command} failed")
    return int(usage.ru_maxrss) / 1024


def contest(kind: str, program: str, top: str, rows: int, rounds: int) -> None:
    db = Database(kind, os.path.join(top, kind), OPTIONS[kind])
    data, path = os.path.join(top, "data"), os.path.join(top, "exported")
    own, options = OWN[kind]
    commands = {own: [*db.shell, *options]}
    for name in FORMATS:
        commands[name] = [program, "--data", data, "archive", "export", "1", "--format", *name.split()]
    costs: dict[str, list[Cost]] = {name: [] for name in commands}
    try:
        db.sql(FILL[kind].replace("ROWS", str(rows)))
        write([program, "--data", data, "sql", "purge", "--url", db.url, "--table", "t", "--where", "id > 0",
               "--allow-scan", "--allow-all", "--yes", "--quiet"], os.devnull, None)
        db.sql("DROP TABLE t;")  # or the server clears it away meanwhile
        for _ in range(rounds):
            for name, command in commands.items():
                costs[name].append(measure(db.pid, functools.partial(write, command, path, db.env)))
                with open(path, "rb") as file:
                    if name != "parquet" and sum(1 for _ in file) < rows:
                        raise RuntimeError(f"{name} left rows out")
                os.remove(path)
    finally:
        db.stop()
        shutil.rmtree(data, ignore_errors=True)
    median = {name: Cost._make(statistics.median(part) for part in zip(*found)) for name, found in costs.items()}
    bare = median[own]
    print(f"{kind + f': export of {rows} rows':34} {'seconds':>8} {'rows/s':>9} {'of bare':>8}"
          f" {'processor s':>12} {'of bare':>8} {'peak MiB':>9}")
    for name, cost in median.items():
        print(f"{name:34} {cost.seconds:8.2f} {rows / cost.seconds:9.0f} {bare.seconds / cost.seconds:8.2f}"
              f" {cost.processor_seconds:12.2f} {bare.processor_seconds / max(cost.processor_seconds, 0.01):8.2f}"
              f" {cost.peak_mib:9.0f}", flush=True)


def main() -> None:
    program, top = sys.argv[1:3]
    os.makedirs(top, exist_ok=True)
    for kind in sys.argv[5:] or ("postgres", "mariadb"):
        contest(kind, program, os.path.realpath(top), int(sys.argv[3]), int(sys.argv[4]))


if __name__ == "__main__":
    main()

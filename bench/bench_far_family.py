# SPDX-License-Identifier: Apache-2.0
"""Deletes families of 13 rows from a parent with 24 child tables, 30 ms away. The rival is drover itself with
--batch-min 1000. Times are those of the batches and their rests, because the plan is the same for both."""
import argparse
import contextlib
import os
import re
import shutil
import statistics
import subprocess
import threading
from typing import Iterator

from bench_shapes import installed
from bench_sql import OPTIONS
from far_link import far_port  # type: ignore[import-not-found]  # bench_sql has put its folder on the path
from sql_database import Database  # type: ignore[import-not-found]

FAMILIES, TABLES, AWAY_MS = 1000, 24, 30
CONTESTANTS = (("--batch-min 1000", False), ("", False), ("", True))  # options, and whether a client is at work


@contextlib.contextmanager
def client(db: Database) -> Iterator[None]:
    """Commits about 100 times a second, so that drover yields."""
    def work() -> None:
        with contextlib.closing(db.connect()) as session:
            while not is_over.wait(0.01):
                session.query("UPDATE visits SET n = n + 1")

    is_over, thread = threading.Event(), threading.Thread(target=work)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()


def purge(program: str, url: str, data: str, options: list[str]) -> float:
    """Returns the rows a second."""
    log = subprocess.run([program, "--data", data, "--log-level", "debug", "sql", "purge", "--url", url, "--table",
                          "runs", "--with-children", "--yes", *options], capture_output=True, text=True,
                         check=True).stderr
    shutil.rmtree(data)
    batches = re.findall(r"batch .* items=([1-9]\d*) ms=(\S+) rest_ms=(\S+)", log)
    return 1000 * FAMILIES * (1 + TABLES // 2) / sum(float(ms) + float(rest_ms) for _, ms, rest_ms in batches)


def contest(db: Database, args: argparse.Namespace) -> None:
    turns = CONTESTANTS * args.rounds
    db.sql("CREATE TABLE visits AS SELECT 0 AS n; CREATE TABLE runs (id int PRIMARY KEY);"
           f" INSERT INTO runs SELECT seq FROM {db.series(FAMILIES * (len(turns) + 1))};")
    for i in range(TABLES):
        db.sql(f"CREATE TABLE part{i} (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES runs (id) ON DELETE CASCADE);"
               f" INSERT INTO part{i} SELECT id FROM runs WHERE {i % 2} = 1;")
    speeds = []
    for n, (options, has_client) in enumerate(turns, 1):
        with far_port(db.port, AWAY_MS) as port, client(db) if has_client else contextlib.nullcontext():
            speeds.append(purge(args.drover, db.url.replace(f":{db.port}/", f":{port}/"), db.folder + "-data",
                                ["--where", f"id <= {FAMILIES * n}", *options.split()]))
    medians = [statistics.median(speeds[i::len(CONTESTANTS)]) for i in range(len(CONTESTANTS))]
    for (options, has_client), median in zip(CONTESTANTS, medians):
        name = "beside a client" if has_client else options or "default"
        print(f"{db.kind:9} {name:17} {median:6.0f} rows/s {median / medians[0]:5.2f}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("drover")
    parser.add_argument("dir", help='on the disk to measure; root\'s servers reach it as "nobody"')
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--kind", action="append", choices=OPTIONS)
    args = parser.parse_args()
    os.makedirs(args.dir, exist_ok=True)
    for kind in installed(args.kind or ("postgres", "mariadb")):
        db = Database(kind, os.path.join(os.path.realpath(args.dir), kind), OPTIONS[kind])
        try:
            contest(db, args)
        finally:
            db.stop()


if __name__ == "__main__":
    main()

# SPDX-License-Identifier: Apache-2.0
"""Half of a table's rows purged by an expression, by a subquery whose keys are fixed, and by a list of ids, in turn on
fresh copies. bench_sql_keys.py DROVER DIR ROWS [mariadb|postgres]"""
import os
import shutil
import subprocess
import sys
import time

from bench_sql import AGAIN, COLUMNS, FILL, OPTIONS, WHERE
from sql_database import Database  # type: ignore[import]  # bench_sql has put its folder on the path


def purge(program: str, db: Database, top: str, *selection: str) -> tuple[float, int]:
    """Returns the seconds, and the peak of memory in MiB."""
    data = os.path.join(top, "data")
    begin = time.monotonic()
    process = subprocess.Popen([program, "--data", data, "sql", "purge", "--url", db.url, "--table", "t", "--yes",
                                "--quiet", "--allow-scan", *selection], stdout=subprocess.DEVNULL)
    _, status, usage = os.wait4(process.pid, 0)
    took = time.monotonic() - begin
    if status != 0:
        raise RuntimeError(f"drover failed with {selection}")
    shutil.rmtree(data)
    return took, usage.ru_maxrss // 1024


def contest(kind: str, program: str, top: str, rows: int) -> None:
    db = Database(kind, os.path.join(top, kind), OPTIONS[kind])
    path = os.path.join(top, "ids.txt")
    selections = {"expression": ("--where", WHERE),
                  "fixed keys": ("--where", f"id IN (SELECT id FROM t WHERE {WHERE})"),
                  "--keys-from": ("--keys-from", path)}
    try:
        db.sql(FILL[kind] % (COLUMNS, rows))
        with open(path, "w", encoding="ascii") as f:
            f.write(db.sql(f"SELECT id FROM base WHERE {WHERE};"))
        gone = db.number(f"SELECT COUNT(*) FROM base WHERE {WHERE}")
        print(f"{kind + f': {gone} of {rows} rows':36} {'seconds':>8} {'of the expression':>18} {'MiB':>5}")
        first = 0.0
        for name, selection in selections.items():
            db.sql(AGAIN[kind])
            took, memory = purge(program, db, top, *selection)
            if db.number("SELECT COUNT(*) FROM t") != rows - gone:
                raise RuntimeError(f"{name} left something else")
            first = first or took
            print(f"{name:36} {took:8.1f} {first / took:18.2f} {memory:5}", flush=True)
    finally:
        db.stop()


def main() -> None:
    top = os.path.realpath(sys.argv[2])
    os.makedirs(top, exist_ok=True)
    for kind in sys.argv[4:] or ("mariadb", "postgres"):
        contest(kind, sys.argv[1], top, int(sys.argv[3]))


if __name__ == "__main__":
    main()

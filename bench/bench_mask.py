# SPDX-License-Identifier: Apache-2.0
"""Half of a table's rows masked by drover and rolled back, against one plain UPDATE, in turn on fresh copies.
bench_mask.py DROVER DIR ROWS [mariadb|postgres]"""
import os
import shutil
import subprocess
import sys
import time

from bench_sql import AGAIN, COLUMNS, FILL, OPTIONS, WHERE
from sql_database import Database  # type: ignore[import]  # bench_sql has put its folder on the path

CONTESTS = {"text": ("who=text:masked-", "'masked-'"), "hash": ("who=hash", "CONCAT('masked-', LEFT(md5(who), 17))")}


def seconds_of(*command: str) -> float:
    begin = time.monotonic()
    subprocess.run([*command, "--yes", "--quiet"], stdout=subprocess.DEVNULL, check=True)
    return time.monotonic() - begin


def contest(kind: str, program: str, top: str, rows: int) -> None:
    db = Database(kind, os.path.join(top, kind), OPTIONS[kind])
    data = os.path.join(top, "data")
    masked = "SELECT COUNT(*) FROM t WHERE who LIKE 'masked-%'"
    try:
        db.sql(FILL[kind] % (COLUMNS, rows))
        print(f"{kind + f': half of {rows} rows':34} {'UPDATE':>7} {'drover':>7} {'of UPDATE':>10} {'rollback':>9}")
        for name, (mask, value) in CONTESTS.items():
            db.sql(AGAIN[kind])
            begin = time.monotonic()
            db.sql(f"UPDATE t SET who = {value}, body = NULL WHERE {WHERE};")
            plain, wanted = time.monotonic() - begin, db.number(masked)
            db.sql(AGAIN[kind])
            took = seconds_of(program, "--data", data, "sql", "mask", "--url", db.url, "--table", "t", "--where", WHERE,
                              "--mask", mask, "--mask", "body=null")
            found = db.number(masked)
            back = seconds_of(program, "--data", data, "rollback", "1")
            if found != wanted or db.number(masked) != 0:
                raise RuntimeError(f"{name} left something else")
            shutil.rmtree(data)
            print(f"{name + ' and null, in seconds':34} {plain:7.1f} {took:7.1f} {plain / took:10.2f} {back:9.1f}",
                  flush=True)
    finally:
        db.stop()


def main() -> None:
    top = os.path.realpath(sys.argv[2])
    os.makedirs(top, exist_ok=True)
    for kind in sys.argv[4:] or ("mariadb", "postgres"):
        contest(kind, sys.argv[1], top, int(sys.argv[3]))


if __name__ == "__main__":
    main()

# SPDX-License-Identifier: Apache-2.0
"""An update of every row and of every second row, by drover and by a script, in turn on fresh copies of one table. The
script updates 5,000 rows a transaction by key range, and syncs their old values to a file before each commit. Also
times drover's rollback, and measures its memory at ten times the rows. Last comes a rank, which no script can split
into batches, so its rival is the plain statement. Needs what bench_shapes.py needs."""
import argparse
import contextlib
import os
import pathlib
import sqlite3
import statistics
import tempfile
import time
from typing import Any, BinaryIO

import shapes
from bench_shapes import KINDS, ROWS, installed, run, settle
from bench_sql import BATCH, OPTIONS
from sql_database import Database, renew_sqlite  # type: ignore[import-not-found]  # on the path by bench_sql

SET = "price = price * 100"
# Title, condition, and the keys in a range with BATCH selected rows.
SELECTIONS = (("every row", "kind >= 0", BATCH), ("every second row", "kind = 0", 2 * BATCH))
RANKS = "(SELECT id, row_number() OVER (PARTITION BY kind ORDER BY price, id) AS place FROM t) r"


class SqliteFile:
    """What this program needs of a Database."""
    dialect = "sqlite"

    def __init__(self, folder: str):
        self.path = os.path.join(folder, "shop.db")
        self.url = f"sqlite:{self.path}"

    def series(self, count: int) -> str:
        return f"(WITH s(seq) AS (SELECT 1 UNION ALL SELECT seq + 1 FROM s WHERE seq < {count}) SELECT seq FROM s)"

    def sql(self, text: str) -> str:
        with contextlib.closing(connect(self)) as link:
            return str([link.execute(statement).fetchall() for statement in text.split(";")])

    def stop(self) -> None:
        renew_sqlite(self.path)


def connect(db: Any) -> Any:
    if db.dialect != "sqlite":
        return shapes.connect(db)
    link = sqlite3.connect(db.path, isolation_level=None)
    link.executescript("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL")
    return link


def fill(db: Any, rows: int) -> None:
    analyze = {"postgres": "VACUUM ANALYZE", "mariadb": "ANALYZE TABLE", "sqlite": "ANALYZE"}[db.dialect]
    db.sql("DROP TABLE IF EXISTS t; CREATE TABLE t (id integer PRIMARY KEY, kind int NOT NULL, price bigint NOT NULL,"
           f" body varchar(200)); INSERT INTO t SELECT seq, seq % 2, 1 + seq % 9973, '{' and so on' * 12}'"
           f" FROM {db.series(rows)}; {analyze} t;")
    settle(db)


def outcome(db: Any) -> str:
    return str(db.sql("SELECT count(*), sum(price), sum(price * (id % 1009)) FROM t;"))


def save_old_values(dialect: str, cursor: Any, span: str, out: BinaryIO) -> None:
    query = f"SELECT id, price FROM t WHERE {span}"
    if dialect == "postgres":
        cursor.copy_expert(f"COPY ({query} FOR UPDATE) TO STDOUT", out)
    elif dialect == "mariadb":
        cursor.execute(f"{query} FOR UPDATE")
        out.write(b"".join([b"%s\t%s\n" % row for row in cursor.fetchall()]))
    else:
        cursor.execute("BEGIN IMMEDIATE")
        out.write(b"".join([b"%d\t%d\n" % row for row in cursor.execute(query)]))


def run_script(db: Any, where: str, width: int, folder: str) -> float:
    """Returns its seconds. It knows that the keys have no gaps, so it does not look for the end of a range."""
    begin = time.monotonic()
    with open(os.path.join(folder, "old.tsv"), "wb") as out, contextlib.closing(connect(db)) as link:
        cursor = link.cursor()
        cursor.execute("SELECT max(id) FROM t")
        for low in range(0, int(cursor.fetchone()[0]), width):
            span = f"id > {low} AND id <= {low + width} AND {where}"
            save_old_values(db.dialect, cursor, span, out)
            cursor.execute(f"UPDATE t SET {SET} WHERE {span}")
            out.flush()
            os.fdatasync(out.fileno())
            link.commit()
    return time.monotonic() - begin


def run_drover(program: str, folder: str, *words: str) -> tuple[float, int]:
    """Returns its seconds, and its peak of memory in MiB."""
    peak = pathlib.Path(folder, "peak")
    begin = time.monotonic()
    run("/usr/bin/time", "-f%M", "-o", peak, program, "--data", os.path.join(folder, "data"), *words,
        "--yes", "--quiet")
    return time.monotonic() - begin, int(peak.read_text(encoding="ascii")) // 1024


def contest(db: Any, program: str, folder: str, rows: int, where: str, width: int) -> tuple[float, ...]:
    fill(db, rows)
    original = outcome(db)
    script = run_script(db, where, width, folder)
    wanted = outcome(db)
    fill(db, rows)
    update, update_peak = run_drover(program, folder, "sql", "update", "--url", db.url, "--table", "t",
                                     "--where", where, "--set", SET, "--allow-all", "--allow-scan")
    if outcome(db) != wanted or wanted == original:
        raise RuntimeError(f"{where}: the contestants left different rows, or changed none")
    settle(db)
    rollback, rollback_peak = run_drover(program, folder, "rollback", "last")
    if outcome(db) != original:
        raise RuntimeError(f"{where}: the rollback did not restore the table")
    return script, update, rollback, update_peak, rollback_peak


def rank_contest(db: Any, program: str, folder: str, rows: int) -> None:
    statement = (f"UPDATE t JOIN {RANKS} USING (id) SET price = place" if db.dialect == "mariadb" else
                 f"UPDATE t SET price = place FROM {RANKS} WHERE r.id = t.id")
    fill(db, rows)
    begin = time.monotonic()
    db.sql(statement + ";")
    plain = time.monotonic() - begin
    wanted = outcome(db)
    fill(db, rows)
    update, peak = run_drover(program, folder, "sql", "run", "--url", db.url, statement)
    if outcome(db) != wanted:
        raise RuntimeError("the ranks differ")
    print(f"{'a rank':17} {rows:12} {plain:10.3f} {update:10.3f} {plain / update:10.2f} {peak:4}", flush=True)


def measure(kind: str, folder: str, args: argparse.Namespace) -> None:
    db = SqliteFile(folder) if kind == "sqlite" else Database(kind, os.path.join(folder, kind), OPTIONS[kind])
    trials = [(selection, args.rows, args.rounds) for selection in SELECTIONS]
    trials += [] if args.brief else [(SELECTIONS[0], 10 * args.rows, 1)]
    print(f"{kind:17} table's rows  script, s  drover, s  of script  MiB  rollback, s  of script  MiB")
    try:
        for (title, where, width), rows, rounds in trials:
            found = list(zip(*(contest(db, args.drover, folder, rows, where, width) for _ in range(rounds))))
            script, update, rollback = (float(statistics.median(seconds)) for seconds in found[:3])
            print(f"{title:17} {rows:12} {script:10.3f} {update:10.3f} {script / update:10.2f} {max(found[3]):4}"
                  f" {rollback:12.3f} {script / rollback:10.2f} {max(found[4]):4}", flush=True)
        rank_contest(db, args.drover, folder, trials[-1][1])
    finally:
        db.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("drover")
    parser.add_argument("dir", help='on the disk to measure; root\'s servers reach it as "nobody"')
    parser.add_argument("--rows", type=int, default=ROWS)
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--brief", action="store_true", help="leave out the run with ten times the rows")
    parser.add_argument("--kind", action="append", choices=(*KINDS, "sqlite"))
    args = parser.parse_args()
    os.makedirs(args.dir, exist_ok=True)
    for kind in installed(args.kind or (*KINDS, "sqlite")):
        with tempfile.TemporaryDirectory(dir=os.path.realpath(args.dir)) as folder:
            os.chmod(folder, 0o755)
            measure(kind, folder, args)


if __name__ == "__main__":
    main()

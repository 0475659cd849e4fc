# SPDX-License-Identifier: Apache-2.0
"""Half of a table's rows moved to a history table on the same server, by `drover sql purge --dest` and by
pt-archiver, in turn on fresh copies. bench_sql_move.py DROVER DIR ROWS ROUNDS [mariadb|postgres]"""
import os
import resource
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Callable

from bench_sql import AGAIN, BATCH, COLUMNS, FILL, OPTIONS, WHERE, drover
from sql_database import Database  # type: ignore[import-not-found]  # bench_sql has put its folder on the path

PT = "pt-archiver --dest --bulk-insert"


def pt_archiver(db: Database, top: str) -> None:
    config = os.path.join(top, "client.cnf")
    with open(config, "w", encoding="utf-8") as f:
        f.write(f'[client]\nhost=127.0.0.1\nport={db.port}\nuser=drover\npassword="{db.password}"\n')
    subprocess.run(["pt-archiver", "--source", f"F={config},D=drover,t=t,i=PRIMARY,L=1", "--dest", "t=history",
                    "--where", WHERE, "--bulk-insert", "--bulk-delete", "--limit", str(BATCH), "--commit-each",
                    "--no-version-check", "--no-check-charset"], check=True, stdin=subprocess.DEVNULL)


def processor_seconds(db: Database) -> float:
    """Of the finished clients, and of a server that is one process."""
    with open(f"/proc/{db.pid}/stat", encoding="ascii") as f:
        ticks = sum(int(n) for n in f.read().rsplit(")", 1)[1].split()[11:15])
    clients = resource.getrusage(resource.RUSAGE_CHILDREN)
    return ticks / os.sysconf("SC_CLK_TCK") + clients.ru_utime + clients.ru_stime


def contest(kind: str, program: str, top: str, rows: int, rounds: int) -> None:
    db = Database(kind, os.path.join(top, kind), OPTIONS[kind])
    contestants: dict[str, Callable[[], None]] = {
        "drover --dest": lambda: drover(program, db, top, "--dest", db.url, "--into", "history")}
    if kind == "mariadb":
        contestants[PT] = lambda: pt_archiver(db, top)
    found: dict[str, list[tuple[float, float]]] = {name: [] for name in contestants}
    try:
        db.sql(FILL[kind] % (COLUMNS, rows))
        moved = db.number(f"SELECT COUNT(*) FROM base WHERE {WHERE}")
        for _ in range(rounds):
            for name, work in contestants.items():
                db.sql(f"{AGAIN[kind]} DROP TABLE IF EXISTS history; CREATE TABLE history ({COLUMNS});")
                os.sync()
                begin, used = time.monotonic(), processor_seconds(db)
                work()
                found[name].append((time.monotonic() - begin, processor_seconds(db) - used))
                if [db.number(f"SELECT COUNT(*) FROM {table}") for table in ("t", "history")] != [rows - moved, moved]:
                    raise RuntimeError(f"{name} left something else")
    finally:
        db.stop()
    median = {name: [statistics.median(column) for column in zip(*pairs)] for name, pairs in found.items()}
    other = median.get(PT, [float("nan")] * 2)
    print(f"{kind + f': {moved} of {rows} rows':36} {'seconds':>8} {'rows/s':>9} {'of pt-archiver':>15}"
          f" {'by processor time':>18}")
    for name, (took, used) in median.items():
        print(f"{name:36} {took:8.1f} {moved / took:9.0f} {other[0] / took:15.2f} {other[1] / used:18.2f}", flush=True)


def main() -> None:
    program, top = sys.argv[1], os.path.realpath(sys.argv[2])
    os.makedirs(top, exist_ok=True)
    try:
        for kind in sys.argv[5:] or ("mariadb", "postgres"):
            contest(kind, program, top, int(sys.argv[3]), int(sys.argv[4]))
    finally:
        shutil.rmtree(os.path.join(top, "data"), ignore_errors=True)


if __name__ == "__main__":
    main()

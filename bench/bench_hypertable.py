# SPDX-License-Identifier: Apache-2.0
"""The older half of a hypertable with 100 chunks, purged and put back by drover, against one COPY (DELETE ...
RETURNING *) to a file and COPY from it. bench_hypertable.py DROVER DIR ROWS [ROUNDS]

The two take turns in each round, and the figures are medians."""
import os
import shutil
import statistics
import subprocess
import sys
import time

from bench_sql import OPTIONS
from sql_database import HERE, Database  # type: ignore[import-not-found]  # bench_sql has put its folder on the path

OLD = "time < '2020-02-20'"
KEYS = {"none": "", "time, device": ", PRIMARY KEY (time, device)", "device, time": ", PRIMARY KEY (device, time)"}
FILL = """DROP TABLE IF EXISTS t; CREATE TABLE t (time timestamptz NOT NULL, device int, value float8{key});
    SELECT create_hypertable('t', 'time', chunk_time_interval => interval '1 day');
    INSERT INTO t SELECT '2020-01-01'::timestamptz + interval '100 days' * n / {rows}, n % 100, n / 7.0
    FROM generate_series(0, {rows} - 1) n; VACUUM ANALYZE t;"""


def there_and_back(db: Database, key: str, rows: int, commands: list[list[str]]) -> list[float]:
    db.sql(FILL.format(key=key, rows=rows))
    seconds = []
    for command, left in zip(commands, (rows // 2, rows)):
        start = time.monotonic()
        subprocess.run(command, env=db.env, check=True)
        seconds.append(time.monotonic() - start)
        if db.number("SELECT count(*) FROM t") != left:
            raise RuntimeError(f"{command} left something else")
    return seconds


def contest(db: Database, program: str, files: str, key: str, rows: int, rounds: int) -> list[list[float]]:
    """Returns the median seconds of the purge and the rollback, first by hand and then by drover."""
    drover = [program, "--data", f"{files}/data", "--yes", "--quiet"]
    contestants = [
        [[*db.shell, "-c", f"\\copy (DELETE FROM t WHERE {OLD} RETURNING *) TO '{files}/rows'"],
         [*db.shell, "-c", f"\\copy t FROM '{files}/rows'"]],
        [[*drover, "sql", "purge", "--url", db.url, "--table", "t", "--where", OLD], [*drover, "rollback", "last"]]]
    found: list[list[list[float]]] = [[] for _ in contestants]
    for _ in range(rounds):
        for commands, seconds in zip(contestants, found):
            seconds.append(there_and_back(db, key, rows, commands))
    return [[statistics.median(part) for part in zip(*seconds)] for seconds in found]


def main() -> None:
    top, rows = os.path.realpath(sys.argv[2]), int(sys.argv[3])
    rounds = int(sys.argv[4]) if len(sys.argv) > 4 else 1
    subprocess.run([HERE / "debian13.sh", "install"], check=True)
    programs = subprocess.check_output([HERE / "debian13.sh", "bin", "timescaledb"], text=True)
    os.environ["SQL_SERVER_POSTGRES"] = programs.strip()
    os.makedirs(f"{top}/files")
    db = Database("postgres", f"{top}/server",
                  (*OPTIONS["postgres"], "--shared_preload_libraries=timescaledb", "--timescaledb.telemetry_level=off"))
    print(f"{'key':14} {'purge, rows/s':>14} {'of by hand':>11} {'rollback, rows/s':>17} {'of by hand':>11}")
    try:
        db.sql("CREATE EXTENSION timescaledb")
        for name, key in KEYS.items():
            bare, ours = contest(db, sys.argv[1], f"{top}/files", key, rows, rounds)
            print(f"{name:14} {rows / 2 / ours[0]:14.0f} {bare[0] / ours[0]:11.2f} {rows / 2 / ours[1]:17.0f}"
                  f" {bare[1] / ours[1]:11.2f}", flush=True)
    finally:
        db.stop()
        shutil.rmtree(f"{top}/files")


if __name__ == "__main__":
    main()

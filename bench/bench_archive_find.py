#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""One key among archived rows, against a filter that must read them all, and grep in a compressed export.
bench_archive_find.py DROVER DIR ROWS ROUNDS"""
import contextlib
import os
import shlex
import shutil
import sqlite3
import statistics
import subprocess
import sys
import time

BATCH = 5000
# Every batch has keys from all over their range, so no frame can be skipped by its first and last key.
FILL = """
CREATE TABLE users (id text NOT NULL PRIMARY KEY, due int NOT NULL, who text NOT NULL, body text);
INSERT INTO users WITH RECURSIVE s(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < {rows})
SELECT printf('%02x%08x-%012x', n % 256, n, n * 2654435761 % 281474976710597), n, 'user' || n || '@example.com',
       printf('%.40c', char(97 + n % 26)) FROM s;
"""


def measure(command: str, expected: str) -> tuple[float, float]:
    """Seconds, and the peak memory in MiB, which is at least that of this script."""
    begin = time.monotonic()
    with subprocess.Popen(command, shell=True, stdout=subprocess.PIPE, text=True) as process:
        said = process.stdout.read() if process.stdout else ""
        _, status, usage = os.wait4(process.pid, 0)
    if status != 0 or expected not in said:
        raise RuntimeError(f"{command} did not find the row")
    return time.monotonic() - begin, usage.ru_maxrss / 1024


def contest(program: str, top: str, rows: int, rounds: int) -> None:
    database, export = os.path.join(top, "users.db"), shlex.quote(os.path.join(top, "users.jsonl.zst"))
    drover = shlex.join([program, "--data", os.path.join(top, "data")])
    with contextlib.closing(sqlite3.connect(database)) as db:
        db.executescript(FILL.format(rows=rows))
        key, who = db.execute("SELECT id, who FROM users WHERE rowid = ?", (rows * 2 // 3,)).fetchone()
    subprocess.run(f"{drover} sql purge --url {shlex.quote('sqlite:' + database)} --table users --where 'due > 0'"
                   f" --allow-all --allow-scan --batch-min {BATCH} --batch-max {BATCH} --yes --quiet >/dev/null"
                   f" && {drover} archive export 1 --format jsonl | zstd -1 -q >{export}", shell=True, check=True)
    contestants = {"zstdcat | grep": f"zstdcat {export} | grep -F {key}",
                   "archive show --filter": f"""{drover} archive show 1 --filter '{{"who": "{who}"}}' --json""",
                   "archive find --key": f"{drover} archive find --table users --key {key} --json"}
    print(f"{f'one of {rows} rows':26} {'seconds':>8} {'of grep':>8} {'peak MiB':>9}")
    bare = 0.0
    for name, command in contestants.items():
        costs = [measure(command, who) for _ in range(rounds)]
        seconds, peak_mib = statistics.median(cost[0] for cost in costs), max(cost[1] for cost in costs)
        bare = bare or seconds
        print(f"{name:26} {seconds:8.3f} {seconds / bare:8.2f} {peak_mib:9.0f}", flush=True)


def main() -> None:
    top = os.path.join(sys.argv[2], "find")
    os.makedirs(top)
    try:
        contest(sys.argv[1], top, int(sys.argv[3]), int(sys.argv[4]))
    finally:
        shutil.rmtree(top)


if __name__ == "__main__":
    main()

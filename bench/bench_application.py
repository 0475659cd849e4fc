# SPDX-License-Identifier: Apache-2.0
"""What an application feels while the older half of its table goes: pgbench or sysbench at a fixed rate, alone and
beside drover, the script of shapes.py and one plain DELETE. Latency counts from when a transaction was due."""
import argparse
import contextlib
import glob
import os
import re
import shutil
import signal
import subprocess
import time
from typing import Callable

import shapes
from bench_shapes import KINDS, run, settle
from bench_sql import OPTIONS
from sql_database import Database, why_missing  # type: ignore[import]  # bench_sql has put its folder on the path

CLIENTS, WARM_UP_S, IDLE_S = 4, 1, 30
# Both read one of the newer rows and change another.
PGBENCH = """\\set a random({first}, {last})
\\set b random({first}, {last})
BEGIN;
SELECT who, body FROM t WHERE id = :a;
UPDATE t SET who = CONCAT('user', :a) WHERE id = :b;
COMMIT;
"""
SYSBENCH = """function thread_init() link = sysbench.sql.driver():connect() end
function event()
    local stop = io.open("{stop}")
    if stop then return true end
    local a, b = sysbench.rand.uniform({first}, {last}), sysbench.rand.uniform({first}, {last})
    link:query("BEGIN")
    link:query("SELECT who, body FROM t WHERE id = " .. a)
    link:query("UPDATE t SET who = 'user" .. a .. "' WHERE id = " .. b)
    link:query("COMMIT")
end
"""


def write(path: str, text: str) -> str:
    with open(path, "w", encoding="ascii") as f:
        f.write(text)
    return path


def beside_pgbench(job: shapes.Job, rate: int, work: Callable[[], object]) -> float:
    """Returns the p99 in milliseconds of the transactions that ended during the work."""
    prefix = os.path.join(job.folder, "latency")
    script = write(os.path.join(job.folder, "load.sql"), PGBENCH.format(first=job.count + 1, last=2 * job.count))
    with subprocess.Popen(["pgbench", "-n", "-h127.0.0.1", f"-p{job.db.port}", "-Udrover", f"-c{CLIENTS}", f"-R{rate}",
                           "-T3600", "-f", script, "-l", f"--log-prefix={prefix}", "drover"], env=job.db.env,
                          stdout=subprocess.DEVNULL) as load:
        try:
            time.sleep(WARM_UP_S)
            begin = time.time()
            work()
        finally:
            load.send_signal(signal.SIGALRM)
    latencies = []
    for path in glob.glob(prefix + ".*"):
        with open(path, encoding="ascii") as f:
            latencies += [int(word[2]) / 1000 for word in map(str.split, f)
                          if int(word[4]) + int(word[5]) / 1e6 > begin]
        os.remove(path)
    return sorted(latencies)[len(latencies) * 99 // 100]


def beside_sysbench(job: shapes.Job, rate: int, work: Callable[[], object]) -> float:
    """The same. A checkpoint ends the warm-up."""
    stop = os.path.join(job.folder, "stop")
    with contextlib.suppress(FileNotFoundError):
        os.remove(stop)
    script = write(os.path.join(job.folder, "load.lua"),
                   SYSBENCH.format(first=job.count + 1, last=2 * job.count, stop=stop))
    with subprocess.Popen(["sysbench", script, "--mysql-host=127.0.0.1", f"--mysql-port={job.db.port}",
                           "--mysql-user=drover", f"--mysql-password={job.db.password}", "--mysql-db=drover",
                           f"--threads={CLIENTS}", f"--rate={rate}", "--time=0", "--percentile=99",
                           f"--report-checkpoints={WARM_UP_S}", "run"], stdout=subprocess.PIPE, text=True) as load:
        try:
            time.sleep(WARM_UP_S + 0.1)
            work()
        finally:
            write(stop, "")
        return float(re.findall(r"99th percentile: +([\d.]+)", load.communicate()[0])[-1])


def contest(job: shapes.Job, args: argparse.Namespace) -> None:
    contestants: dict[str, Callable[[], object]] = {
        "idle": lambda: time.sleep(IDLE_S),
        "drover": lambda: run(args.drover, "--data", os.path.join(job.folder, "data"), *job.drover_words()),
        "script": job.run_script,
        "one DELETE": lambda: job.db.sql(f"DELETE FROM t WHERE {job.where};")}
    beside = beside_pgbench if job.db.dialect == "postgres" else beside_sysbench
    print(f"{f'{job.db.kind}, {job.count} rows go':30} {'seconds':>8} {'p99, ms':>8} {'of idle':>8}")
    idle = 0.0
    for name, work in contestants.items():
        if name != "drover":
            shapes.copy(job.db, job.shape.key)
            settle(job.db)
        begin = time.monotonic()
        p99 = beside(job, args.rate, work)
        idle = idle or p99
        print(f"{name:30} {time.monotonic() - begin - WARM_UP_S:8.1f} {p99:8.2f} {p99 / idle:8.2f}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("drover")
    parser.add_argument("dir", help='on the disk to measure; root\'s servers reach it as "nobody"')
    parser.add_argument("--rows", type=int, default=1000000)
    parser.add_argument("--rate", type=int, default=500, help="transactions a second")
    parser.add_argument("--kind", action="append", choices=KINDS)
    args = parser.parse_args()
    folder = os.path.realpath(args.dir)
    os.makedirs(folder, exist_ok=True)
    for kind in args.kind or KINDS:
        if reason := why_missing(kind):
            print(f"SKIP {kind}: {reason}")
            continue
        db = Database(kind, os.path.join(folder, kind), OPTIONS[kind])
        try:
            shapes.fill(db, "integer", args.rows)
            contest(shapes.Job(db, shapes.SHAPES[0], args.rows, folder), args)
        finally:
            db.stop()
            shutil.rmtree(os.path.join(folder, "data"), ignore_errors=True)


if __name__ == "__main__":
    main()

# SPDX-License-Identifier: Apache-2.0
"""The application of bench_application.py: pgbench or sysbench. At a fixed rate, latency counts from when a
transaction was due. At the rate 0, more clients send as many as the server takes."""
import contextlib
import glob
import os
import re
import signal
import subprocess
import time
from typing import Callable, NamedTuple

import shapes

CLIENTS, SATURATING_CLIENTS, WARM_UP_S = 4, 16, 1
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


class Felt(NamedTuple):
    p99_ms: float
    transactions_s: float


def write(path: str, text: str) -> str:
    with open(path, "w", encoding="ascii") as f:
        f.write(text)
    return path


def beside_pgbench(job: shapes.Job, rate: int, work: Callable[[], object]) -> Felt:
    """Counts the transactions that ended during the work."""
    prefix = os.path.join(job.folder, "latency")
    script = write(os.path.join(job.folder, "load.sql"), PGBENCH.format(first=job.count + 1, last=2 * job.count))
    clients = [f"-c{CLIENTS}", f"-R{rate}"] if rate else [f"-c{SATURATING_CLIENTS}", "-j2"]
    with subprocess.Popen(["pgbench", "-n", "-h127.0.0.1", f"-p{job.db.port}", "-Udrover", *clients,
                           "-T3600", "-f", script, "-l", f"--log-prefix={prefix}", "drover"], env=job.db.env,
                          stdout=subprocess.DEVNULL) as load:
        try:
            time.sleep(WARM_UP_S)
            begin = time.time()
            work()
            end = time.time()
        finally:
            load.send_signal(signal.SIGALRM)
    latencies = []
    for path in glob.glob(prefix + ".*"):
        with open(path, encoding="ascii") as f:
            latencies += [int(word[2]) / 1000 for word in map(str.split, f)
                          if begin < int(word[4]) + int(word[5]) / 1e6 < end]
        os.remove(path)
    return Felt(sorted(latencies)[len(latencies) * 99 // 100], len(latencies) / (end - begin))


def beside_sysbench(job: shapes.Job, rate: int, work: Callable[[], object]) -> Felt:
    """The same. A checkpoint ends the warm-up."""
    stop = os.path.join(job.folder, "stop")
    with contextlib.suppress(FileNotFoundError):
        os.remove(stop)
    script = write(os.path.join(job.folder, "load.lua"),
                   SYSBENCH.format(first=job.count + 1, last=2 * job.count, stop=stop))
    with subprocess.Popen(["sysbench", script, "--mysql-host=127.0.0.1", f"--mysql-port={job.db.port}",
                           "--mysql-user=drover", f"--mysql-password={job.db.password}", "--mysql-db=drover",
                           f"--threads={CLIENTS if rate else SATURATING_CLIENTS}", f"--rate={rate}", "--time=0",
                           "--percentile=99", f"--report-checkpoints={WARM_UP_S}", "run"],
                          stdout=subprocess.PIPE, text=True) as load:
        try:
            time.sleep(WARM_UP_S + 0.1)
            work()
        finally:
            write(stop, "")
        report = load.communicate()[0]
    return Felt(float(re.findall(r"99th percentile: +([\d.]+)", report)[-1]),
                float(re.findall(r"transactions: +\d+ +\(([\d.]+) per", report)[-1]))


def beside(job: shapes.Job, rate: int, work: Callable[[], object]) -> Felt:
    return (beside_pgbench if job.db.dialect == "postgres" else beside_sysbench)(job, rate, work)

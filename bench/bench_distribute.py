#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A table is distributed, resharded and gathered: bench_distribute.py BUILD [ROWS [ENGINE]]

The table has ROWS rows of about 100 bytes, a primary key and one index. One client updates a row about 50 times a
second meanwhile. Each operation is compared with the database's own dump, loaded into another database."""
import concurrent.futures
import os
import pathlib
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterable

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests/e2e/tables"))
from table_distribute_site import PATIENT, Site, start_server  # type: ignore[import-not-found]  # noqa: E402
from table_standby import postgres_program  # type: ignore[import-not-found]  # noqa: E402


def dump_and_load(site: Site) -> float:
    if site.kind == "postgres":
        dump = [postgres_program("pg_dump"), "-t", "accounts", site.url("shop")]
        load = [postgres_program("psql"), "-Xq", "-v", "ON_ERROR_STOP=1", site.url("n1")]
    else:
        login = ["--no-defaults", "-h127.0.0.1", f"-P{site.server.port}", "-uroot", f"-p{site.server.password}"]
        dump, load = ["mariadb-dump", *login, "--single-transaction", "shop", "accounts"], ["mariadb", *login, "n1"]
    path, begin = os.path.join(site.dir, "dump.sql"), time.perf_counter()
    with open(path, "w+") as file:
        subprocess.run(dump, stdout=file, check=True)
        file.seek(0)
        subprocess.run(load, stdin=file, stdout=subprocess.DEVNULL, check=True)
    seconds = time.perf_counter() - begin
    os.unlink(path)
    site.ask("DROP TABLE accounts", database="n1")
    return seconds


def write(site: Site, rows: int, is_ending: threading.Event) -> list[float]:
    """Returns the time of each update. An error ends the benchmark."""
    link = site.server.connect("shop", is_admin=True)
    seconds: list[float] = []
    while not is_ending.wait(0.02):
        begin = time.perf_counter()
        link.query(f"UPDATE accounts SET balance = balance + 1 WHERE id = {len(seconds) * 7919 % rows + 1}")
        seconds.append(time.perf_counter() - begin)
    link.close()
    return seconds


def run(site: Site, job: Iterable[object], rows: int) -> tuple[float, float, list[float]]:
    """Returns the seconds, the peak memory in MB and the writer's times."""
    is_ending = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer, begin = pool.submit(write, site, rows, is_ending), time.perf_counter()
        process = site.drover.start(*(word for word in job if word not in PATIENT))
        output = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
        seconds = time.perf_counter() - begin
        is_ending.set()
    if status != 0:
        sys.exit(f"bench_distribute: {output}")
    return seconds, usage.ru_maxrss / 1024, writer.result()


def compare(site: Site, rows: int) -> None:
    series = f"generate_series(1, {rows}) seq" if site.kind == "postgres" else f"seq_1_to_{rows}"
    site.ask("CREATE TABLE accounts (id BIGINT PRIMARY KEY, branch INT, balance INT, filler VARCHAR(96))",
             f"INSERT INTO accounts SELECT seq, seq % 1000, 0, repeat(md5(concat(seq)), 3) FROM {series}",
             "CREATE INDEX accounts_branch ON accounts (branch)")
    baseline, updates = dump_and_load(site), 0
    print(f"{site.kind:8} dump and load   {baseline:6.1f} s", flush=True)
    reshard = ("table", "reshard", "accounts", "--shards", 16, "--grace-period", "0s", "--yes", "--quiet")
    for job in (site.distribute("accounts", shards=4), reshard, site.undistribute("accounts")):
        seconds, megabytes, waits = run(site, job, rows)
        updates += len(waits)
        print(f"{site.kind:8} {job[1]:15} {seconds:6.1f} s ({seconds / baseline:.2f}), longest wait "
              f"{max(waits) * 1000:.0f} ms, {megabytes:.0f} MB", flush=True)
    if site.ask("SELECT count(*), sum(balance) FROM accounts") != [(str(rows), str(updates))]:
        sys.exit("bench_distribute: rows or updates are missing")


def main() -> None:
    for kind in sys.argv[3:] or ("postgres", "mariadb"):
        with tempfile.TemporaryDirectory() as top:
            server = start_server(kind, top)
            try:
                compare(Site(sys.argv[1], server, top), int(sys.argv[2]) if len(sys.argv) > 2 else 1000000)
            finally:
                server.stop()


if __name__ == "__main__":
    main()

# SPDX-License-Identifier: Apache-2.0
"""`drover sql purge` and its rollback with a bucket 30 ms away, against the data folder.
bench_bucket.py DROVER DIR ROWS ROUNDS [mariadb|postgres ...]"""
import contextlib
import os
import shutil
import statistics
import subprocess
import sys
import urllib.parse

from bench_sql import AGAIN, COLUMNS, FILL, HALF, OPTIONS, SUPPORT, drover
from bench_sql_rollback import Cost, measure, roll_back
from sql_database import Database  # type: ignore[import-not-found]  # bench_sql has put its folder on the path
from tcp_proxy import Rule, TcpProxy  # type: ignore[import-not-found]

DELAY_SECONDS = 0.03
PLACES = {"data folder": "", "bucket": "s3://drover/bench"}


def contest(kind: str, program: str, top: str, rows: int, rounds: int) -> None:
    db = Database(kind, os.path.join(top, kind), OPTIONS[kind])
    costs: dict[tuple[str, str], list[Cost]] = {(work, place): [] for work in ("purge", "rollback") for place in PLACES}

    def purge(url: str) -> float:
        drover(program, db, top, "--archive", url, "--key-file", "none")
        return 0

    try:
        db.sql(FILL[kind] % (COLUMNS, rows))
        gone = db.number(f"SELECT COUNT(*) FROM base WHERE due < {HALF}")
        for _ in range(rounds):
            for place, url in PLACES.items():
                db.sql(AGAIN[kind])
                costs["purge", place].append(measure(db.pid, lambda: purge(url)))
                left = db.number("SELECT COUNT(*) FROM t")
                costs["rollback", place].append(measure(db.pid, lambda: roll_back(program, top)))
                if (left, db.number("SELECT COUNT(*) FROM t")) != (rows - gone, rows):
                    raise RuntimeError(f"the purge with the {place} or its rollback left something else")
    finally:
        db.stop()
    median = {name: Cost._make(statistics.median(part) for part in zip(*found)) for name, found in costs.items()}
    print(f"{kind + f': {gone} of {rows} rows':34} {'seconds':>8} {'rows/s':>9} {'of local':>9}"
          f" {'by processor time':>18}")
    for (work, place), cost in median.items():
        local = median[work, "data folder"]
        print(f"{work + ', ' + place:34} {cost.seconds:8.2f} {gone / cost.seconds:9.0f}"
              f" {local.seconds / cost.seconds:9.2f} {local.processor_seconds / cost.processor_seconds:18.2f}",
              flush=True)


def main() -> None:
    program, top = sys.argv[1], os.path.realpath(sys.argv[2])
    server = SUPPORT / "s3_server.sh"
    if subprocess.run([server, "available"], check=False).returncode != 0:
        return
    os.makedirs(top, exist_ok=True)
    settings = subprocess.check_output([server, "start", f"{top}/s3"], text=True)
    os.environ.update(line.partition("=")[::2] for line in settings.splitlines())
    try:
        with contextlib.closing(TcpProxy(urllib.parse.urlsplit(os.environ["AWS_ENDPOINT_URL"]).port)) as proxy:
            proxy.set(Rule("delay", rb"\A[A-Z]+ /", times=sys.maxsize, seconds=DELAY_SECONDS))
            os.environ["AWS_ENDPOINT_URL_S3"] = f"http://127.0.0.1:{proxy.port}"
            for kind in sys.argv[5:] or ("mariadb", "postgres"):
                contest(kind, program, top, int(sys.argv[3]), int(sys.argv[4]))
    finally:
        subprocess.run([server, "stop", f"{top}/s3"], check=True)
        for name in ("data", "s3"):
            shutil.rmtree(os.path.join(top, name), ignore_errors=True)


if __name__ == "__main__":
    main()

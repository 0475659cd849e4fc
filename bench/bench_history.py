# SPDX-License-Identifier: Apache-2.0
"""A daemon's memory over many real purges, and then what it costs to ask about them. The state is in PostgreSQL, and
the archives are encrypted and in a bucket."""
import argparse
import contextlib
import json
import os
import pathlib
import re
import shutil
import sqlite3
import statistics
import subprocess
import sys
import time
import urllib.request

from memory_bucket import MemoryBucket

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "tests" / "support"))
from daemons_site import until  # type: ignore[import-not-found]  # noqa: E402
from sql_database import Database  # type: ignore[import-not-found]  # noqa: E402

QUESTIONS = ("health", "status", "status --json", "/metrics", "/alerts", "archive list",
             "status --since 7d", "/history", "status --table x")
AT_ONCE = 25
UNHEALTHY = 13


class Installation:
    def __init__(self, program: str, folder: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.program, self.folder, self.bucket = program, folder, MemoryBucket()
        folder.mkdir(parents=True)
        stack.callback(shutil.rmtree, folder)
        self.db = Database("postgres", str(folder / "state"), ("-c", "shared_preload_libraries=pg_stat_statements"))
        stack.callback(self.db.stop)
        subprocess.run([*self.db.shell, "-Upostgres", "-cCREATE EXTENSION pg_stat_statements"], env=self.db.env,
                       check=True)
        self.link = self.db.connect()
        self.env = {"PATH": os.environ["PATH"], "HOME": str(folder), "DROVER_DATA": str(folder / "data"),
                    "AWS_ENDPOINT_URL": f"http://127.0.0.1:{self.bucket.server_port}", "AWS_REGION": "us-east-1",
                    "AWS_ACCESS_KEY_ID": "bench", "AWS_SECRET_ACCESS_KEY": "bench", "AWS_EC2_METADATA_DISABLED": "true"}
        self.ask(f"key create {folder}/key")
        self.env.update(DROVER_STATE=self.db.url, DROVER_ARCHIVE="s3://drover/bench", DROVER_KEY_FILE=f"{folder}/key")
        stores = {f"shop{n}": f"sqlite:{folder}/shop{n}.db" for n in range(AT_ONCE)}
        (folder / "data/drover.json").write_text(json.dumps({"stores": stores}))
        self.start()
        stack.callback(self.stop)

    def start(self) -> None:
        log = self.folder / "log"
        with log.open("w") as file:
            self.daemon = subprocess.Popen([self.program, "serve", "--listen", "127.0.0.1:0", "--no-catalog",
                                            "--allow-anonymous"],
                                           env=self.env, stdout=file, stderr=file)
        until(lambda: self.daemon.poll() is not None or "serving" in log.read_text())
        if not (port := re.search(r'port\W+(\d+)', log.read_text())):
            raise RuntimeError(log.read_text())
        self.url = f"http://127.0.0.1:{port[1]}"

    def stop(self) -> None:
        self.daemon.terminate()
        self.daemon.wait()

    def ask(self, question: str, body: bytes | None = None) -> bytes:
        """A route of the daemon, or a command."""
        if question.startswith("/"):
            request = urllib.request.Request(self.url + question, body, {"Content-Type": "application/json"})
            with urllib.request.urlopen(request) as answer:
                return bytes(answer.read())
        run = subprocess.run([self.program, *question.split()], env=self.env, capture_output=True, check=False)
        if run.returncode not in (0, UNHEALTHY):
            raise RuntimeError(f"{question}: {run.stderr.decode()}")
        return run.stdout

    def number(self, sql: str) -> int:
        return int(self.link.query(sql)[0][0])

    def memory_mib(self) -> float:
        """Without mapped files, which the kernel drops and loads as it likes."""
        resident, mapped = map(int, pathlib.Path(f"/proc/{self.daemon.pid}/statm").read_text().split()[1:3])
        return (resident - mapped) * os.sysconf("SC_PAGE_SIZE") / 2**20

    def counters(self) -> tuple[float, ...]:
        """Seconds, drover's processor seconds, the state's seconds, requests and statements."""
        ticks = pathlib.Path(f"/proc/{self.daemon.pid}/stat").read_text().split()[13:15]
        processor = sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK") + sum(os.times()[2:4])
        [(state_ms, calls)] = self.link.query("SELECT sum(total_exec_time), sum(calls) FROM pg_stat_statements(false)")
        return time.monotonic(), processor, float(state_ms) / 1000, self.bucket.requests, int(calls)


def purge(site: Installation, operations: int) -> None:
    for shop in range(AT_ONCE):
        with contextlib.closing(sqlite3.connect(site.folder / f"shop{shop}.db")) as db, db:
            db.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
            db.executemany("INSERT INTO t VALUES (?)", [(n,) for n in range(operations // AT_ONCE + 100)])
    unfinished = "SELECT count(*) FROM drover_state.operations WHERE ended_at = 0"
    begun = time.monotonic()
    print(f"{'operations':>10} {'seconds':>8} {'daemon MiB':>11}")
    for n in range(1, operations + 1):
        job = {"kind": "sql.purge", "store": f"shop{n % AT_ONCE}", "table": "t", "where": f"id = {n // AT_ONCE}"}
        site.ask("/operations", json.dumps(job).encode())
        until(lambda: site.number(unfinished) < AT_ONCE)
        if n % max(operations // 10, 1) == 0:
            site.ask("/metrics")
            print(f"{n:10} {time.monotonic() - begun:8.0f} {site.memory_mib():11.1f}", flush=True)
    until(lambda: site.number(unfinished + " OR owner > 0") == 0)


def measure(site: Installation, rounds: int) -> None:
    print(f"{'median':18} {'seconds':>8} {'processor':>10} {'in state':>9} {'requests':>9} {'statements':>11}")
    for question in QUESTIONS:
        costs = []
        for _ in range(rounds):
            before = site.counters()
            site.ask(question)
            costs.append([now - then for now, then in zip(site.counters(), before)])
        print("{:18} {:8.2f} {:10.2f} {:9.2f} {:9.0f} {:11.0f}".format(question, *map(statistics.median, zip(*costs))),
              flush=True)
    print(f"the daemon has {site.memory_mib():.1f} MiB")


def lose_archives(site: Installation) -> None:
    """One archive loses a piece, and another one everything."""
    pieces = [name for name in site.bucket.names if re.search(r"\.dra/\w+-", name)]
    for name in [pieces[0], *(name for name in site.bucket.names if name.startswith(pieces[-1].rsplit("/", 2)[0]))]:
        site.bucket.remove(name)
    for checks in range(1, 101):
        if json.loads(site.ask("health --json"))["checks"]["damaged_archives"]["count"] == 2:
            print(f"check {checks} finds a lost piece and a lost archive among {len(site.bucket.names)} objects")
            return
    raise RuntimeError("health does not find the two damaged archives")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("drover")
    parser.add_argument("folder", type=pathlib.Path)
    parser.add_argument("--operations", type=int, default=10000)
    parser.add_argument("--delay-ms", type=float, default=30, help="of the bucket, once the purges have ended")
    parser.add_argument("--rounds", type=int, default=3)
    args = parser.parse_args()
    with contextlib.ExitStack() as stack:
        site = Installation(args.drover, args.folder.resolve() / "history", stack)
        purge(site, args.operations)
        site.bucket.delay_seconds = args.delay_ms / 1000
        measure(site, args.rounds)
        lose_archives(site)


if __name__ == "__main__":
    main()

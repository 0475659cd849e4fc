# SPDX-License-Identifier: Apache-2.0
"""Seven everyday jobs, done by drover, by a script that does the same work (shapes.py) and by pt-archiver, in turn on
fresh copies of one table. Run it with the Python of `tests/support/conda.sh bin drivers`."""
import argparse
import os
import shutil
import statistics
import subprocess
import time
from typing import Callable, Iterable, Iterator

import shapes
from bench_sql import BATCH, OPTIONS
from sql_database import Database, why_missing  # type: ignore[import-not-found]  # on the path by bench_sql

KINDS, ROWS, SMALL_ROUNDS = ("postgres", "mariadb", "mysql"), 500000, 11
# Title, whose speed, and as a multiple of whose. One DELETE, which archives nothing, shows what the server allows.
RATIOS = (("of script", "drover", "script"), ("checked script", "checked", "script"),
          ("of pt-archiver", "drover", "pt-archiver"), ("one DELETE, of pt-archiver", "one DELETE", "pt-archiver"))


def run(*command: object) -> None:
    """Shows what the program has said only if it fails."""
    done = subprocess.run([str(word) for word in command], stdin=subprocess.DEVNULL, capture_output=True, check=False)
    if done.returncode != 0:
        raise RuntimeError(f"{command[0]} ended with {done.returncode}: {done.stderr.decode()}")


def run_drover(program: str, job: shapes.Job) -> int:
    """Returns the peak of memory in MiB. The data folder exists, as it does from the second night on."""
    peak_path = os.path.join(job.folder, "peak")
    run("/usr/bin/time", "-f%M", "-o", peak_path, program, "--data", os.path.join(job.folder, "data"),
        *job.drover_words())
    with open(peak_path, encoding="ascii") as f:
        return int(f.read()) // 1024


def run_pt_archiver(job: shapes.Job) -> None:
    """Its fastest way with a file. It does not sync that file."""
    config = os.path.join(job.folder, "client.cnf")
    with open(config, "w", encoding="utf-8") as f:
        f.write(f'[client]\nhost=127.0.0.1\nport={job.db.port}\nuser=drover\npassword="{job.db.password}"\n')
    run("pt-archiver", "--source", f"F={config},D=drover,t=t,i={job.index}", "--where", job.where, "--file",
        os.path.join(job.folder, "pt.tsv"), "--buffer", "--bulk-delete", "--limit", BATCH, "--commit-each",
        "--no-version-check", "--no-check-charset")


def settle(db: Database) -> None:
    """So that no contestant pays for the copy, or for the one before it."""
    if db.dialect == "postgres":
        db.connect("postgres").query("CHECKPOINT")
    os.sync()


def contest(job: shapes.Job, args: argparse.Namespace) -> None:
    peaks: list[int] = []
    contestants: dict[str, Callable[[], object]] = {"script": job.run_script,
                                                    "drover": lambda: peaks.append(run_drover(args.drover, job))}
    if not args.brief:
        contestants["checked"] = lambda: job.run_script(is_checked=True)
        if job.db.kind == "mariadb" and job.shape.job in ("age", "tenants") and shutil.which("pt-archiver"):
            contestants["pt-archiver"] = lambda: run_pt_archiver(job)
            contestants["one DELETE"] = lambda: job.db.sql(f"DELETE FROM t WHERE {job.where};")
    seconds: dict[str, list[float]] = {name: [] for name in contestants}
    outcomes = set()
    for _ in range(args.rounds):
        for name, work in contestants.items():
            shapes.copy(job.db, job.shape.key)
            settle(job.db)
            begin = time.monotonic()
            work()
            seconds[name].append(time.monotonic() - begin)
            outcomes.add(job.outcome())
    if len(outcomes) != 1:
        raise RuntimeError(f"{job.shape.name}: the contestants left different rows: {outcomes}")
    took = {name: statistics.median(found) for name, found in seconds.items()}
    ratios = "".join(f"{took[rival] / took[name]:{len(title) + 2}.2f}" if rival in took and name in took
                     else " " * (len(title) + 2) for title, name, rival in RATIOS)
    print(f"{job.shape.name:26} {job.count:9} {took['script']:9.3f} {took['drover']:9.3f}{ratios} {max(peaks):4}",
          flush=True)


def time_small_nights(db: Database, program: str, folder: str) -> None:
    """What a job costs whatever its size. The contestants take the oldest rows in turn."""
    shapes.copy(db, "uuid")
    settle(db)
    for name, due in ("nothing due", 0), ("one row due", 1):
        seconds: tuple[list[float], list[float]] = [], []
        for turn in range(2 * SMALL_ROUNDS):
            job = shapes.Job(db, shapes.Shape(name, "uuid", "age", 100), due * (turn + 1), folder)
            begin = time.monotonic()
            if turn % 2 == 0:
                job.run_script()
            else:
                run(program, "--data", os.path.join(folder, "data"), *job.drover_words())
            seconds[turn % 2].append(time.monotonic() - begin)
        print(f"{name:26} {due:9}", *(f"{statistics.median(found):9.3f}" for found in seconds), flush=True)


def measure(kind: str, args: argparse.Namespace) -> None:
    folder = os.path.realpath(args.dir)
    os.makedirs(folder, exist_ok=True)
    # InnoDB reads past the system's cache, so its own must grow with the table.
    megabytes = 512 * (max(1, args.rows // ROWS) if kind != "postgres" else 1)
    db = Database(kind, os.path.join(folder, kind), tuple(o.replace("512M", f"{megabytes}M") for o in OPTIONS[kind]))
    try:
        for key in ("integer", "uuid"):
            shapes.fill(db, key, args.rows)
        print(f"{f'{kind}, {args.rows} rows':26} {'rows':>9} {'script, s':>9} {'drover, s':>9}"
              f"{''.join('  ' + title for title, _, _ in RATIOS)} {'MiB':>4}")
        time_small_nights(db, args.drover, folder)
        for shape in shapes.SHAPES:
            if not args.shape or shape.name in args.shape:
                contest(shapes.Job(db, shape, args.rows, folder), args)
    finally:
        db.stop()
        shutil.rmtree(os.path.join(folder, "data"), ignore_errors=True)


def installed(kinds: Iterable[str]) -> Iterator[str]:
    """Leaves out the servers that this machine lacks, and says why."""
    for kind in kinds:
        if reason := kind != "sqlite" and why_missing(kind):
            print(f"SKIP {kind}: {reason}")
        else:
            yield kind


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("drover")
    parser.add_argument("dir", help='on the disk to measure; root\'s servers reach it as "nobody"')
    parser.add_argument("--rows", type=int, default=ROWS)
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--brief", action="store_true", help="only drover and the plain script")
    parser.add_argument("--kind", action="append", choices=KINDS)
    parser.add_argument("--shape", action="append", choices=[shape.name for shape in shapes.SHAPES])
    args = parser.parse_args()
    for kind in installed(args.kind or KINDS):
        measure(kind, args)


if __name__ == "__main__":
    main()

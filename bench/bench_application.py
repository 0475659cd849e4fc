# SPDX-License-Identifier: Apache-2.0
"""What an application feels while the older half of its table goes, and how fast it goes. The rival is the script of
shapes.py with small batches and rests. The contestants take turns in each round, and the medians are shown."""
import argparse
import contextlib
import os
import shutil
import statistics
import subprocess
import time
from typing import NamedTuple

import application
import plot
import shapes
from bench_shapes import KINDS, installed, settle
from bench_sql import OPTIONS
from far_link import far_port  # type: ignore[import-not-found]  # bench_sql has put its folder on the path
from sql_database import Database  # type: ignore[import-not-found]

ROWS = {"postgres": 600000, "mariadb": 300000, "mysql": 200000}
STEADY, SATURATING = 500, 0  # transactions a second
RIVAL = "script 200/4"  # rows in a batch / its rest, as a multiple of its time
CRAWLING = "drover --rate=100"  # shows what is felt at any pace


class Turn(NamedTuple):
    who: str
    rate: int | None = STEADY  # None: no application
    away_ms: int = 0


class Result(NamedTuple):
    rows_s: float
    p99_ms: float
    transactions_s: float


SCENES = {"near": [Turn("nobody"), Turn(RIVAL), Turn("drover"), Turn("drover 10ms"), Turn("drover", None)],
          "far": [Turn("nobody"), Turn(RIVAL, away_ms=2), Turn("drover", away_ms=2)],
          "floor": [Turn("nobody"), Turn(RIVAL), Turn("drover"), Turn(CRAWLING), Turn(CRAWLING, away_ms=2)],
          "saturated": [Turn("nobody", SATURATING), Turn(RIVAL, SATURATING), Turn("drover", SATURATING)],
          "settings": [Turn(who) for who in ("script 200/1", "script 1000/4", "script 1000/1", "script 5000/0",
                                             "drover 3ms")]}


def act(job: shapes.Job, who: str, args: argparse.Namespace) -> None:
    """Stops after args.seconds. drover's time includes its plan."""
    name, *settings = who.split()
    if name == "nobody":
        time.sleep(args.seconds)
    elif name == "script":
        rows, rest_ratio = map(int, settings[0].split("/"))
        job.pace = shapes.Pace(rows, rest_ratio, args.seconds)
        job.run_script()
    else:
        options = [word if word.startswith("--") else f"--max-delay={word}" for word in settings]
        done = subprocess.run([args.drover, "--data", os.path.join(job.folder, "data"), *job.drover_words(),
                               f"--run-time={args.seconds}s", *options],
                              capture_output=True, text=True, check=False)
        if done.returncode != 0 and "run time" not in done.stdout + done.stderr:
            raise RuntimeError(done.stderr)


def take_turn(job: shapes.Job, turn: Turn, args: argparse.Namespace) -> Result:
    def work() -> None:
        begin = time.monotonic()
        act(job, turn.who, args)
        seconds.append(time.monotonic() - begin)

    seconds: list[float] = []
    felt = application.Felt(0, 0)
    if job.db.dialect == "mariadb":  # or it would write the new copy during the turn
        with contextlib.closing(job.db.connect("root")) as admin:
            admin.query("FLUSH TABLES t FOR EXPORT")
    settle(job.db)
    with far_port(job.db.port, turn.away_ms) if turn.away_ms else contextlib.nullcontext(job.db.port) as job.port:
        if turn.rate is None:
            work()
        else:
            felt = application.beside(job, turn.rate, work)
    if gone := 2 * job.count - job.db.number("SELECT count(*) FROM t"):
        shapes.copy(job.db, job.shape.key)
    shutil.rmtree(os.path.join(job.folder, "data"), ignore_errors=True)
    return Result(gone / seconds[0], *felt)


def contest(job: shapes.Job, args: argparse.Namespace) -> dict[Turn, Result]:
    results: dict[Turn, list[Result]] = {turn: [] for scene in args.scene or SCENES for turn in SCENES[scene]}
    shapes.copy(job.db, job.shape.key)
    for _ in range(args.rounds):
        for turn, all_rounds in results.items():
            all_rounds.append(take_turn(job, turn, args))
    medians = {turn: Result(*(float(statistics.median(column)) for column in zip(*all_rounds)))
               for turn, all_rounds in results.items()}
    print(f"{job.db.kind:28} {'rows/s':>8} {'of rival':>8} {'p99, ms':>8} {'of idle':>8} {'served':>8}  p99 by round")
    for turn, result in medians.items():
        rival, idle = medians.get(turn._replace(who=RIVAL)), medians.get(Turn("nobody", turn.rate))
        shares = [f"{own / other[i]:8.2f}" if other else " " * 8
                  for i, (own, other) in enumerate(zip(result, (rival, idle, idle)))]
        name = turn.who + {None: ", alone", SATURATING: ", saturated"}.get(turn.rate, ", far" * bool(turn.away_ms))
        print(f"{name:28} {result.rows_s:8.0f} {shares[0]} {result.p99_ms:8.2f} {shares[1]} {shares[2]} ",
              *(f"{one.p99_ms:.1f}" for one in results[turn]), flush=True)
    return medians


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("drover")
    parser.add_argument("dir", help='on the disk to measure; root\'s servers reach it as "nobody"')
    parser.add_argument("--rows", type=int)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=int, default=8, help="of a turn, at most")
    parser.add_argument("--kind", action="append", choices=KINDS)
    parser.add_argument("--scene", action="append", choices=SCENES)
    parser.add_argument("--plot", metavar="FILE", help="draw speed against p99, as SVG")
    args = parser.parse_args()
    folder = os.path.realpath(args.dir)
    os.makedirs(folder, exist_ok=True)
    panels = {}
    for kind in installed(args.kind or ("postgres", "mariadb")):
        db = Database(kind, os.path.join(folder, kind), OPTIONS[kind])
        try:
            rows = args.rows or ROWS[kind]
            shapes.fill(db, "integer", rows)
            medians = contest(shapes.Job(db, shapes.SHAPES[0], rows, folder), args)
        finally:
            db.stop()
        panels[kind] = {turn.who: (result.p99_ms, result.rows_s / 1000) for turn, result in medians.items()
                        if turn == Turn(turn.who)}
    if args.plot:
        application.write(args.plot, plot.scatter(panels, "the application's p99, ms", "thousand rows a second"))


if __name__ == "__main__":
    main()

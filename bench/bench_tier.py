# SPDX-License-Identifier: Apache-2.0
"""A purge with --tier-to a folder, against a plain purge and against a script, in turn on fresh copies of the table of
bench_shapes.py. The older half goes, which is the rows of one year. Then the tier's memory with other sets of rows.

The script pipes the old rows from the server's shell into DuckDB, which writes a Parquet file with zstd for each month.
It syncs the files, and then deletes 5,000 rows a transaction. It keeps no archive, and misses rows that change between
the copy and the DELETE. Run it with the Python of `tests/support/conda.sh bin drivers`."""
import argparse
import contextlib
import dataclasses
import os
import pathlib
import shutil
import statistics
import subprocess
import tempfile
import time
from typing import Callable

import shapes
from bench_shapes import ROWS, installed, run_drover, settle
from bench_sql import OPTIONS, SUPPORT
from sql_database import Database  # type: ignore[import-not-found]  # bench_sql has put its folder on the path

KINDS, YEAR_SECONDS = ("postgres", "mariadb"), 365 * 86400
PRIME = 1000003  # multiplying by it shuffles the rows
COLUMNS = "{id: 'BIGINT', account: 'INTEGER', 'at': 'TIMESTAMP', who: 'VARCHAR', body: 'VARCHAR'}"
SUMS = "count(*), sum(id), sum(account), sum(length(who)), sum(length(body)), min(t.at), max(t.at)"


@dataclasses.dataclass(frozen=True)
class Scene:
    name: str
    scale: int = 1  # of the rows that go; those that stay are always as many
    years: int = 1
    is_shuffled: bool = False  # the rows go by their key, and their times are in no order
    unit: str = "month"
    is_contest: bool = False  # or else only the tier runs, once, on PostgreSQL


SCENES = (Scene("one-year", is_contest=True), Scene("ten-times", scale=10),
          Scene("shuffled", years=10, is_shuffled=True),
          Scene("shuffled-by-day", years=10, is_shuffled=True, unit="day"))


class Job(shapes.Job):
    def __init__(self, db: Database, scene: Scene, args: argparse.Namespace):
        super().__init__(db, shapes.Shape(scene.name, "integer", "age", 100), scene.years * YEAR_SECONDS, args.dir)
        self.scene, self.program, self.duckdb = scene, args.drover, args.duckdb
        self.count = args.rows // 2 * scene.scale
        self.rows = self.count + args.rows // 2
        self.lakes = self.lake = pathlib.Path(args.dir, "lakes")
        self.lakes.mkdir(exist_ok=True)
        self.has_tier = False
        self.peaks: list[int] = []
        if scene.is_shuffled:
            self.where = f"id <= {self.count}"

    def fill(self) -> None:
        """Makes the table base_integer. The rows that go share the scene's years evenly."""
        place = f"(seq * {PRIME} % {self.count} + 1)" if self.scene.is_shuffled else "seq"
        seconds = f"ceil({place} * {self.scene.years * YEAR_SECONDS}.0 / {self.count})"
        if self.db.dialect == "postgres":
            at = f"{seconds.replace('seq', 'seq::bigint')} * interval '1 s'"
        else:
            at = f"INTERVAL {seconds} SECOND"
        self.db.sql(f"{shapes.create(self.db, 'base_integer', 'integer')} INSERT INTO base_integer SELECT seq,"
                    f" seq % {self.rows // shapes.ROWS_OF_ACCOUNT}, {shapes.START} + {at},"
                    " CONCAT('user', seq, '@example.com'), CONCAT(md5(CONCAT(seq)), REPEAT(' and so on', 8))"
                    f" FROM {self.db.series(self.rows)};")

    def reset(self) -> None:
        """Earlier lakes stay, because drover would miss their files."""
        shapes.copy(self.db, "integer")
        self.lake = pathlib.Path(tempfile.mkdtemp(dir=self.lakes))
        settle(self.db)

    def drover_words(self) -> list[str]:
        tier = ["--tier-to", str(self.lake), "--tier-column", "at", "--tier-by", self.scene.unit]
        return [*super().drover_words(), "--allow-all", *(tier if self.has_tier else [])]

    def purge(self) -> None:
        self.has_tier = False
        run_drover(self.program, self)

    def purge_to_tier(self) -> None:
        self.has_tier = True
        self.peaks.append(run_drover(self.program, self))

    def copy_and_delete(self) -> None:
        select = f"SELECT * FROM t WHERE {self.where}"
        options = ["-c", f"COPY ({select}) TO STDOUT"] if self.db.dialect == "postgres" else ["--quick", "-e", select]
        write = ("COPY (SELECT *, strftime(t.at, '%Y-%m') AS month FROM read_csv('/dev/stdin', delim = '\t',"
                 f" header = false, auto_detect = false, columns = {COLUMNS}) t)"
                 f" TO '{self.lake}/t' (FORMAT parquet, COMPRESSION zstd, PARTITION_BY month)")
        with subprocess.Popen([*self.db.shell, *options], env=self.db.env, stdout=subprocess.PIPE) as source:
            subprocess.run([self.duckdb, "-c", write], stdin=source.stdout, check=True)
        for path in self.lake, *self.lake.rglob("*"):
            descriptor = os.open(path, os.O_RDONLY)
            os.fsync(descriptor)
            os.close(descriptor)
        with contextlib.closing(shapes.connect(self.db)) as link, open(os.devnull, "wb") as nothing:
            script = shapes.Script(self, link, nothing, is_checked=False)
            for span in script.spans():
                script.cursor.execute(f"DELETE FROM t WHERE {span}")
                link.commit()

    def check(self, wanted_sums: list[str] | None) -> None:
        """The rows must be gone, and with `wanted_sums` be in the files."""
        if self.db.number("SELECT count(*) FROM t") != self.rows - self.count:
            raise RuntimeError(f"{self.scene.name}: the wrong number of rows was deleted")
        if wanted_sums:
            query = f"SELECT {SUMS} FROM read_parquet('{self.lake}/*/*/*.parquet') t"
            found = subprocess.check_output([self.duckdb, "-csv", "-noheader", "-c", query], text=True)
            if found.strip().replace('"', "").split(",") != wanted_sums:
                raise RuntimeError(f"{self.scene.name}: the files have {found}, and should have {wanted_sums}")


def contest(job: Job, rounds: int) -> None:
    contestants: dict[str, Callable[[], None]] = {"tier": job.purge_to_tier}
    if job.scene.is_contest:
        contestants = {"plain": job.purge, "script": job.copy_and_delete, **contestants}
    job.fill()
    sums = job.db.sql(f"SELECT {SUMS} FROM base_integer t WHERE {job.where};").strip().split("\t")
    seconds: dict[str, list[float]] = {name: [] for name in contestants}
    for _ in range(rounds if job.scene.is_contest else 1):
        for name, work in contestants.items():
            job.reset()
            begin = time.monotonic()
            work()
            seconds[name].append(time.monotonic() - begin)
            job.check(None if name == "plain" else sums)
    took = {name: statistics.median(found) for name, found in seconds.items()}
    rivals = "".join(f" {took[name]:9.3f} {took[name] / took['tier']:9.2f}" if name in took else " " * 20
                     for name in ("plain", "script"))
    print(f"{job.scene.name:26} {job.count:9} {len(list(job.lake.rglob('*.parquet'))):6} {took['tier']:9.3f}{rivals}"
          f" {max(job.peaks):4}", flush=True)


def measure(kind: str, args: argparse.Namespace) -> None:
    db = Database(kind, os.path.join(args.dir, kind), OPTIONS[kind])
    try:
        print(f"{f'{kind}, {args.rows} rows':26} {'rows':>9} {'files':>6} {'tier, s':>9} {'plain, s':>9}"
              f" {'of plain':>9} {'script, s':>9} {'of script':>9} {'MiB':>4}")
        for scene in SCENES:
            if scene.name in args.scene if args.scene else scene.is_contest or kind == "postgres":
                contest(Job(db, scene, args), args.rounds)
    finally:
        db.stop()
        for name in "data", "lakes":
            shutil.rmtree(os.path.join(args.dir, name), ignore_errors=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("drover")
    parser.add_argument("dir", help='on the disk to measure; root\'s servers reach it as "nobody"')
    parser.add_argument("--rows", type=int, default=ROWS)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--kind", action="append", choices=KINDS)
    parser.add_argument("--scene", action="append", choices=[scene.name for scene in SCENES])
    args = parser.parse_args()
    args.dir = os.path.realpath(args.dir)
    subprocess.run([SUPPORT / "conda.sh", "install", "duckdb"], check=True)
    args.duckdb = subprocess.check_output([SUPPORT / "conda.sh", "bin", "duckdb"], text=True).strip() + "/duckdb"
    os.makedirs(args.dir, exist_ok=True)
    for kind in installed(args.kind or KINDS):
        measure(kind, args)


if __name__ == "__main__":
    main()

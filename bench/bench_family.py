#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Deletes USERS users with 20 rows each in six tables, half of a shop, while an application uses it.

The contestants take turns in each round, each on a fresh copy, and the medians are shown. Commits are durable.
drover's time includes its plan, archive and verification. Its last purge is rolled back, without the application."""
import argparse
import contextlib
import marshal
import os
import pathlib
import re
import sqlite3
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any, BinaryIO, NamedTuple

import shapes
from bench_sql import OPTIONS

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests" / "family"))
from family_shop import CHILDREN, Application, Site, create_shop  # type: ignore[import-not-found]  # noqa: E402
from harness import start_over  # type: ignore[import-not-found]  # noqa: E402

SCRIPT_USERS = 500  # 10,000 rows, like drover's largest batch


class Result(NamedTuple):
    seconds: float
    p99_ms: float  # of the application
    longest_ms: float
    details: str


def cascade(site: Any) -> None:
    site.sql("DELETE FROM users WHERE has_left = 1")


def deletions(site: Any) -> Iterator[list[tuple[str, str]]]:
    """The tables and conditions of each batch of the scripts, children first."""
    users = site.numbers("SELECT id FROM users WHERE has_left = 1")
    for at in range(0, len(users), SCRIPT_USERS):
        keys = {"users": ",".join(map(str, users[at:at + SCRIPT_USERS]))}
        keys["orders"] = ",".join(map(str, site.numbers(f"SELECT id FROM orders WHERE parent IN ({keys['users']})")))
        children = [(table, f"parent IN ({keys[parent]})") for table, parent, _ in reversed(CHILDREN)]
        yield [*children, ("users", f"id IN ({keys['users']})")]


def level_by_level(site: Any) -> None:
    """Keeps no copy, and commits each statement."""
    for batch in deletions(site):
        for table, condition in batch:
            site.sql(f"DELETE FROM {table} WHERE {condition}")


def delete_with_copy(site: Any, cursor: Any, file: BinaryIO, rows: str) -> None:
    """`rows` is the text after FROM."""
    if site.kind == "postgres":
        cursor.copy_expert(f"COPY (DELETE FROM {rows} RETURNING *) TO STDOUT", file)
        return
    if site.kind == "mysql":
        cursor.execute(f"SELECT * FROM {rows} FOR UPDATE")
    else:
        cursor.execute(f"DELETE FROM {rows} RETURNING *")
    file.write(marshal.dumps(cursor.fetchall()))
    if site.kind == "mysql":
        cursor.execute(f"DELETE FROM {rows}")


def level_with_copy(site: Any) -> None:
    """Syncs each batch's rows to a file before it commits. It reads them with the usual driver, which is in C."""
    link = shapes.connect(site.server) if site.server else sqlite3.connect(f"{site.folder}/app.db", timeout=300)
    with contextlib.closing(link), open(f"{site.data}/copy", "wb") as file:
        cursor = link.cursor()
        if site.kind == "sqlite":
            cursor.execute("PRAGMA foreign_keys = ON")
        for batch in deletions(site):
            for table, condition in batch:
                delete_with_copy(site, cursor, file, f"{table} WHERE {condition}")
            file.flush()
            os.fsync(file.fileno())
            link.commit()


def run(site: Any, *words: str) -> str:
    """Returns its batch times and peak memory. The memory is sampled, since a child's rusage includes Python's."""
    peak_kb = 0
    with tempfile.TemporaryFile("w+") as log:
        process = subprocess.Popen(
            [site.program, "--data", site.data, "--log-level", "debug", *words, "--yes"], stdout=log, stderr=log)
        while process.poll() is None:
            for kb in re.findall(r"VmHWM:\s+(\d+)", pathlib.Path(f"/proc/{process.pid}/status").read_text()):
                peak_kb = int(kb)
            time.sleep(0.02)
        log.seek(0)
        text = log.read()
    assert process.returncode == 0, text[-2000:]
    ms = [float(ms) for ms in re.findall(r"batch .* items=[1-9]\d* ms=([\d.]+)", text)]
    return f"batches: median {statistics.median(ms):.0f} ms, max {max(ms):.0f} ms; peak memory {peak_kb // 1024} MiB"


def drover_yielding(site: Any, *options: str) -> str:
    """The default, which slows down for the application."""
    return run(site, "sql", "purge", "--url", site.url, "--table", "users", "--where", "has_left = 1",
               "--with-children", *options)


def drover(site: Any) -> str:
    """Without rests, like the scripts."""
    return drover_yielding(site, "--max-delay", "500ms")


def drover_granted(site: Any) -> str:
    """PostgreSQL, as a login that may set session_replication_role."""
    with site.may_skip_checks():
        return drover(site)


def roll_back(site: Any, users: int) -> None:
    start = time.monotonic()
    details = run(site, "rollback", "1")
    print(f"{site.kind:9}{'rollback':17}{time.monotonic() - start:7.2f}  {details}", flush=True)
    assert site.numbers("SELECT count(*) FROM payments") == [6 * users]


def fill(site: Any, users: int) -> None:
    start_over(site)
    create_shop(site, 2 * users)
    site.sql({"mariadb": "ANALYZE TABLE " + ",".join(site.tables), "postgres": "VACUUM ANALYZE",
              "sqlite": "PRAGMA foreign_keys = ON; PRAGMA synchronous = FULL"}[site.dialect])


def no_purge(site: Any) -> None:
    time.sleep(1)


def take_turn(site: Any, users: int, contestant: Callable[[Any], str | None]) -> Result:
    fill(site, users)
    with Application(site, 2 * users) as application:
        start = time.monotonic()
        details = contestant(site) or ""
        seconds = time.monotonic() - start
    assert contestant is no_purge or site.numbers("SELECT count(*) FROM payments") == [3 * users]
    if site.kind == "sqlite":
        site.sql("PRAGMA foreign_keys = OFF")
    ms = sorted(application.ms)
    errors = f"errors {dict(application.errors)}" if application.errors else ""
    return Result(seconds, ms[len(ms) * 99 // 100], ms[-1], f"{details} {errors}".strip())


def show(kind: str, results: dict[str, list[Result]]) -> None:
    """The details are those of the last round."""
    seconds = {name: statistics.median(turn.seconds for turn in turns) for name, turns in results.items()}
    rivals = [name for name in ("cascade", "level_by_level", "level_with_copy") if name in results]
    print(f"{'speed, as a share of':26}seconds", *(f"{name:>15}" for name in rivals), " p99 ms  max ms")
    for name, turns in results.items():
        shares = [f"{seconds[rival] / seconds[name]:15.2f}" if name != "no_purge" else " " * 15 for rival in rivals]
        print(f"{kind:9}{name:17}{seconds[name]:7.2f}", *shares,
              f"{statistics.median(turn.p99_ms for turn in turns):7.1f}",
              f"{statistics.median(turn.longest_ms for turn in turns):7.0f} ", turns[-1].details, flush=True)


def measure(site: Any, options: argparse.Namespace) -> None:
    contestants: list[Callable[[Any], str | None]] = [no_purge, cascade, level_by_level, level_with_copy]
    if site.kind == "postgres":
        contestants.append(drover_granted)
    contestants += [drover_yielding, drover]
    contestants = [one for one in contestants if re.search(options.only, one.__name__)]
    results: dict[str, list[Result]] = {one.__name__: [] for one in contestants}
    for _ in range(options.rounds):
        for one in contestants:
            results[one.__name__].append(take_turn(site, options.users, one))
    show(site.kind, results)
    if not options.only:
        roll_back(site, options.users)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("dir")
    parser.add_argument("users", nargs="?", type=int, default=100000)
    parser.add_argument("kinds", nargs="*", default=["postgres", "mariadb", "sqlite"], help="or mysql")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--only", default="", help="a regular expression for the contestants; skips the rollback")
    options = parser.parse_args()
    os.makedirs(options.dir, exist_ok=True)
    for kind in options.kinds:
        with tempfile.TemporaryDirectory(dir=os.path.abspath(options.dir)) as folder:
            os.chmod(folder, 0o755)
            site = Site(os.path.abspath(f"{options.build}/drover"), kind, folder, OPTIONS.get(kind, ()))
            try:
                measure(site, options)
            finally:
                site.close()


if __name__ == "__main__":
    main()

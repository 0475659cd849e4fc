#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Deletes USERS users with 20 rows each in six tables, half of a shop, while an application uses it.

Usage: bench_family.py BUILD DIR [USERS] [mariadb|mysql|postgres|sqlite ...]
Each contestant gets a fresh copy. Commits are durable. drover's time includes its plan, archive and verification.
Its purge is then rolled back, without the application."""
import os
import pathlib
import re
import statistics
import subprocess
import sys
import tempfile
import time
from typing import Any

from bench_sql import OPTIONS

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests" / "family"))
from family_shop import CHILDREN, Application, Site, create_shop  # type: ignore[import]  # noqa: E402
from harness import start_over  # type: ignore[import]  # noqa: E402

SCRIPT_USERS = 500  # 10,000 rows, like drover's largest batch


def cascade(site: Any) -> None:
    site.sql("DELETE FROM users WHERE has_left = 1")


def level_by_level(site: Any) -> None:
    users = site.numbers("SELECT id FROM users WHERE has_left = 1")
    for at in range(0, len(users), SCRIPT_USERS):
        keys = {"users": ",".join(map(str, users[at:at + SCRIPT_USERS]))}
        keys["orders"] = ",".join(map(str, site.numbers(f"SELECT id FROM orders WHERE parent IN ({keys['users']})")))
        for table, parent, _ in reversed(CHILDREN):
            site.sql(f"DELETE FROM {table} WHERE parent IN ({keys[parent]})")
        site.sql(f"DELETE FROM users WHERE id IN ({keys['users']})")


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
    return f"; batches: median {statistics.median(ms):.0f} ms, max {max(ms):.0f} ms; peak memory {peak_kb // 1024} MiB"


def drover(site: Any) -> str:
    return run(site, "sql", "purge", "--url", site.url, "--table", "users", "--where", "has_left = 1",
               "--with-children")


def drover_granted(site: Any) -> str:
    """PostgreSQL, as a login that may set session_replication_role."""
    with site.may_skip_checks():
        return drover(site)


def roll_back(site: Any, users: int) -> None:
    start = time.monotonic()
    details = run(site, "rollback", "1")
    print(f"{site.kind:9}{'rollback':15}{time.monotonic() - start:6.2f} s{details}", flush=True)
    assert site.numbers("SELECT count(*) FROM payments") == [6 * users]


def measure(site: Any, users: int) -> None:
    limit = 0.0
    contestants: tuple[Any, ...] = (cascade, level_by_level, *[drover_granted] * (site.kind == "postgres"), drover)
    for contestant in contestants:
        start_over(site)
        create_shop(site, 2 * users)
        site.sql({"mariadb": "ANALYZE TABLE " + ",".join(site.tables), "postgres": "VACUUM ANALYZE",
                  "sqlite": "PRAGMA foreign_keys = ON; PRAGMA synchronous = FULL"}[site.dialect])
        if contestant is cascade:
            with Application(site, 2 * users, 10 ** 9) as application:
                time.sleep(1)
            print(f"{site.kind:9}{'no purge':32}{application}")
        with Application(site, 2 * users) as application:
            start = time.monotonic()
            details = contestant(site) or ""
            seconds = time.monotonic() - start
        assert site.numbers("SELECT count(*) FROM payments") == [3 * users]
        limit = limit or seconds
        print(f"{site.kind:9}{contestant.__name__:15}{seconds:6.2f} s {seconds / limit:5.2f}x  {application}{details}",
              flush=True)
        if site.kind == "sqlite":
            site.sql("PRAGMA foreign_keys = OFF")
    roll_back(site, users)


def main() -> None:
    os.makedirs(sys.argv[2], exist_ok=True)
    for kind in sys.argv[4:] or ("postgres", "mariadb", "sqlite"):
        with tempfile.TemporaryDirectory(dir=os.path.abspath(sys.argv[2])) as folder:
            os.chmod(folder, 0o755)
            site = Site(os.path.abspath(f"{sys.argv[1]}/drover"), kind, folder, OPTIONS.get(kind, ()))
            try:
                measure(site, int(sys.argv[3]) if len(sys.argv) > 3 else 100000)
            finally:
                site.close()


if __name__ == "__main__":
    main()

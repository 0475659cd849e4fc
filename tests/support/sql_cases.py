# SPDX-License-Identifier: Apache-2.0
"""Runs test cases on kinds of SQL database. Each kind gets one process and one server for all its cases.

    @case(*SERVERS)                 on MariaDB, MySQL and PostgreSQL
    @case("postgres", long=ALL)     on PostgreSQL, and with --long on the others too

A kind is "sqlite" or one that sql_server.sh knows. The words after the script's first argument are --long and NAMEs;
a case runs if "KIND FUNCTION" contains one of the NAMEs. Without any such word, MySQL runs only a third of the cases
that it shares with MariaDB."""
import multiprocessing
import os
import sys
import tempfile
import traceback
import zlib
from concurrent.futures import ProcessPoolExecutor

from sql_database import why_missing

INNODB = ("mariadb", "mysql")
SERVERS = (*INNODB, "postgres")
ALL = ("sqlite", *SERVERS)
POOLS = ("pgbouncer-session", "pgbouncer-transaction")
IS_LONG = "--long" in sys.argv
KINDS_AT_ONCE = 3
cases = {}  # of each kind


def case(*kinds, long=()):
    def register(function):
        names = [word for word in sys.argv[2:] if word != "--long"] or [""]
        is_spared = not sys.argv[2:] and "mariadb" in kinds and zlib.crc32(function.__name__.encode()) % 3
        for kind in dict.fromkeys((*kinds, *(long if IS_LONG else ()))):
            if any(name in f"{kind} {function.__name__}" for name in names) and not (is_spared and kind == "mysql"):
                cases.setdefault(kind, []).append(function)
        return function
    return register


def run_kind(open_site, kind):
    """Returns the numbers of passed, failed and skipped cases."""
    reason = kind != "sqlite" and why_missing(kind)
    if reason:
        print(f"SKIP {len(cases[kind])} cases on {kind}: {reason}", flush=True)
        return 0, 0, len(cases[kind])
    failed = 0
    with tempfile.TemporaryDirectory() as folder:
        os.chmod(folder, 0o755)  # servers run as another user
        site = open_site(kind, folder)
        for function in cases[kind]:
            try:
                site.reset()
                function(site)
            except Exception:
                failed += 1
                print(f"FAIL {kind} {function.__name__}\n{traceback.format_exc()}", flush=True)
        site.close()
    return len(cases[kind]) - failed, failed, 0


def run_cases(open_site):
    """`open_site(kind, folder)` makes what a case is given, which has reset() and close(). Returns the exit code."""
    with ProcessPoolExecutor(KINDS_AT_ONCE, multiprocessing.get_context("fork")) as pool:
        counts = list(pool.map(run_kind, [open_site] * len(cases), cases))
    passed, failed, skipped = map(sum, zip((0, 0, 0), *counts))
    print(f"{passed} passed, {failed} failed, {skipped} skipped")
    return int(failed > 0 or passed + skipped == 0)

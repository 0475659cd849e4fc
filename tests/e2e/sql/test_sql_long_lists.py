#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A list of several slices: how often its keys are looked up, and that plan and verification stay true although they
look less."""
import contextlib
import json
import os
import pathlib
import signal
import sys

import paths  # noqa: F401
from sql_site import open_site
from harness import ALL, DROVER, KILLED, SERVERS, case, must, run_cases, running, same, until

ROWS = 12000
EVEN = list(range(2, ROWS + 1, 2))  # three slices
# The erase step has ended there, and the verification has not begun.
ERASED = "worker.finished"


def begin(db, keys, *options):
    """Makes the table, and returns the words of a purge of these keys."""
    digits = " UNION ALL ".join(f"SELECT {n} AS d" for n in range(120))
    db.sql("CREATE TABLE t (id int PRIMARY KEY, note varchar(9));"
           f"INSERT INTO t SELECT a.d * 120 + b.d + 1, 'x' FROM ({digits}) a, ({digits}) b WHERE a.d < {ROWS // 120};")
    path = pathlib.Path(db.folder + "-keys")
    path.write_text("".join(f"{key}\n" for key in keys))
    return "sql", "purge", "--url", db.url, "--table", "t", "--keys-from", path, "--yes", *options


@contextlib.contextmanager
def stopped(db, point, words):
    with running(DROVER, "--data", db.data, *words, fault=f"{point}=stop") as purge:
        must(os.WIFSTOPPED(os.waitpid(purge.pid, os.WUNTRACED)[1]), f"{point} was not reached")
        yield
        purge.send_signal(signal.SIGCONT)
        same(purge.wait(120), 0)


def count_late(db):
    return json.loads(db.drover("--json", "report", "1"))["late"]


def count_lookups(db):
    """A session reports its numbers when it ends."""
    until(lambda: db.number("SELECT count(*) FROM pg_stat_activity WHERE usename = 'drover'") == 1)
    return db.number("SELECT idx_scan FROM pg_stat_user_indexes WHERE indexrelname = 't_pkey'")


@case("postgres")
def a_key_is_looked_up_by_the_plan_and_the_delete_only(db):
    words = begin(db, EVEN)
    db.sql("ALTER ROLE drover SET enable_seqscan = off; ALTER ROLE drover SET enable_bitmapscan = off; ANALYZE t;")
    db.drover(*words, "--batch-min", "2500", "--target-ms", "30000")
    lookups = count_lookups(db)
    must(0 < lookups < 3 * len(EVEN), lookups)  # the survey and the first batch repeat a part of the first slice
    same((db.number("SELECT count(*) FROM t"), count_late(db)), (ROWS - len(EVEN), 0))


@case(*ALL)
def a_key_without_a_row_at_the_plan_is_not_deleted_later(db):
    for missing in EVEN[0], EVEN[3000], EVEN[-1]:
        words = begin(db, reversed(EVEN + EVEN[:9]))
        db.sql(f"DELETE FROM t WHERE id = {missing};")
        with stopped(db, "worker.leased", words):
            db.sql(f"INSERT INTO t VALUES ({missing}, 'new');")
        same(db.rows("t", "id % 2 = 0", "id"), [str(missing)])
        operation = json.loads(db.drover("--json", "status", "last").partition("\n}")[0] + "\n}")
        same(operation["items"]["estimated"], len(EVEN) - 1)
        db.sql("DROP TABLE t;")


@case(*ALL)
def keys_are_looked_up_again_after_a_kill(db):
    db.drover(*begin(db, EVEN), fault="erase.after@3=kill", code=KILLED)
    db.sql("INSERT INTO t VALUES (2, 'back');")
    db.drover("run", "1")
    same((db.rows("t", "id % 2 = 0", "id"), count_late(db)), (["2"], 1))


@case(*ALL)
def keys_are_looked_up_again_if_a_row_was_not_deleted(db):
    with stopped(db, "erase.after", begin(db, EVEN)):
        db.sql(f"DELETE FROM t WHERE id = {ROWS}; INSERT INTO t VALUES (2, 'back');")
    same((db.rows("t", "id % 2 = 0", "id"), count_late(db)), (["2"], 1))


@case(*SERVERS)
def keys_are_looked_up_again_after_a_restart(db):
    with stopped(db, ERASED, begin(db, EVEN)):
        db.sql(f"INSERT INTO t VALUES ({ROWS}, 'lost');")
        db.tell("halt")
        db.tell("again")
    same(count_late(db), 1)


if __name__ == "__main__":
    sys.exit(run_cases(open_site))

#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A list of several slices: how often its keys are looked up, and that plan and verification stay true although they
look less. A file that is read in pieces selects the same rows as a short one, in little memory."""
import contextlib
import json
import os
import pathlib
import signal
import sys
import uuid

import paths  # noqa: F401
from peak import run_within
from sql_site import open_site
from harness import ALL, DROVER, INPUT, KILLED, SERVERS, case, must, run_cases, running, same, serving, until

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


def write_export(path, keys, encoding):
    """Some 3 MB, in which most line ends are inside quotes and followed by what looks like a row."""
    note = "\r\n".join(["1,a line of a note"] * 25)
    path.write_bytes(("id,note\r\n" + "".join(f'{key},"{note}"\r\n' for key in keys)).encode(encoding))


@case("sqlite", "postgres")
def a_long_export_is_read_like_a_short_one(db):
    for encoding in "utf-8", "utf-16":
        words = begin(db, [])
        write_export(words[7], EVEN, encoding)
        db.drover(*words)
        same((db.number("SELECT count(*) FROM t"), db.rows("t", "id % 2 = 0")), (ROWS - len(EVEN), []))
        db.sql("DROP TABLE t;")


@case("sqlite")
def a_bad_key_at_the_end_of_a_long_file_is_named_with_its_line(db):
    words = begin(db, [])
    write_export(words[7], [*EVEN, "12x"], "utf-8")
    said = db.drover(*words, code=INPUT)
    must(f"line {2 + 25 * len(EVEN)}:" in said and "12x" in said, said)
    same(db.number("SELECT count(*) FROM t"), ROWS)


@case("sqlite")
def comments_are_skipped_all_through_a_long_file(db):
    db.drover(*begin(db, (f"{key} # {'asked for it ' * 40}" for key in EVEN)))
    same((db.number("SELECT count(*) FROM t"), db.rows("t", "id % 2 = 0")), (ROWS - len(EVEN), []))


@case("postgres")
def a_long_file_is_the_same_job_here_and_at_a_daemon(db):
    words = *begin(db, []), "--idempotency-key", "leavers"
    write_export(words[7], EVEN, "utf-8")
    with serving("--data", db.data) as daemon:
        db.drover(*words, "--server", daemon.url)
    same(db.number("SELECT count(*) FROM t"), ROWS - len(EVEN))
    db.sql("INSERT INTO t VALUES (2, 'new');")
    db.drover(*words)
    same(db.rows("t", "id % 2 = 0", "id"), ["2"])
    write_export(words[7], [*EVEN, 3], "utf-8")
    must("another job" in db.drover(*words, code=INPUT), "a key at the very end makes it another list")


@case("postgres")
def two_spellings_of_a_uuid_are_one_row(db):
    db.fill("t", "id uuid PRIMARY KEY", "md5(n::text)::uuid", ROWS)
    keys = db.rows("t")[:len(EVEN)]
    path = pathlib.Path(db.folder + "-keys")
    path.write_text("\n".join([*keys, *(key.upper() for key in keys[::2])]))
    db.drover("sql", "purge", "--url", db.url, "--table", "t", "--keys-from", path, "--yes")
    operation = json.loads(db.drover("--json", "status", "last").partition("\n}")[0] + "\n}")
    same((operation["items"]["estimated"], db.number("SELECT count(*) FROM t")), (len(keys), ROWS - len(keys)))


@case("sqlite")
def a_list_of_a_million_uuids_takes_little_memory(db):
    keys = [str(uuid.UUID(int=n * 0x9e3779b97f4a7c15f39cc0605cedc835 % 2 ** 128)) for n in range(1000000)]
    values = ", ".join(f"('{key}')" for key in [*keys[::1000], "stays", "stays too"])
    db.sql(f"CREATE TABLE t (id text PRIMARY KEY); INSERT INTO t VALUES {values};")
    path = pathlib.Path(db.folder + "-keys")
    path.write_text("\n".join(keys))
    run_within(50, [DROVER, "--data", db.data, "sql", "purge", "--url", db.url, "--table", "t", "--keys-from", path,
                    "--yes", "--allow-all"])
    same(db.rows("t"), ["stays", "stays too"])


if __name__ == "__main__":
    sys.exit(run_cases(open_site))

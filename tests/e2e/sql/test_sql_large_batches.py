#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""A transaction that the server rejects for its size is split, in a purge, a move, a mask and their rollbacks.
test_sql_large_batches.py BUILD [--long] [NAME...]; see support/harness.py."""
import shutil
import sys

import paths  # noqa: F401
from sql_site import open_site
from harness import BLOCKED, INNODB, case, run_cases, same


def limit(db, kilobytes):
    db.admin(f"SET GLOBAL binlog_cache_size = 4096, GLOBAL max_binlog_cache_size = {kilobytes * 1024};")


@case("mariadb", long=INNODB)
def batches_and_frames_shrink_to_the_binary_logs_cache(db):
    db.fill("mails", "id int PRIMARY KEY, body text", "n, repeat(md5(n), 30)", 400)
    db.fill("twins", "id int, body text", "n % 100 * 4 + 1, repeat('x', 960)", 400)
    for verb, table, *options in (("purge", "mails"), ("purge", "mails", "--dest", db.url, "--into", "old"),
                                  ("mask", "mails", "--mask", "body=null"), ("purge", "twins", "--allow-no-key")):
        whole, kept = db.rows(table), db.rows(table, "id > 300")
        shutil.rmtree(db.data, ignore_errors=True)
        limit(db, 128)
        said = db.drover("sql", verb, "--url", db.url, "--table", table, "--where", "id <= 300", "--allow-scan",
                         "--yes", *options)
        assert " in_ms=" not in said, said  # the log line of a retry
        same((db.rows(table, "body IS NOT NULL"), db.items()["done"]), (kept, 300), options)
        assert "old" not in options or sorted(db.rows("old") + kept) == whole
        limit(db, 32)
        db.drover("rollback", "1", "--yes")
        same(db.rows(table), whole, options)
    same(db.rows("old"), [])


@case("mariadb", long=INNODB)
def statements_shrink_to_the_largest_packet(db):
    db.fill("pages", "url varchar(700) PRIMARY KEY, n int", "repeat(md5(n), 20), n", 400)
    db.admin("SET GLOBAL max_allowed_packet = 32768;")
    db.there_and_back("pages", "n % 4 > 0", batch=500)
    db.there_and_back("pages", "n % 4 > 0", "--dest", db.url, "--into", "old", batch=500)


@case("mariadb", long=INNODB)
def one_row_that_is_too_large_names_the_limit(db):
    db.fill("mails", "id int PRIMARY KEY", "n", 30)
    db.fill("pad", "body text", "repeat('x', 1000)", 80)
    db.admin("CREATE TABLE log (body text);" + "".join(
        f"CREATE TRIGGER on_{event} AFTER {event} ON mails FOR EACH ROW INSERT INTO log SELECT * FROM pad"
        f" WHERE {row}.id = 10;" for event, row in (("delete", "OLD"), ("insert", "NEW"))))
    whole = db.rows("mails")
    limit(db, 32)
    assert "max_binlog_cache_size" in db.purge("mails", "id <= 20", "--allow-triggers", code=BLOCKED)
    limit(db, 128)
    db.drover("quarantine", "retry", "1")
    db.drover("work")
    same(len(db.rows("mails")), 10)
    limit(db, 32)
    db.drover("rollback", "1", "--yes", "--accept", "triggers-fire-again:drover.mails", code=BLOCKED)
    same(len(db.rows("mails")), 29)
    assert "max_binlog_cache_size" in db.drover("archive", "conflicts", "1")
    limit(db, 128)
    db.drover("rollback", "1", "--yes")
    same(db.rows("mails"), whole)


sys.exit(run_cases(open_site))

#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan
"""A rollback writes a batch with few statements, and is as exact as it is row by row.
test_sql_rollback_batches.py BUILD [--long] [NAME...]; see support/harness.py."""
import os
import re
import shutil
import sys

import paths  # noqa: F401
from sql_site import Site
from harness import BLOCKED, KILLED, case, run_cases
import wide_site

SERVERS = ("postgres", "mariadb", "mysql")
ROWS = 3000
BATCHES_MAX = 8  # the first ones are small
WRITE = r'UPDATE (?:ONLY )?"\w+"\."t"'
READ = r'SELECT "id",.* FROM (?:ONLY )?"\w+"\."t"'
LOCKING_READ = READ + ".* FOR UPDATE"


def open_site(kind, folder):
    return Site(kind, os.path.join(folder, kind), tuple(wide_site.SERVER_OPTIONS[kind]))


def fill(db, columns, values, shown="*"):
    shutil.rmtree(db.data, ignore_errors=True)
    db.sql(f"DROP TABLE IF EXISTS t; CREATE TABLE t ({columns});"
           f" INSERT INTO t SELECT {values} FROM {db.series(ROWS)} ORDER BY seq;")
    return db.rows("t", columns=shown)


def update(db, to, where="1 = 1", *options):
    db.drover("sql", "update", "--url", db.url, "--table", "t", "--where", where, "--set", to, "--allow-all",
              "--allow-scan", "--yes", "--batch-max", "1000", "--target-ms", "30000", *options)


def roll_back(db, read=READ, **expected):
    """Returns how many statements have updated the table, and how many have read its rows."""
    with wide_site.statements(db) as statements:
        db.drover("rollback", "1", "--yes", **expected)
    return [sum(bool(re.search(pattern, text)) for text in statements) for pattern in (WRITE, read)]


def check_there_and_back(db, columns, values, to, where="1 = 1"):
    before = fill(db, columns, values)
    update(db, to, where)
    assert db.rows("t") != before
    writes, reads = roll_back(db, LOCKING_READ)
    assert db.rows("t") == before, columns
    assert 0 < writes <= BATCHES_MAX, (columns, where, writes)
    return reads


@case(*SERVERS)
def an_update_is_undone_by_one_statement_a_batch(db):
    """The last keys are too large for a double to tell them apart."""
    for key, where in (("seq", "1 = 1"), ("seq - 1500", "price % 3 <> 0"), ("seq * 1000", "price % 7 <> 0"),
                       ("9223372036854772807 + seq", "price % 2 = 0"), ("-9223372036854775807 + seq", "1 = 1")):
        key = key if db.dialect == "postgres" else key.replace("seq", "CAST(seq AS SIGNED)")
        reads = check_there_and_back(db, "id bigint PRIMARY KEY, price bigint", f"{key}, seq", "price = price * 100",
                                     where)
        assert reads == 0, (key, reads)


@case(*SERVERS)
def rows_between_the_updated_ones_are_left_alone(db):
    """They have the very values that the update wrote. The unsigned keys begin above rows that stay."""
    key = "bigint" if db.dialect == "postgres" else "bigint unsigned"
    for new in "NULL", "7":
        check_there_and_back(db, f"id {key} PRIMARY KEY, v int", f"seq, CASE WHEN seq % 3 > 0 THEN -seq ELSE {new} END",
                             f"v = {new}", "id > 5 AND id % 3 > 0")


@case(*SERVERS)
def a_locked_row_between_the_updated_ones_is_not_waited_for(db):
    before = fill(db, "id int PRIMARY KEY, v int", "seq, seq")
    update(db, "v = -v", "id % 2 = 0")
    with db.transaction("SELECT id FROM t WHERE id = 1001 FOR UPDATE"):
        roll_back(db)
    assert db.rows("t") == before


@case(*SERVERS)
def rows_that_were_found_through_another_index_are_sorted(db):
    before = fill(db, "id int PRIMARY KEY, place int UNIQUE, v int", "seq, seq * 7919 % 3001, seq")
    update(db, "v = -v", "place > 0", "--order-by", "place")
    writes, _ = roll_back(db)
    assert db.rows("t") == before and writes <= BATCHES_MAX, writes


@case("postgres")
def any_key_is_joined(db):
    check_there_and_back(db, "id uuid PRIMARY KEY, price int", "md5(seq::text)::uuid, seq", "price = -price")
    check_there_and_back(db, 'id varchar(9) COLLATE "C", n int, price int, PRIMARY KEY (id, n)',
                         "'''\"?' || seq % 9, seq, seq", "price = -price")


@case(*SERVERS)
def unique_values_are_passed_back_from_row_to_row(db):
    check_there_and_back(db, "id int PRIMARY KEY, place int UNIQUE", "seq, seq", "place = place - 1")


@case("postgres")
def values_of_postgres_come_back_exactly(db):
    db.sql("CREATE TYPE mood AS ENUM ('a b', 'NULL', 'c'); CREATE DOMAIN short AS varchar(9);")
    texts = r"""(ARRAY['', 'NULL', NULL, ' a,b ', '{"\''}', '?é$1', E'\n'])[1 + seq % 7]"""
    for kind, old, new in (
            ("text", texts, "'new'"), ("char(12)", texts, "NULL"), ("short", texts, "'new'"),
            ("text[]", f"ARRAY[{texts}]", "'{}'"), ("bytea", f"convert_to({texts}, 'UTF8')", r"'\x00'"),
            ("json", f"to_json({texts})", "'{ }'"), ("numeric", "round(seq / 7.0, seq % 5)", "-1.0"),
            ("float8", "CASE seq % 3 WHEN 0 THEN 'NaN' WHEN 1 THEN '-0' ELSE 1 / seq::float8 END", "2"),
            ("timestamptz", "to_timestamp(seq * 1000.001)", "'infinity'"), ("bool", "seq % 3 = 0", "NOT v"),
            ("mood", "(ARRAY['a b', 'NULL']::mood[])[1 + seq % 2]", "'c'"),
            ("box", "box(point(0, 0), point(seq, 1))", "NULL")):
        check_there_and_back(db, f"id int PRIMARY KEY, v {kind}", f"seq, {old}", f"v = {new}")


@case("mariadb", "mysql")
def values_of_mariadb_come_back_exactly(db):
    texts = r"ELT(1 + seq % 7, '', 'NULL', NULL, ' a,b ', '\\''', '?é', CONCAT('a', CHAR(0 USING utf8mb4)))"
    for kind, old, new in (
            ("text", texts, "'new'"), ("varchar(9) CHARACTER SET latin1", texts, "NULL"), ("blob", texts, "'new'"),
            ("bigint unsigned", "IF(seq % 2, seq, 18446744073709551615 - seq)", "0"),
            ("decimal(40, 20)", "seq / 7", "-1"), ("double", "1e0 / seq", "2"), ("float", "1e0 / seq", "2"),
            ("timestamp(3) NULL", "FROM_UNIXTIME(seq * 1000.001)", "NULL"),
            ("enum('2', '1', 'c')", "1 + seq % 2", "'c'"),
            ("text", "REPEAT(seq, IF(seq % 500, 1, 2000))", "'new'")):
        check_there_and_back(db, f"id int PRIMARY KEY, v {kind}", f"seq, {old}", f"v = {new}")


@case(*SERVERS)
def rows_that_changed_since_are_conflicts(db):
    """The server's own equality would take each of these changes for none."""
    changes = [("varchar(9)", "concat('a', seq)", "'new'", "'NEW'"), ("bigint", "seq", "7", "NULL"),
               ("varchar(9)", "concat('a', seq)", "'new'", "'new '"), ("varchar(9)", "concat('a', seq)", "NULL", "''")]
    changes += [("varchar(9) CHARACTER SET latin1", "concat('a', seq)", "'é'", "'Ã©'")] * (db.dialect == "mariadb")
    changes += [("numeric", "seq", "1.0", "1.00"), ("float8", "seq", "0", "'-0'")] * (db.dialect == "postgres")
    for kind, old, new, later in changes:
        fill(db, f"id int PRIMARY KEY, v {kind}, was {kind}", f"seq, {old}, {old}")
        update(db, f"v = {new}")
        db.sql(f"UPDATE t SET v = {later} WHERE id = 2900; DELETE FROM t WHERE id = 5;"
               " UPDATE t SET v = was WHERE id = 1500;")
        writes, reads = roll_back(db, LOCKING_READ, code=BLOCKED)
        items = db.items()
        assert (items["undone"], items["conflicts"]) == (ROWS - 2, 2), (kind, items)
        assert db.rows("t", "(v = was) IS NOT TRUE", "id") == ["2900"]
        assert writes <= 2 * BATCHES_MAX and reads > 0, (writes, reads)


@case(*SERVERS)
def a_taken_unique_value_keeps_only_its_row_out(db):
    fill(db, "id int PRIMARY KEY, place int UNIQUE", "seq, seq")
    update(db, "place = -place")
    db.sql("INSERT INTO t VALUES (0, 2000);")
    roll_back(db, code=BLOCKED)
    assert db.rows("t", "place <> id", "id") == ["0", "2000"] and db.items()["conflicts"] == 1


@case(*SERVERS)
def a_batch_that_was_committed_is_repeated_without_harm(db):
    before = fill(db, "id int PRIMARY KEY, price bigint", "seq, seq")
    update(db, "price = price + 1")
    for point in "store.sql.restore.inserted@2", "store.sql.restore.committed@2":
        db.drover("rollback", "1", "--yes", fault=f"{point}=kill", code=KILLED)
    roll_back(db)
    assert db.rows("t") == before and db.items()["undone"] == ROWS


@case("mariadb")
def purged_rows_are_read_back_only_if_the_server_may_change_them(db):
    shows_triggers = [int(part) for part in re.findall(r"\d+", db.sql("SELECT version();"))[:3]] >= [10, 11, 19]
    for kind, is_certain in ("varchar(9)", shows_triggers), ("double", False):
        before = fill(db, f"id int PRIMARY KEY, v {kind}", "seq, seq")
        db.purge("t", "id > 1", "--allow-all", batch=1000)
        _, reads = roll_back(db)
        assert db.rows("t") == before and (reads <= 1) == is_certain, (kind, reads)


@case("mariadb")
def rows_that_are_not_read_back_are_exact(db):
    byte = "CHAR(seq % 256, seq DIV 256, 92, 78, 32)"
    fill(db, "id int AUTO_INCREMENT PRIMARY KEY, b varbinary(9), l varchar(9) CHARACTER SET latin1,"
             " u varchar(9) CHARACTER SET utf8mb4, n decimal(30, 9), at timestamp(6) NULL, d date, span time(2)",
         f"seq, {byte}, {byte}, IF(seq = 7, '😀', ELT(1 + seq % 4, '', 'NULL', CHAR(seq % 128, 92, 78))), -seq / 7,"
         " FROM_UNIXTIME(seq * 1000.000001), '2000-01-01', SEC_TO_TIME(-seq * 100.01)", shown="id")
    db.sql("SET sql_mode = ALLOW_INVALID_DATES; UPDATE t SET id = 0, at = 0, d = '2001-02-31' WHERE id = 1;")
    columns = "id, HEX(b), HEX(l), HEX(u), n, at, d, span"
    before = db.rows("t", "id <> 7", columns)
    db.purge("t", "id < 2999", "--allow-all", batch=1000)
    db.sql("ALTER TABLE t MODIFY u varchar(9) CHARACTER SET utf8mb3;")
    roll_back(db, code=BLOCKED)
    assert db.rows("t", columns=columns) == before and db.items()["misfits"] == 1


@case("mariadb", "mysql")
def null_is_not_silently_replaced(db):
    for command in "purge", "update":
        fill(db, "id int PRIMARY KEY, at timestamp NULL", "seq, IF(seq = 2000, NULL, FROM_UNIXTIME(seq))")
        if command == "purge":
            db.purge("t", "id > 1", "--allow-all", batch=1000)
        else:
            update(db, "at = '2001-01-01'")
        db.sql("ALTER TABLE t MODIFY at timestamp NOT NULL DEFAULT '2002-01-01';")
        roll_back(db, code=BLOCKED)
        assert db.items()["misfits"] == 1 and db.rows("t", "at > '2001-06-01'") == []


if __name__ == "__main__":
    sys.exit(run_cases(open_site))

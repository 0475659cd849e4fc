#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan
"""An undo on SQLite creates no orphan, although nothing enforces the file's foreign keys. Rows that were orphans
before come back as they were. SQLite's own foreign_key_check is the judge. test_sqlite_orphans.py BUILD [NAME...]"""
import json
import shutil
import sys

import paths  # noqa: F401
from harness import BLOCKED, case, run_cases, run_drover
from sql_site import open_site

FORMS = (), ("--with-children",)


def fill_shop(db):
    """Orders 1 to 3 belong to users 1 to 3, and order 4 is an orphan. Shop 1 is found by the parent's collation."""
    shutil.rmtree(db.data, ignore_errors=True)
    db.sql("DROP TABLE IF EXISTS users; DROP TABLE IF EXISTS shops; DROP TABLE IF EXISTS orders;"
           "DROP TABLE IF EXISTS items;")
    db.fill("users", "id INTEGER PRIMARY KEY", "n", 3)
    db.fill("shops", "name TEXT COLLATE NOCASE, n int, PRIMARY KEY (name, n)", "'shop', n", 5)
    db.fill("orders", "id INTEGER PRIMARY KEY, user TEXT REFERENCES users, shop TEXT, n int, lost int REFERENCES gone,"
            " FOREIGN KEY (shop, n) REFERENCES shops", "n, n, 'SHOP', n, NULL", 5)
    db.sql("UPDATE orders SET user = NULL WHERE id = 5; CREATE TABLE items (id INTEGER PRIMARY KEY REFERENCES orders);")


def orphans(db):
    return sorted(db.sql("SELECT \"table\", rowid, parent FROM pragma_foreign_key_check;").splitlines())


def misfits(db, *words):
    return json.loads(run_drover(db.data, *words, "--json", code=BLOCKED).stdout)["items"]["misfits"]


@case("sqlite")
def rows_stay_out_until_their_parent_is_back(db):
    for form in FORMS:
        fill_shop(db)
        db.sql("INSERT INTO items SELECT id FROM orders;" if form else "")
        whole, before = (db.rows("orders"), db.rows("items")), orphans(db)
        db.purge("orders", "id < 5", *form, batch=2)
        db.sql("DELETE FROM users WHERE id = 1; DELETE FROM shops WHERE n = 2;")
        expected = 4 if form else 2
        assert misfits(db, "rollback", "1", "--dry-run") == expected
        db.drover("rollback", "1", "--yes", code=BLOCKED)
        assert db.items()["misfits"] == expected
        assert orphans(db) == before and db.rows("orders", columns="id") == ["3", "4", "5"]
        db.sql("INSERT INTO users VALUES (1); INSERT INTO shops VALUES ('shop', 2);")
        db.drover("rollback", "1", "--yes")
        assert (db.rows("orders"), db.rows("items")) == whole


@case("sqlite")
def an_old_orphan_does_not_come_back_with_a_second_missing_parent(db):
    for form in FORMS:
        fill_shop(db)
        db.purge("orders", "id = 4", *form)
        db.sql("DELETE FROM shops WHERE n = 4;")
        db.drover("restore", "1", "--yes", code=BLOCKED)
        assert orphans(db) == []


@case("sqlite")
def a_key_without_a_parent_table_is_not_checked(db):
    for form in FORMS:
        fill_shop(db)
        db.sql("UPDATE orders SET lost = 7;")
        db.there_and_back("orders", "id < 5", *form)


@case("sqlite")
def the_undo_of_an_update_or_mask_sets_no_reference_to_a_missing_parent(db):
    for command, change in (("update", ("--set", "user = 3")), ("mask", ("--mask", "user=null"))):
        fill_shop(db)
        db.drover("sql", command, "--url", db.url, "--table", "orders", "--where", "id IN (1, 2, 4)", *change, "--yes")
        db.sql("DELETE FROM users WHERE id = 1;")
        db.drover("rollback", "1", "--yes", code=BLOCKED)
        assert orphans(db) == ["orders|4|users"] and db.rows("orders", "id = 2", "user") == ["2"]


@case("sqlite")
def a_chain_comes_back_across_batches(db):
    for form in FORMS:
        db.sql("DROP TABLE IF EXISTS steps;")
        db.fill("steps", "id INTEGER PRIMARY KEY, next int REFERENCES steps", "n, NULLIF(n + 1, 41)", 40)
        db.there_and_back("steps", "id < 30", *form, batch=4)


sys.exit(run_cases(open_site))

#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""A first plan finds a quoted name, corrects a wrong one, gives an index that works, and needs no right to write.
test_sql_first_try.py BUILD [--long] [NAME...]; see support/harness.py."""
import os
import pathlib
import re
import sys

import paths  # noqa: F401
from sql_site import open_site
from harness import ALL, BLOCKED, DROVER, INPUT, NOT_FOUND, REFUSED, case, run_cases, run_command, same


def plan(db, table, *options, verb="purge", url=None, **expected):
    return db.drover("sql", verb, "--url", url or db.url, "--table", table, "--dry-run", *options, **expected)


@case("sqlite", "postgres", long=ALL)
def names_are_read_as_the_client_prints_them(db):
    schema, name = {"sqlite": ("main", '"User"'), "postgres": ("public", '"User"'),
                    "mariadb": ("`drover`", "`User`")}[db.dialect]
    db.fill(name, "id int PRIMARY KEY, created_at int", "n, n", 10)
    assert "created_at" in plan(db, name, "--older-than", "1d", "--column", "createdAt", code=INPUT)
    assert "User" in plan(db, "usre", "--where", "id < 3", code=NOT_FOUND)
    db.purge(name, "id = 1")
    db.purge(f"{schema}.{name}", "id = 2")
    same(len(db.rows(name)), 8)
    db.drover("rollback", "1", "--yes")
    same(len(db.rows(name)), 9)


@case("sqlite", "postgres", long=ALL)
def the_index_of_the_first_plan_serves_later_runs(db):
    db.fill("audit", "id int PRIMARY KEY, kind int, at bigint", "n, 1, 1600000000 + n * 900000")
    backlog, night = ("--older-than", "90d", "--column", "at"), ("--where", "kind = 1 AND at < 1603000000")
    statement = re.search("CREATE INDEX[^;]*;", plan(db, "audit", *backlog))[0]
    assert statement in plan(db, "audit", *night)
    db.sql(statement)
    assert "INDEX" not in plan(db, "audit", *backlog) + plan(db, "audit", *night)


@case("postgres", long=("mariadb", "mysql"))
def an_undo_says_why_it_has_written_nothing(db):
    db.fill("users", "id int PRIMARY KEY", "n", 9)
    db.fill("notes", "id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES users (id)", "n", 9)
    for table in "notes", "users":
        db.drover("sql", "purge", "--url", db.url, "--table", table, "--where", "id = 7", "--yes")
    assert "operation 2" in db.drover("rollback", "1", "--yes", code=BLOCKED)
    same(["already" in db.drover("restore", "2", "--key", "7", "--yes") for _ in range(2)], [False, True])
    db.drover("rollback", "1", "--yes")
    same(len(db.rows("notes")), 9)


def plan_every_kind(db, url):
    said = [plan(db, "t", "--where", "id <= 123", *options, verb=verb, url=url) for verb, *options in (
        ("purge",), ("purge", "--irreversible"), ("purge", "--dest", url, "--into", "old"),
        ("purge", "--keep-newest", "1", "--newest-by", "id"), ("mask", "--mask", "note=null"))]
    assert all(re.search("12[23]", text) for text in said), said
    return said


@case("postgres", long=("mariadb", "mysql"))
def a_dry_run_needs_only_a_login_that_reads(db):
    db.fill("t", "id int PRIMARY KEY, note text", "n, 'x'")
    db.admin(f"CREATE USER reader {'PASSWORD' if db.kind == 'postgres' else 'IDENTIFIED BY'} 'first';"
             "GRANT SELECT ON t TO reader;")
    url = db.url.replace(f"drover:{db.password_url}", "reader:first")
    *purges, mask = plan_every_kind(db, url)
    assert all("DELETE" in said for said in purges) and "UPDATE" in mask, (purges, mask)
    db.purge("t", "id <= 123", "--dest", url, "--into", "old", url=url, code=REFUSED)


@case("sqlite")
def a_dry_run_reads_a_file_in_a_read_only_folder(db):
    db.fill("t", "id int PRIMARY KEY, note text", "n, 'x'")
    unprivileged = ["setpriv", "--bounding-set=-dac_override"] * (os.geteuid() == 0)
    for mode in "delete", "wal":
        db.sql(f"PRAGMA journal_mode = {mode};")
        file = pathlib.Path(f"{db.folder}-{mode}", "copy.db")
        file.parent.mkdir()
        file.write_bytes(pathlib.Path(db.folder).read_bytes())
        file.chmod(0o444)
        file.parent.chmod(0o555)
        for options in (), ("--dest", f"sqlite:{file}", "--into", "old"):
            said = run_command([*unprivileged, DROVER, "--data", db.data, "sql", "purge", "--url", f"sqlite:{file}",
                                "--table", "t", "--where", "id <= 123", "--dry-run", *options]).stdout
            assert "123" in said and "read-only" in said, said
        file.parent.chmod(0o755)


@case("postgres", long=("mariadb", "mysql"))
def a_dry_run_works_on_a_read_only_database(db):
    db.fill("t", "id int PRIMARY KEY, note text", "n, 'x'")
    if db.kind == "postgres":
        data = db.admin("SHOW data_directory;").strip()
        db.tell("halt")
        pathlib.Path(data, "standby.signal").touch()
        db.tell("again")
    else:
        db.admin("SET GLOBAL read_only = 1;")
    said = plan_every_kind(db, db.url)
    assert all("read-only" in text for text in said), said
    if db.kind == "postgres":
        db.admin("SELECT pg_promote();")


sys.exit(run_cases(open_site))

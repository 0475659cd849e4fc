#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What a small job costs the server in logins and statements, and that its one connection keeps its settings.
test_sql_statement_counts.py BUILD [--long] [NAME...]; see support/harness.py."""
import json
import os
import pathlib
import re
import sys
import time

import paths  # noqa: F401
from sql_site import Site
from harness import case, run_cases
import wide_site

SERVERS = ("postgres", "mariadb", "mysql")
LOGIN = {"postgres": "LOG:  connection authorized", "mariadb": r"\d Connect\t"}
COLUMNS = "id int PRIMARY KEY, account int, at timestamp NULL, note varchar(20)"
DUE = "at <= '2000-01-01'"


def open_site(kind, folder):
    options = ((*wide_site.SERVER_OPTIONS[kind], "-c", "log_connections=on") if kind == "postgres" else
               tuple(wide_site.SERVER_OPTIONS["mariadb"]))
    return Site(kind, os.path.join(folder, kind), options)


def fill(db, table, due):
    db.fill(table, COLUMNS, f"n, n % 10, CASE WHEN n <= {due} THEN TIMESTAMP '1999-01-01 00:00:00' "
                            "ELSE TIMESTAMP '2030-01-01 00:00:00' END, 'x'")
    db.sql(f"CREATE INDEX {table}_at ON {table} (at); CREATE INDEX {table}_account ON {table} (account, at);")


def cost(db, command, table, *options):
    """The logins and statements of one job on a named store."""
    db.job(table, "")
    os.mkdir(db.data)
    pathlib.Path(db.data, "drover.json").write_text(json.dumps({"threads": 1, "stores": {"shop": {"url": db.url}}}))
    log = pathlib.Path(db.folder, "log" if db.dialect == "postgres" else "data/queries")
    before = log.stat().st_size
    with wide_site.statements(db) as statements:
        db.drover("sql", command, "--url", "shop", "--table", table, "--yes", "--target-ms", "30000", *options)
    return len(re.findall(LOGIN[db.dialect], log.read_bytes()[before:].decode(errors="replace"))), len(statements)


@case(*SERVERS)
def a_night_with_nothing_due_logs_in_once(db):
    fill(db, "quiet", due=0)
    for selection in (("--where", DUE), ("--older-than", "30d", "--column", "at")):
        logins, statements = cost(db, "purge", "quiet", *selection)
        assert logins == 1 and 10 < statements <= 65, (selection, logins, statements)


@case(*SERVERS)
def a_small_job_runs_on_the_connection_of_its_plan(db):
    keys = pathlib.Path(db.folder + "-keys")
    keys.write_text("id\n1\n2\n3\n")
    for table, left, command, *options in (
            ("by_where", 597, "purge", "--where", DUE),
            ("by_age", 597, "purge", "--older-than", "7000d", "--column", "at"),
            ("by_list", 597, "purge", "--keys-from", str(keys)),
            ("by_rank", 590, "purge", "--keep-newest", "59", "--newest-per", "account", "--newest-by", "at"),
            ("masked", 597, "mask", "--where", DUE, "--mask", "note=null")):
        fill(db, table, due=3)
        began = time.monotonic()
        logins, statements = cost(db, command, table, *options)
        is_late = time.monotonic() - began >= 5  # then the plan's connection is too old to be passed on
        assert len(db.rows(table, "note = 'x'")) == left
        assert logins <= 1 + is_late and statements <= 130, (table, logins, statements)


@case(*SERVERS)
def the_time_zone_of_a_selection_does_not_reach_the_archive(db):
    keys = pathlib.Path(db.folder + "-keys")
    keys.write_text("id\n1\n2\n3\n")
    db.fill("zoned", COLUMNS.replace("timestamp", "timestamptz" if db.dialect == "postgres" else "timestamp"),
            "n, n, TIMESTAMP '1999-01-01 00:00:00', 'x'")
    db.there_and_back("zoned", DUE, "--keys-from", str(keys), "--where-timezone", "+09:00", stays="id > 3")


sys.exit(run_cases(open_site))

#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: core no-build
"""A case of run_cases() sees nothing of the cases before it: test_case_isolation.py [BUILD] [NAME...]

Every case creates the same objects and leaves them behind, so it fails if those of an earlier case are still there."""
import os
import sys

import paths  # noqa: F401
from sql_site import open_site
from sql_wire import Sqlite
from harness import case, run_cases, same

KINDS = ("sqlite", "mariadb", "postgres", "pgbouncer-transaction")
# For each dialect: a query, its result on a new server, and the statements that change that result.
SETTINGS = {
    "postgres": ("SELECT current_setting('work_mem'), current_setting('lock_timeout'), rolcreatedb"
                 " FROM pg_roles WHERE rolname = user;",
                 "4MB\t0\tf\n",
                 "ALTER SYSTEM SET work_mem = '5MB'; SELECT pg_reload_conf(); ALTER ROLE drover CREATEDB;"
                 "ALTER ROLE drover SET lock_timeout = '9s';"),
    "mariadb": ("SELECT @@read_only, @@time_zone, count(*) FROM information_schema.user_privileges"
                " WHERE privilege_type = 'RELOAD';",
                "0\tSYSTEM\t0\n",
                "SET GLOBAL read_only = 1, GLOBAL time_zone = '+09:00'; GRANT RELOAD ON *.* TO drover;")}
SERVER_OBJECTS = {
    "postgres": "CREATE ROLE clerk; CREATE DATABASE other OWNER clerk; GRANT SELECT ON t TO clerk;"
                "GRANT SET ON PARAMETER session_replication_role TO clerk;"
                "SELECT pg_create_physical_replication_slot('standby');"
                "BEGIN; INSERT INTO t VALUES (2); PREPARE TRANSACTION 'pending';",
    "mariadb": "CREATE USER clerk; CREATE ROLE clerks; GRANT SELECT ON t TO clerk; CREATE DATABASE other;"
               "CREATE TABLE other.child (id int, FOREIGN KEY (id) REFERENCES drover.t (id));"
               "XA START 'pending'; INSERT INTO t VALUES (2); XA END 'pending'; XA PREPARE 'pending';"}
open_sessions = []


def leave_everything_behind(db):
    os.mkdir(db.data)
    os.mkdir(db.folder + "-export")
    db.sql("CREATE TABLE t (id int PRIMARY KEY);")
    session = Sqlite(db.folder) if db.kind == "sqlite" else db.connect()
    open_sessions.append(session)
    session.query("BEGIN")
    session.query("INSERT INTO t VALUES (1)")
    if db.kind != "sqlite":
        query, expected, change = SETTINGS[db.dialect]
        same(db.sql(query), expected, "settings and privileges")
        db.admin(change + SERVER_OBJECTS[db.dialect])


@case(*KINDS)
def the_first_case_has_an_empty_database(db):
    leave_everything_behind(db)


@case(*KINDS)
def the_next_case_may_use_the_same_names(db):
    leave_everything_behind(db)


@case("mariadb", "postgres")
def a_case_may_leave_the_server_stopped(db):
    leave_everything_behind(db)
    db.tell("crash")


@case("mariadb", "postgres")
def the_next_case_has_a_running_server(db):
    leave_everything_behind(db)


if __name__ == "__main__":
    sys.exit(run_cases(open_site))

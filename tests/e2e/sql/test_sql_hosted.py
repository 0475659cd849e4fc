#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""Aurora's lag, readers and failover, played by ordinary servers, and identities that are partly hidden.
test_sql_hosted.py BUILD [--long] [NAME...]; see support/harness.py."""
import contextlib
import pathlib
import sys
import threading

import paths  # noqa: F401
from denials import Renamer, deny
from sql_site import Site, open_site
from harness import BLOCKED, DROVER, INNODB, REFUSED, case, run_cases, running, until

COLUMNS = "id int PRIMARY KEY, n int"
WAL = ("pg_current_wal_lsn", "pg_current_wal_flush_lsn", "pg_last_wal_receive_lsn", "pg_last_wal_replay_lsn",
       "pg_last_xact_replay_timestamp")
VIEW, OLDER_VIEW = "information_schema.replica_host_status", "mysql.ro_replica_status"


def play_aurora(db):
    """Returns a proxy. The table `instances` has a writer, a reader, and a reader that was removed."""
    db.fill("t", COLUMNS, "n, n", 100)
    db.sql("CREATE TABLE instances (server_id text, session_id text, replica_lag_in_msec float,"
           " last_update_timestamp timestamp NULL); INSERT INTO instances VALUES"
           " ('db-1', 'MASTER_SESSION_ID', 900000, NULL), ('db-2', 'a', 20, NULL), ('db-3', 'b', 900000, '2020-01-01');"
           "CREATE VIEW hosts AS SELECT *, replica_lag_in_msec AS replica_lag_in_milliseconds,"
           " last_update_timestamp AS last_updated_timestamp FROM instances;")
    if db.dialect == "postgres":
        deny(db, WAL, "raises")
        db.sql("CREATE FUNCTION aurora_version() RETURNS text RETURN '15.4.0';"
               "CREATE FUNCTION aurora_replica_status() RETURNS SETOF instances LANGUAGE sql AS 'TABLE instances';")
    return contextlib.closing(Renamer(db, {"@@aurora_version": "'3.08.0'", VIEW: "drover.hosts"}))


def warning(db, url, *options):
    return db.plan("t", "id <= 20", *options, url=url)["warning"] or ""


def restart(db, how="halt"):
    db.tell(how)
    db.tell("again")


@case("postgres", "mysql")
def the_lag_of_auroras_readers_is_a_brake(db):
    with play_aurora(db) as aurora:
        for options in (), ("--replica", aurora.url):
            db.sql("UPDATE instances SET replica_lag_in_msec = 20 WHERE server_id = 'db-2';")
            assert not warning(db, aurora.url, *options)
            db.sql("UPDATE instances SET replica_lag_in_msec = 60000.5 WHERE server_id = 'db-2';")
            assert "db-2" in warning(db, aurora.url, *options)
        assert not warning(db, aurora.url + "?drover.ignoreStandby=db-2")
        aurora.texts[OLDER_VIEW] = aurora.texts.pop(VIEW)
        with running(DROVER, "--data", db.data, *db.job("t", "id <= 10", aurora.url)) as purge:
            until(lambda: '"replica_lag"' in db.drover("--json", "explain", "1", code=None), 30)
            assert len(db.rows("t")) == 100
            db.sql("UPDATE instances SET replica_lag_in_msec = 20;")
            assert purge.wait(60) == 0
        db.sql("DROP TABLE instances CASCADE;")
        assert "grant" in warning(db, aurora.url, "--replica", aurora.url)


@case("postgres", "mariadb", long=INNODB)
def a_reader_is_refused_but_may_be_named_as_a_replica(db):
    with contextlib.closing(Site(db.kind, db.folder + "2")) as reader, play_aurora(reader):
        if db.kind == "postgres":
            pathlib.Path(reader.folder, "data/standby.signal").touch()
        else:
            reader.admin("SET GLOBAL innodb_fast_shutdown = 0;")
            command = pathlib.Path(reader.folder, "command")
            command.write_text(command.read_text().replace("--server-id=1", "--innodb-read-only"))
        restart(reader)
        for options in (), ("--with-children",):
            assert "writer" in reader.purge("t", "id <= 10", *options, code=REFUSED)
        reader.drover("sql", "update", *reader.job("t", "id <= 10")[2:], "--set", "n = 0", code=REFUSED)
        reader.plan("t", "id <= 10")
        db.fill("t", COLUMNS, "n, n", 100)
        db.there_and_back("t", "id <= 10", "--replica", reader.url)


@case("postgres", "mariadb")
def a_replica_that_hides_its_lag_is_a_warning(db):
    db.fill("t", COLUMNS, "n, n", 100)
    if db.kind == "postgres":
        deny(db, WAL)
    else:
        db.admin("REVOKE SLAVE MONITOR ON *.* FROM drover;")
    assert "grant" in db.purge("t", "id <= 10", "--replica", db.url)


class Demoting(Renamer):
    """From the first COMMIT on, the open connections lead to a reader, and new ones to the writer."""

    def __init__(self, db):
        self.demoted = None
        super().__init__(db)

    def rewrite(self, data):
        if threading.current_thread() in (self.demoted or ()) and b"START TRANSACTION" in data:
            text = b"\3START TRANSACTION READ ONLY"
            return len(text).to_bytes(4, "little") + text
        if self.demoted is None and data.endswith(b"\3COMMIT"):
            self.demoted = threading.enumerate()  # each connection has its own threads
        return data


@case("mariadb")
def a_writer_that_becomes_a_reader_is_left_for_the_new_one(db):
    db.fill("t", COLUMNS, "n, n", 100)
    whole = db.rows("t")
    for options in (), ("--with-children",):
        with contextlib.closing(Demoting(db)) as endpoint:
            said = db.purge("t", "id <= 90", *options, url=endpoint.url, batch=10)
            assert "1792" in said and db.items()["done"] == 90, said  # the server's number for that refusal
            db.drover("rollback", "1", "--yes")
            assert db.rows("t") == whole


@case(long=["postgres"])
def a_run_that_waits_on_a_read_only_server_connects_again(db):
    db.fill("t", COLUMNS, "n, n", 100)
    db.admin("ALTER ROLE drover SET default_transaction_read_only = on;")
    with running(DROVER, "--data", db.data, *db.job("t", "id <= 10")) as purge:
        until(lambda: '"read_only"' in db.drover("--json", "explain", "1", code=None), 30)
        db.admin("ALTER ROLE drover RESET ALL;")  # only new sessions see this
        assert purge.wait(60) == 0


@case("postgres")
def an_identity_that_is_hidden_on_one_side_admits_only_the_right_database(db):
    def show_identity(is_shown):
        for site in db, other:
            site.admin(f"{'GRANT' if is_shown else 'REVOKE'} EXECUTE ON FUNCTION pg_control_system,"
                       f" pg_current_wal_flush_lsn {'TO' if is_shown else 'FROM'} PUBLIC;")

    with contextlib.closing(Site(db.kind, db.folder + "2")) as other, contextlib.closing(Renamer(db)) as tunnel:
        oid = db.number("SELECT oid FROM pg_database WHERE datname = 'drover'")
        db.fill("t", COLUMNS, "n, n", 100)
        for at_plan, at_rollback in (False, False), (True, False), (False, True):
            if at_plan:  # from here on, not even the database's number differs
                other.admin(f"\\c postgres\nDROP DATABASE drover; CREATE DATABASE drover OWNER drover OID {oid};")
            other.sql(f"CREATE TABLE IF NOT EXISTS t ({COLUMNS});")
            show_identity(at_plan)
            db.purge("t", "id <= 10", url=tunnel.url)
            show_identity(at_rollback)
            restart(db)
            tunnel.target = ("127.0.0.1", other.port)
            db.drover("rollback", "1", "--yes", code=BLOCKED)
            tunnel.target = ("127.0.0.1", db.port)
            db.drover("rollback", "1", "--yes")
            assert (len(db.rows("t")), other.rows("t")) == (100, [])

        db.purge("t", "id <= 10")
        show_identity(False)
        restart(db, "crash")  # this leaves no proof
        assert "pg_control_system" in db.drover("rollback", "1", "--yes", code=BLOCKED)
        db.drover("rollback", "1", "--yes", "--url", db.url, "--same-database")
        assert len(db.rows("t")) == 100


@case("postgres", long=["pgbouncer-transaction"])
def functions_may_be_revoked_in_the_middle_of_a_run(db):
    db.fill("t", COLUMNS, "n, 0", 100)
    with running(DROVER, "--data", db.data, "sql", "update", *db.job("t", "id <= 90")[2:], "--set", "n = n + 1",
                 "--rate", "40", "--batch-max", "5") as update:
        until(lambda: db.rows("t", "n = 1"))
        deny(db, [*WAL, "pg_control_system", "pg_stat_archiver", "pg_stat_get_activity", "pg_total_relation_size"])
        assert update.wait(60) == 0
    assert len(db.rows("t", "n = 1")) == 90
    db.drover("rollback", "1", "--yes")
    assert len(db.rows("t", "n = 0")) == 100


sys.exit(run_cases(open_site))

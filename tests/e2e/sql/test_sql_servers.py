#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""`sql purge` on schemas and servers as people run them: foreign keys, unusual keys, locks, settings, standbys.
test_sql_servers.py BUILD [--long] [NAME...]; see support/harness.py."""
import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import sys

import paths  # noqa: F401
from sql_site import Site, open_site
from harness import (ALL, BLOCKED, DROVER, INNODB, KILLED, NOT_FOUND, REFUSED, SERVERS, SUPPORT, case, run_cases,
                     running, until)


@case(*ALL)
def parents_go_unless_something_refers_to_them(db):
    db.fill("users", "id int PRIMARY KEY, area int NOT NULL, UNIQUE (area, id)", "n, n % 3")
    db.fill("orders", "u int, FOREIGN KEY (u) REFERENCES users (id) ON DELETE CASCADE", "n * 150", 4)
    db.fill("notes", "u int, FOREIGN KEY (u) REFERENCES users (id) ON DELETE SET NULL", "NULLIF(n, 1)", 2)
    db.fill("bills", "u int, a int, FOREIGN KEY (a, u) REFERENCES users (area, id)", "7, 1", 1)
    db.sql("CREATE INDEX orders_u ON orders (u);")
    children = [db.rows(table) for table in ("orders", "notes", "bills")]
    assert "--with-children" in db.purge("users", "id = 150", code=REFUSED)
    db.there_and_back("users", "id <= 400", stays="id > 400 OR id IN (2, 7, 150, 300)")
    assert {"4", "--with-children"} <= set(db.plan("users", "id <= 400")["warning"].split())
    assert children == [db.rows(table) for table in ("orders", "notes", "bills")]


@case("sqlite", "mariadb", "postgres", long=ALL)
def a_tree_goes_leaves_first_and_comes_back_root_first(db):
    for table, rule in (("tree", ""), ("falling", "ON DELETE CASCADE")):
        db.fill(table, f"id int PRIMARY KEY, up int, FOREIGN KEY (up) REFERENCES {table} (id) {rule}",
                "n, NULLIF((n - n % 2) / 2, 0)", 300)
    db.sql("CREATE INDEX tree_up ON tree (up);")
    ancestors = "id IN (256, 128, 64, 32, 16, 8, 4, 2, 1)"
    db.there_and_back("falling", "id <> 256", stays=ancestors)
    whole, kept = db.rows("tree"), db.rows("tree", ancestors)
    db.purge("tree", "id <> 256", fault="erase.after@5=kill", code=KILLED)
    db.drover("run", "1", "--yes")
    assert db.rows("tree") == kept
    assert (db.items()["done"], db.items()["late"]) == (291, 8)
    db.drover("rollback", "1", "--yes")
    assert db.rows("tree") == whole
    if db.kind in SERVERS:
        db.drover("purge", "--url", db.url, "--database", "drover" if db.dialect == "mariadb" else "public",
                  "--collection", "tree", "--filter", '{"id": {"ne": 256}}', "--allow-all",
                  "--allow-scan", "--yes")
        assert db.rows("tree") == kept


@case("postgres")
def a_cascade_into_hidden_rows_or_from_a_partition_never_runs(db):
    db.sql("CREATE TABLE whole (id int PRIMARY KEY) PARTITION BY RANGE (id);"
           "CREATE TABLE part PARTITION OF whole DEFAULT; INSERT INTO whole VALUES (1), (2), (3);")
    db.fill("hidden", "w int REFERENCES whole ON DELETE CASCADE", "n", 1)
    db.there_and_back("part", "id < 3", stays="id <> 2")
    db.sql("ALTER TABLE hidden ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;")
    db.purge("whole", "id < 3", code=REFUSED)


@case("mariadb", "postgres")
def a_batch_that_is_deleted_first_survives_every_failure(db):
    """MySQL has no DELETE ... RETURNING, so it always archives first."""
    db.fill("dense", "id smallint PRIMARY KEY, v int", "32167 + n, n % 3")
    db.there_and_back("dense", "id < 32500")
    whole, kept = db.rows("dense"), db.rows("dense", "v = 0")
    db.purge("dense", "v > 0", fault="store.sql.take.deleted=kill", code=KILLED)
    assert len(db.rows("dense")) == 500
    db.drover("run", "1", "--yes", fault="erase.before@3=kill", code=KILLED)
    db.drover("run", "1", "--yes")
    assert (db.rows("dense"), db.items()["done"]) == (kept, 400)
    db.drover("rollback", "1", "--yes")
    assert db.rows("dense") == whole
    db.purge("dense", "v > 0", "--irreversible", fault="store.sql.erase.committed@2=error")
    assert (db.rows("dense"), db.items()["done"]) == (kept, 400)


@case("mariadb", long=INNODB)
def a_table_without_transactions_is_archived_first(db):
    db.fill("old", "id int PRIMARY KEY", "n")
    db.sql("ALTER TABLE old ENGINE=MyISAM;")
    db.purge("old", "id < 500", fault="erase.archived@2=kill", code=KILLED)
    assert len(db.rows("old")) == 500


@case("mariadb")
def the_application_wins_a_row_that_it_reached_by_another_index(db):
    """MySQL cannot switch off the wait for an index entry."""
    db.fill("live", "id int PRIMARY KEY, name int UNIQUE, old int", "n, n, n <= 300")
    with contextlib.ExitStack() as stack:
        with db.transaction("SELECT id FROM live WHERE name = 150 LOCK IN SHARE MODE") as send:
            purge = stack.enter_context(running(DROVER, "--data", db.data, *db.job("live", "old")))
            until(lambda: db.rows("live", "old", "id") == ["150"])
            send("UPDATE live SET old = 0 WHERE name = 150;")
        assert purge.wait(120) == 0
    assert db.rows("live", "id <= 300", "id") == ["150"]


@contextlib.contextmanager
def stopped(db, fault, *job):
    """The job stands still at the fault point during the block, and must then succeed."""
    with running(DROVER, "--data", db.data, *job, fault=f"{fault}=stop") as purge:
        assert os.WIFSTOPPED(os.waitpid(purge.pid, os.WUNTRACED)[1])
        yield
        purge.send_signal(signal.SIGCONT)
        assert purge.wait(120) == 0


def narrow_login(db, tables):
    """The URL of a login with the rights that the manual names. Without UPDATE it cannot lock rows."""
    if db.number("SELECT count(*) FROM pg_roles WHERE rolname = 'narrow'") == 0:
        db.admin(f"CREATE ROLE narrow LOGIN PASSWORD '{db.password}';")
    db.sql(f"GRANT SELECT, INSERT, DELETE ON {tables} TO narrow;")
    return db.url.replace("//drover:", "//narrow:")


@case("postgres")
def a_login_without_update_purges_every_kind_of_batch(db):
    db.fill("lone", "id int PRIMARY KEY", "n")
    db.fill("lone_child", "up int REFERENCES lone ON DELETE CASCADE", "7", 1)
    db.fill("keyless", "id int", "n % 300")
    db.fill("single", "id int PRIMARY KEY", "n")
    db.sql("CREATE TABLE cut (id int PRIMARY KEY) PARTITION BY RANGE (id);"
           "CREATE TABLE cut_all PARTITION OF cut DEFAULT; INSERT INTO cut VALUES (1), (2);")
    url = narrow_login(db, "lone, lone_child, keyless, single, cut")
    for table, where, left, options in (("single", "id = 1", 599, ()), ("lone", "id <= 250", 351, ()),
                                        ("keyless", "id < 100", 400, ("--allow-no-key",)), ("cut", "id = 1", 1, ())):
        whole = db.rows(table)
        assert db.plan(table, where, *options, url=url)["rehearsed_rows"] > 0
        db.purge(table, where, *options, url=url)
        assert len(db.rows(table)) == left
        db.drover("rollback", "1", "--yes")
        assert db.rows(table) == whole
    with contextlib.ExitStack() as stack:
        with db.transaction("SELECT id FROM single WHERE id = 150 FOR UPDATE"):
            purge = stack.enter_context(running(DROVER, "--data", db.data, *db.job("single", "id <= 300", url)))
            until(lambda: db.rows("single", "id <= 300") == ["150"])
        assert purge.wait(120) == 0
    assert db.rows("single", "id <= 300") == []
    db.sql("CREATE FUNCTION kept() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN OLD; END';"
           "CREATE TRIGGER stamped BEFORE UPDATE ON lone_child FOR EACH ROW EXECUTE FUNCTION kept();")
    db.purge("lone", "id = 399", url=url)
    for table, triggered in ("single", "single"), ("lone", "lone_child"):
        db.sql(f"CREATE TRIGGER kept BEFORE DELETE ON {triggered} FOR EACH ROW EXECUTE FUNCTION kept();")
        job = table, "id = 400", "--allow-triggers"
        assert "UPDATE on any one" in db.plan(*job, url=url)["warning"]
        db.purge(*job, url=url, code=BLOCKED)
        db.sql(f"GRANT UPDATE (id) ON {table} TO narrow;")
        db.purge(*job, url=url)
        assert db.rows(table, "id = 400") == []


@case("postgres")
def a_login_without_update_loses_no_write_between_comparing_and_deleting(db):
    writes = [("", "UPDATE {} SET old = false WHERE id = 5", ["5"]), ("", "DELETE FROM {} WHERE id = 5", []),
              ("", "UPDATE {} SET note = 'new' WHERE id = 5", [])]
    writes += [(rule, "INSERT INTO {}_child VALUES (5)", ["5"])
               for rule in ("", "DEFERRABLE INITIALLY DEFERRED", "ON DELETE CASCADE", "ON DELETE SET NULL")]
    for n, (rule, write, stays) in enumerate(writes):
        table = f"raced{n}"
        db.fill(table, "id int PRIMARY KEY, old bool, note text", "n, n <= 20, ''", 30)
        db.fill(f"{table}_child", f"up int REFERENCES {table} {rule}", "30", 1)
        job = db.job(table, "old", narrow_login(db, f"{table}, {table}_child"))
        with stopped(db, "store.sql.erase.looked", *job):
            db.sql(write.format(table) + ";")
            whole, children = db.rows(table), db.rows(f"{table}_child")
        assert (db.rows(table, "id <= 20", "id"), db.rows(f"{table}_child")) == (stays, children), write
        db.drover("rollback", "1", "--yes")
        assert db.rows(table) == whole, write


@case("postgres")
def only_archived_rows_go_when_keyless_rows_change_their_positions(db):
    db.fill("moved", "id int", "n", 60)
    with stopped(db, "erase.archived@1", *db.job("moved", "id <= 50"), "--allow-no-key", "--batch-max", "10"):
        db.sql("CREATE INDEX mixed ON moved ((id > 50), id DESC); CLUSTER moved USING mixed;")
        whole = db.rows("moved")
    assert len(db.rows("moved")) == 10
    db.drover("rollback", "1", "--yes")
    assert db.rows("moved") == whole


@case("postgres")
def a_login_without_update_spares_a_keyless_row_that_it_has_waited_for(db):
    db.fill("awaited", "id int", "n", 20)
    job = *db.job("awaited", "id <= 10", narrow_login(db, "awaited")), "--allow-no-key"
    with contextlib.closing(db.connect(seconds=120)) as writer:
        writer.query("BEGIN; UPDATE awaited SET id = 99 WHERE id = 5")
        with running(DROVER, "--data", db.data, *job) as purge:
            writer.query("DO 'BEGIN WHILE NOT EXISTS (SELECT FROM pg_locks WHERE NOT granted) LOOP"
                         " PERFORM pg_sleep(0.001); END LOOP; END'; COMMIT")
            assert purge.wait(120) == 0
    assert (db.rows("awaited", "id NOT BETWEEN 11 AND 20"), db.items()["done"]) == (["99"], 9)


@case("mariadb", "postgres", long=SERVERS)
def a_batch_that_failed_does_not_claim_what_others_then_delete(db):
    """A probe cannot tell that for a batch without a key, or of few rows."""
    for n, (key, options) in enumerate((("", ["--allow-no-key"]), ("PRIMARY KEY", []),
                                        ("", ["--allow-no-key", "--dest", db.url, "--into", "failed_history"]))):
        table = f"failed{n}"
        db.fill(table, f"id int {key}", "n", 5)
        with stopped(db, "store.sql.erase.begun=error,erase.before", *db.job(table, "id <= 2"), *options):
            db.sql(f"DELETE FROM {table} WHERE id = 1;")
        assert (db.rows(table), db.items()["done"]) == (["3", "4", "5"], 1)
        assert "--dest" not in options or db.rows("failed_history", columns="id") == ["2"]
        db.drover("rollback", "1", "--yes")
        assert db.rows(table) == ["2", "3", "4", "5"]


@case("mariadb", long=INNODB)
def a_table_that_loses_its_transactions_under_a_batch_loses_no_row(db):
    for table, key, options in ("turned", "PRIMARY KEY", []), ("turned_keyless", "", ["--allow-no-key"]):
        db.fill(table, f"id int {key}", "n", 20)
        with stopped(db, "store.sql.erase.begun", *db.job(table, "id <= 10"), *options):
            db.sql(f"ALTER TABLE {table} ENGINE=MyISAM;")
        assert (len(db.rows(table)), db.items()["done"]) == (10, 10)
        db.drover("rollback", "1", "--yes")
        assert len(db.rows(table)) == 20


@case("mariadb", long=INNODB)
def a_restore_creates_no_table_that_it_may_not_fill(db):
    db.fill("copied_back", "id int PRIMARY KEY", "n", 5)
    db.admin(f"CREATE USER narrow IDENTIFIED BY '{db.password}'; GRANT CREATE ON drover.* TO narrow;"
             "GRANT SELECT, INSERT, DELETE, TRIGGER ON drover.copied_back TO narrow; GRANT PROCESS ON *.* TO narrow;")
    db.purge("copied_back", "id <= 2", url=db.url.replace("//drover:", "//narrow:"))
    assert "SELECT and INSERT" in db.drover("restore", "1", "id=1", "--into", "back", "--yes", code=REFUSED)
    db.admin("GRANT CREATE, SELECT, INSERT ON drover.back TO narrow;")
    db.drover("restore", "1", "id=1", "--into", "back", "--yes")
    assert db.rows("back") == ["1"]


@case("mariadb", "postgres", long=SERVERS)
def a_subquery_selects_by_a_composite_key(db):
    db.fill("runs", "id int PRIMARY KEY", "n * 2", 10)
    db.fill("tasks", "run int, name varchar(20), PRIMARY KEY (run, name)", "n % 5, CONCAT('t', n)")
    db.there_and_back("tasks", "run IN (SELECT id FROM runs)")


@case("mariadb", long=INNODB)
def set_and_bit_columns_serve_as_keys(db):
    db.fill("odd", "s set('z', 'it''s', 'a'), b bit(64), e enum('y', 'x'), v int, PRIMARY KEY (s, b, e)",
            "n % 8, IF(n % 3, n, ~n), 1 + n % 2, n", 90)
    db.there_and_back("odd", "v % 5 > 0", columns="s, HEX(b), e, v", batch=7)
    db.fill("bits", "b bit(12) PRIMARY KEY, v int", "n - 1, n")
    db.there_and_back("bits", "v % 5 > 0", columns="HEX(b), v")


@case("sqlite", "mariadb", "postgres", long=ALL)
def a_dot_in_a_name_and_a_backslash_in_a_pattern_work(db):
    db.fill("`log.2024`" if db.dialect == "mariadb" else '"log.2024"', "id int PRIMARY KEY, name text",
            "n, CASE n WHEN 1 THEN '_x1' WHEN 2 THEN 'ax2' ELSE '\\ax' END", 3)
    db.there_and_back("log.2024", r"name LIKE '\_x%'")
    if db.kind in SERVERS:
        assert "ax2" in db.purge("log.2024", '"ax2" = name', code=NOT_FOUND)
        assert "drover.log" in db.purge("drover.log", "id = 1", code=NOT_FOUND)


@case("postgres")
def jsonb_operators_work(db):
    db.fill("docs", "id int PRIMARY KEY, doc jsonb",
            """n, jsonb_build_object(chr(97 + n % 5), '{"b": "?"}'::jsonb)""")
    where = ("doc ? 'a' OR doc #>> '{b,b}' = '?' OR doc ?| array['c', 'today'] OR doc @? '$.d ? (@.b == \"?\")'"
             " AND 'today' <= now() AND NOT doc #- '{d}' ?& array[lower('D')]")
    db.there_and_back("docs", where, "--where-timezone", "UTC", stays="id % 5 = 4")


@case("postgres")
def triggers_see_the_zone_of_the_server_or_need_a_decision(db):
    db.admin("ALTER DATABASE drover SET timezone = 'Asia/Tokyo';")
    db.fill("keyed", "id int PRIMARY KEY", "n", 5)
    db.fill("keyless", "id int", "n", 5)
    db.sql("CREATE TABLE zones (name text); CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS"
           " $$BEGIN INSERT INTO zones VALUES (current_setting('TimeZone')); RETURN OLD; END$$;"
           "CREATE CONSTRAINT TRIGGER late AFTER DELETE ON keyed INITIALLY DEFERRED"
           " FOR EACH ROW EXECUTE FUNCTION note();"
           "CREATE TRIGGER soon AFTER DELETE ON keyless FOR EACH ROW EXECUTE FUNCTION note();")
    db.purge("keyed", "id = 1", "--allow-triggers")
    assert db.rows("zones", columns="name") == ["Asia/Tokyo"]
    job = "keyless", "id = 1", "--allow-triggers", "--allow-no-key"
    assert "utc-triggers:public.keyless" in db.purge(*job, code=REFUSED)
    db.purge(*job, "--accept", "utc-triggers:public.keyless")


@case("postgres")
def a_delete_trigger_on_one_partition_is_refused(db):
    db.sql("CREATE TABLE split (id int PRIMARY KEY) PARTITION BY RANGE (id);"
           "CREATE TABLE piece PARTITION OF split DEFAULT; INSERT INTO split VALUES (1), (2);"
           "CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN OLD; END';"
           "CREATE TRIGGER audit BEFORE DELETE ON piece FOR EACH ROW EXECUTE FUNCTION pass();")
    assert "trigger" in db.purge("split", "id = 1", code=REFUSED)


@case("mariadb", "postgres", long=SERVERS)
def identical_rows_without_a_key_all_come_back(db):
    db.fill("twins", "v int, padded char(5)", "n % 3, 'a'", 60)
    whole, kept = db.rows("twins"), db.rows("twins", "v = 0")
    db.purge("twins", "v > 0", "--allow-no-key", batch=7, fault="erase.archived@2=kill", code=KILLED)
    db.drover("run", "1", "--yes", fault="erase.after@2=kill", code=KILLED)
    db.drover("run", "1", "--yes")
    assert db.rows("twins") == kept
    db.drover("rollback", "1", "--yes", fault="store.sql.restore.committed@2=kill", code=KILLED)
    db.drover("rollback", "1", "--yes")
    assert db.rows("twins") == whole


@case("sqlite")
def a_filter_on_the_integer_primary_key_needs_no_other_index(db):
    db.fill("numbered", "id INTEGER PRIMARY KEY, v int", "n, n % 7")
    db.sql("CREATE INDEX numbered_v ON numbered (v);")
    shutil.rmtree(db.data, ignore_errors=True)
    job = "purge", "--url", db.url, "--database", "main", "--collection", "numbered", "--yes", "--filter"
    assert "numbered_v" in db.drover(*job, '{"id": {"gt": 5}, "v": 3}', "--dry-run", "--verbose")
    whole, kept = db.rows("numbered"), db.rows("numbered", "id <= 5 OR id > 590")
    db.drover(*job, '{"id": {"gt": 5, "le": 590}}')
    assert db.rows("numbered") == kept
    db.drover("rollback", "1", "--yes")
    assert db.rows("numbered") == whole


@case(*SERVERS)
def the_users_time_limit_does_not_apply(db):
    limit, lifted = {"mariadb": ("ALTER USER drover WITH MAX_STATEMENT_TIME 500", "@@max_statement_time = 0"),
                     "mysql": ("SET GLOBAL max_execution_time = 500000", "@@max_execution_time = 0"),
                     "postgres": ("ALTER ROLE drover SET statement_timeout = '500s'",
                                  "current_setting('statement_timeout') = '0'")}[db.kind]
    db.admin(limit)
    db.fill("limited", "id int PRIMARY KEY", "n", 2)
    assert db.rows("limited", lifted) == []
    db.purge("limited", f"id = 1 AND {lifted}")
    assert db.rows("limited") == ["2"]


@case(*INNODB)
def statement_logging_is_refused_or_switched_and_ignored_indexes_are_left_out(db):
    ignored, right = ("INVISIBLE", "SESSION_VARIABLES_ADMIN") if db.kind == "mysql" else ("IGNORED", "BINLOG ADMIN")
    db.fill("logged", f"id int PRIMARY KEY, v int, KEY a (v) {ignored}, KEY b (v, id)", "n, n")
    db.admin("SET GLOBAL binlog_format = 'STATEMENT'")
    assert right in db.purge("logged", "v < 5", code=REFUSED)
    db.admin(f"GRANT {right} ON *.* TO drover")
    db.there_and_back("logged", "v < 5", "--order-by", "v")


@case("postgres")
def a_published_table_needs_a_replica_identity(db):
    db.fill("sent", "id int NOT NULL UNIQUE", "n", 5)
    db.sql("CREATE PUBLICATION feed FOR TABLE sent;")
    assert "ALTER TABLE sent REPLICA IDENTITY" in db.purge("sent", "id < 3", code=REFUSED)
    db.sql("ALTER TABLE sent REPLICA IDENTITY USING INDEX sent_id_key;")
    db.there_and_back("sent", "id < 3")


def must_wait(db, table, *options, query=""):
    """The plans of these tables have no other reason for a warning."""
    return db.plan(table, "id = 1", *options, url=f"{db.url}?drover.maxLag=1{query}")["warning"] is not None


@case(long=["postgres"])
def only_standbys_that_are_really_behind_are_waited_for(db):
    def seem_behind():
        db.sql("UPDATE wal SET id = id;")
        return db.number("SELECT count(*) FROM pg_stat_replication WHERE replay_lag > '3 s'") == 2

    db.fill("wal", "id int PRIMARY KEY", "n", 5)
    source = ("-h127.0.0.1", f"-p{db.port}", "-Upostgres")
    standby = Site("postgres", db.folder + "2", ("-c", "cluster_name=late", "-c", "recovery_min_apply_delay=1h"))
    data = pathlib.Path(standby.folder, "data")
    subprocess.run([SUPPORT / "sql_server.sh", "halt", standby.folder], check=True)
    owner = data.owner()
    shutil.rmtree(data)
    subprocess.run(["pg_basebackup", *source, "-RN", "-cfast", "-D", data], env=db.env, check=True)
    subprocess.run(["chown", "-R", owner, data], check=True)
    subprocess.run([SUPPORT / "sql_server.sh", "again", standby.folder], check=True, stdout=subprocess.DEVNULL)
    os.mkdir(db.folder + "-wal")
    with running("pg_receivewal", *source, "--synchronous", "-D", db.folder + "-wal", env=db.env):
        until(seem_behind)
        assert must_wait(db, "wal")
        assert not must_wait(db, "wal", query="&drover.ignoreStandby=late")
        assert not must_wait(db, "wal", "--replica", standby.url)
    # Without a stream it has every finished segment, as if fed from an archive, until the primary finishes another.
    subprocess.run([SUPPORT / "sql_server.sh", "halt", standby.folder], check=True)
    (data / "postgresql.auto.conf").write_text("restore_command = 'false'\n")
    command = pathlib.Path(standby.folder, "command")
    command.write_text(command.read_text().replace("delay=1h", "delay=0"))
    subprocess.run([SUPPORT / "sql_server.sh", "again", standby.folder], check=True, stdout=subprocess.DEVNULL)
    until(lambda: standby.sql("SELECT now() - pg_last_xact_replay_timestamp() > '3 s';") == "t\n")
    assert not must_wait(db, "wal", "--replica", standby.url)
    db.admin("SELECT pg_switch_wal();")
    assert must_wait(db, "wal", "--replica", standby.url)
    standby.stop()


@contextlib.contextmanager
def replica_of(db, delay_s=0):
    """A replica that gets what is written from now on."""
    is_mysql = db.kind == "mysql"
    file, position = db.admin("SHOW BINARY LOG STATUS" if is_mysql else "SHOW MASTER STATUS").split()[:2]
    settings = (f"TO MASTER_HOST='127.0.0.1', MASTER_PORT={db.port}, MASTER_USER='root', MASTER_SSL=0,"
                f" MASTER_PASSWORD='{db.password}', MASTER_LOG_FILE='{file}', MASTER_LOG_POS={position},"
                f" MASTER_DELAY={delay_s}")
    change = (f"REPLICATION SOURCE {settings.replace('MASTER_', 'SOURCE_')}, GET_SOURCE_PUBLIC_KEY=1" if is_mysql
              else f"MASTER {settings}")
    with contextlib.closing(Site(db.kind, db.folder + "2", ("--server-id=2",))) as replica:
        replica.admin(f"CHANGE {change}; START REPLICA;")
        yield replica


def is_behind(replica):
    return replica.admin("SHOW REPLICA STATUS").split("\t")[32] not in ("NULL", "0", "1", "2")


@case("mysql", long=INNODB)
def a_replica_that_is_behind_is_waited_for(db):
    with replica_of(db) as replica:
        db.fill("followed", "id int PRIMARY KEY", "n", 5)
        until(lambda: replica.sql("SHOW TABLES") and len(replica.rows("followed")) == 5)
        with contextlib.closing(replica.connect()) as reader:
            reader.query("LOCK TABLES followed READ")
            db.sql("DELETE FROM followed WHERE id = 5")
            until(lambda: is_behind(replica))
            assert must_wait(db, "followed", "--replica", replica.url)
        db.purge("followed", "id = 1", "--replica", replica.url, url=f"{db.url}?drover.maxLag=1")
        until(lambda: replica.rows("followed") == ["2", "3", "4"])


@case(long=INNODB)
def a_delayed_replica_is_not_waited_for(db):
    with replica_of(db, delay_s=3600) as replica:
        db.fill("copied", "id int PRIMARY KEY", "n", 5)
        until(lambda: is_behind(replica))
        assert not must_wait(db, "copied", "--replica", replica.url)


@case(long=INNODB)
def lock_waits_are_noticed_east_of_utc(db):
    db.fill("wanted", "id int PRIMARY KEY", "n", 5)
    assert not must_wait(db, "wanted")
    with contextlib.ExitStack() as stack, db.transaction("SELECT id FROM wanted WHERE id = 5 FOR UPDATE"):
        for _ in range(21):
            stack.enter_context(running(*db.shell, "-e", "DELETE FROM wanted WHERE id = 5", env=db.env))
        until(lambda: must_wait(db, "wanted"))


if __name__ == "__main__":
    os.environ["TZ"] = "JST-9"
    sys.exit(run_cases(open_site))

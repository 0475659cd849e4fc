#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""`sql purge --drop-partitions`: which bounds an expression covers, and kills, lost replies, writers and long readers.
A rollback brings the partitions back as they were."""
import contextlib
import itertools
import json
import pathlib
import re
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import paths  # noqa: F401
from partition_facts import definition, is_pg, leftovers
from sql_site import Site, open_site
from tcp_proxy import Rule, TcpProxy
from harness import (BLOCKED, DROVER, INNODB, INPUT, IS_LONG, KILLED, POOLS, SERVERS, case, run_cases, run_drover,
                     running, until)

TWO = ("mariadb", "postgres")
DUE = "at < '2020-03-10'"
MONTHS = {"p1": "2020-02-01", "p2": "2020-03-01", "p3": "2020-04-01", "p4": "2090-01-01"}
names = (f"t{n}x" for n in itertools.count())


def create(db, table, columns, key, bounds, sub=False):
    """`bounds` has each partition's upper bound in SQL. The last partition, pz, takes the rest."""
    if not is_pg(db):
        parts = "".join(f"PARTITION {name} VALUES LESS THAN ({upto}) COMMENT 'it''s, (', "
                        for name, upto in bounds.items())
        method = f"RANGE ({key})" if "(" in key else f"RANGE COLUMNS ({key})"
        db.sql(f"CREATE TABLE {table} ({columns}) PARTITION BY {method}"
               f" {'SUBPARTITION BY KEY (id) SUBPARTITIONS 2' if sub else ''}"
               f" ({parts} PARTITION pz VALUES LESS THAN (MAXVALUE));")
        return
    text = f"CREATE TABLE {table} ({columns}) PARTITION BY RANGE ({key});"
    text += f"CREATE TABLE {table}pz PARTITION OF {table} DEFAULT;"
    for (name, upto), start in zip(bounds.items(), ("MINVALUE", *bounds.values())):
        text += f"CREATE TABLE {table}{name} PARTITION OF {table} FOR VALUES FROM ({start}) TO ({upto})"
        text += " PARTITION BY HASH (id);" if sub else ";"
        for i in range(2 * sub):
            text += f"CREATE TABLE {table}{name}s{i} PARTITION OF {table}{name}"
            text += f" FOR VALUES WITH (MODULUS 2, REMAINDER {i});"
    db.sql(text)


class Months:
    """Three rows a day from January to April 2020. DUE covers p1 and p2, and a part of p3."""

    def __init__(self, db, key="at", column="date", sub=False, has_key=True, bound="'{}'"):
        self.db, self.table = db, next(names)
        columns = f"id int NOT NULL, at {column} NOT NULL, v varchar(20){', PRIMARY KEY (id, at)' * has_key}"
        bounds = {name: bound.format(day) for name, day in MONTHS.items() if "timestamp" not in key or name != "p4"}
        create(db, self.table, columns, key, bounds, sub)
        number = "seq" if has_key else "seq % 120 + 1"
        day = f"({number}) % 120" if is_pg(db) else f"INTERVAL ({number}) % 120 DAY"
        db.sql(f"INSERT INTO {self.table} SELECT {number}, DATE '2020-01-01' + {day}, 'a' FROM {db.series(360)};")
        self.look()

    def look(self):
        """Takes the table as it is now for the state before the purge."""
        self.whole, self.kept = self.db.rows(self.table), self.db.rows(self.table, f"NOT ({DUE})")
        self.definition = definition(self.db, self.table)

    def run(self, *options, where=DUE, **expected):
        return self.db.purge(self.table, where, "--drop-partitions", "--allow-no-key", *options, batch=40, **expected)

    def planned(self, where=DUE, *options):
        return planned(self.db, self.table, where, *options)

    def partitions(self):
        if is_pg(self.db):
            found = self.db.rows("pg_inherits", f"inhparent = '{self.table}'::regclass", "inhrelid::regclass")
        else:
            found = self.db.rows("information_schema.PARTITIONS", f"TABLE_NAME = '{self.table}'", "PARTITION_NAME")
        return sorted({name[-2:] for name in found})

    def check_purged(self, dropped=("p1", "p2")):
        assert self.db.rows(self.table) == self.kept
        assert {"p1", "p2", "p3", "pz"} - set(self.partitions()) == set(dropped)
        assert self.db.items()["done"] == len(self.whole) - len(self.kept)
        assert not leftovers(self.db)

    def roll_back(self):
        said = self.db.drover("rollback", "1", "--yes", "--quiet")
        assert self.db.rows(self.table) == self.whole
        assert definition(self.db, self.table) == self.definition
        assert not leftovers(self.db)
        return said

    def check_archive(self):
        rows = json.loads(self.db.drover("archive", "show", "1", "--json", "--limit", "1000"))["rows"]
        shown = ("\t".join(str(value) for value in row["row"].values()) for row in rows)
        assert sorted([*shown, *self.kept]) == self.whole

    def finish(self):
        self.db.drover("run", "1", "--yes")
        self.check_purged()
        self.check_archive()
        self.roll_back()


def planned(db, table, where, *options):
    """The partitions that a plan would drop, by the ends of their names."""
    said = db.purge(table, where, "--drop-partitions", "--allow-all", "--allow-no-key", "--dry-run", "--json",
                    *options)
    steps = json.JSONDecoder().raw_decode(said)[0]["step_list"]
    ranges = (json.loads(step["query"])["range"] for step in steps)
    return " ".join(sorted(r["partition"]["name"].removeprefix(table) for r in ranges
                           if "partition" in r and "keeps_partition" not in r))


@case(*SERVERS, long=POOLS)
def partitions_are_dropped_and_made_again(db):
    m = Months(db)
    assert re.search(r"p1 \(93 rows\), \w*p2 \(87 rows\)", m.run("--dry-run"))
    m.run()
    m.check_purged()
    m.check_archive()
    assert json.loads(db.drover("rollback", "1", "--dry-run", "--json"))["items"]["missing"] == 207
    m.check_purged()
    m.roll_back()
    m.roll_back()
    db.drover("sql", "purge", "--url", db.url.replace("127.0.0.1", "localhost"), "--table", m.table, "--where", DUE,
              "--drop-partitions", "--allow-scan", "--yes")
    db.drover("rollback", "1", "--yes", code=BLOCKED)
    m.check_purged()  # a repeat does not undo the second purge
    db.drover("rollback", "1", "--undo-later", "--yes")
    m.roll_back()
    m.run("--irreversible")
    m.check_purged()
    assert m.planned() == ""


def purge_later(db, table, where, *options):
    db.drover("sql", "purge", "--url", db.url, "--table", table, "--where", where, "--allow-scan", "--yes", *options)


@case("postgres")
def a_repeat_keeps_a_later_purge_of_a_related_table(db):
    for first, second, options in (("", "p1", ()), ("p1", "", ()), ("", "p1", ("--irreversible",))):
        table = Months(db).table
        db.purge(table + first, "id <= 20")
        db.drover("rollback", "1", "--yes")
        purge_later(db, table + second, "id <= 5", *options)
        db.drover("rollback", "1", "--yes", code=BLOCKED)
        assert db.rows(table, "id <= 5") == [], (first, second, options)
    table = Months(db).table
    db.sql(f"CREATE TABLE {table}copy AS SELECT * FROM {table}; ALTER TABLE {table}copy ADD PRIMARY KEY (id, at);")
    db.purge(table, "id <= 20")
    db.drover("rollback", "1", "--yes")
    purge_later(db, table + "copy", "id <= 20")
    purge_later(db, table + "p1", "id <= 5")
    db.sql(f"ALTER TABLE {table}p1 RENAME TO {table}renamed; DELETE FROM {table} WHERE id <= 20;")
    db.drover("rollback", "1", "--yes", code=BLOCKED)
    assert len(db.rows(table, "id <= 20")) == 15  # the copy holds up nothing


@case(*TWO)
def a_repeat_keeps_a_later_purge_after_the_key_is_retyped(db):
    table = next(names)
    db.sql(f"CREATE TABLE {table} (id int, at {'timestamp' if is_pg(db) else 'datetime'}, PRIMARY KEY (id, at));"
           f"INSERT INTO {table} SELECT seq, '2020-01-01' FROM {db.series(40)};")
    db.purge(table, "id <= 5")
    db.drover("rollback", "1", "--yes")
    db.sql(f"ALTER TABLE {table} {'ALTER at TYPE timestamptz' if is_pg(db) else 'MODIFY at datetime(6)'};")
    purge_later(db, table, "id <= 5")
    db.drover("rollback", "1", "--convert-column", "at", "--yes", code=BLOCKED)
    assert db.rows(table, "id <= 5") == []


@case(*TWO, long=SERVERS)
def only_bounds_prove_that_a_partition_is_covered(db):
    m = Months(db, column="timestamp" if is_pg(db) else "datetime")
    expected = {
        "at < '2020-03-01'": "p1 p2",
        "at < '2020-02-29 23:59:59'": "p1",  # true for all rows of p2, but not for all that it could hold
        "at < '2020-03-01' AND v = 'a'": "",
        "at >= '2020-02-01' AND ('2020-04-01' > at OR v = 'b')": "p2 p3",
        "at < '2020-03-01' OR id > 0": "p1 p2",
        "at < now() + INTERVAL '90' YEAR": "p1 p2 p3",
        "id > 0": "",
    }
    if IS_LONG:
        expected |= {
            "at BETWEEN '2020-02-01' AND '2020-03-31'": "p2",
            "CAST(at AS date) <= '2020-02-29'": "p1 p2",
            f"{m.table}.at <= '2020-02-29'": "p1",
            "at > '2020-01-31'": "p2 p3",
            "at < NULL": "",
            "at <= at": "",
            "NOT at < '2020-03-01'": "",
            "at <> '2020-01-15 12:00:00'": "",
            "EXTRACT(DAY FROM at) > 0": "",
            "at < '2020-03-01' IS FALSE": "",
            "CASE WHEN id > 0 OR at < '2020-03-01' OR id < 0 THEN id < 0 END": "",
        }
    assert {where: m.planned(where) for where in expected} == expected


@case("mariadb", long=INNODB)
def bounds_of_expressions_are_turned_into_times(db):
    for key, column in (("TO_DAYS", "datetime(3)"), ("TO_SECONDS", "datetime"), ("UNIX_TIMESTAMP", "timestamp")):
        m = Months(db, f"{key.lower()}(at)", column, bound=key + "('{}')")
        assert (m.planned("at < '2020-03-01'"), m.planned("at < '2020-02-29 23:59:59'")) == ("p1 p2", "p1")
    table = next(names)
    create(db, table, "id int, at date", "YEAR(at)", {"p1": 2020, "p2": 2021})
    assert planned(db, table, "YEAR(at) < 2021") == "p1 p2"
    db.sql(f"INSERT INTO {table} VALUES (1, NULL);")
    assert planned(db, table, "at < '2021-01-01'") == "p2"


@case("postgres", long=SERVERS)
def the_time_zone_of_the_expression_counts(db):
    m = (Months(db, column="timestamptz", bound="'{} 00:00+00'") if is_pg(db) else
         Months(db, "unix_timestamp(at)", "timestamp", bound="(TO_DAYS('{}') - TO_DAYS('1970-01-01')) * 86400"))
    assert m.planned("at < '2020-03-01'", "--where-timezone", "+02:00") == "p1"
    assert m.planned("at < '2020-03-01'", "--where-timezone", "-02:00") == "p1 p2"


@case(*TWO, long=SERVERS)
def lists_are_dropped_but_not_the_last_one_nor_hashes(db):
    table, hashed = next(names), next(names)
    lists = {"pa": "'a', 'o''x,)'", "pb": "'b', NULL", "pc": "'c'"}
    if is_pg(db):
        db.sql(f"CREATE TABLE {table} (id int, k varchar(9)) PARTITION BY LIST (k);"
               + "".join(f"CREATE TABLE {table}{name} PARTITION OF {table} FOR VALUES IN ({v});"
                         for name, v in lists.items())
               + f"CREATE TABLE {hashed} (id int) PARTITION BY HASH (id);"
               + "".join(f"CREATE TABLE {hashed}{i} PARTITION OF {hashed} FOR VALUES WITH (MODULUS 2, REMAINDER {i});"
                         for i in (0, 1)))
    else:
        db.sql(f"CREATE TABLE {table} (id int, k varchar(9)) PARTITION BY LIST COLUMNS (k)"
               f" ({', '.join(f'PARTITION {name} VALUES IN ({v})' for name, v in lists.items())});"
               f"CREATE TABLE {hashed} (id int) PARTITION BY HASH (id) PARTITIONS 2;")
    db.sql(f"INSERT INTO {table} VALUES (1, 'a'), (2, 'b'), (3, 'c');")
    assert planned(db, table, "k IN ('a', 'b')") == ""
    assert planned(db, table, "k = 'b' OR k IS NULL") == "pb"
    assert len(planned(db, table, "k <> 'x' OR k IS NULL").split()) == 2
    assert planned(db, hashed, "id < 5 OR id >= 5") == ""
    db.there_and_back(table, "k <> 'c'", "--drop-partitions", "--allow-no-key")
    assert planned(db, table, "k <> 'c'") == "pa"


@case(*TWO, long=SERVERS)
def sub_partitions_and_identical_rows_come_back(db):
    m = Months(db, sub=True, has_key=False)
    m.run()
    m.check_purged()
    m.check_archive()
    m.roll_back()


@case("postgres")
def a_partition_comes_back_with_all_that_was_its_own(db):
    m = Months(db)
    p1 = m.table + "p1"
    db.admin("CREATE ROLE reader; CREATE ROLE keeper; GRANT keeper TO drover; GRANT CREATE ON SCHEMA public TO keeper;")
    db.sql(f"""CREATE TABLE kinds (v varchar(20) PRIMARY KEY); INSERT INTO kinds VALUES ('a');
        CREATE INDEX ON {m.table} (v); ALTER TABLE {m.table} ADD CHECK (id > 0), ADD FOREIGN KEY (v) REFERENCES kinds;
        CREATE INDEX "own ? index" ON {p1} (lower(v)) WHERE CASE WHEN id < 0 THEN v::jsonb END ? 'x';
        ALTER TABLE {p1} ADD CONSTRAINT small CHECK (id < 999), ADD UNIQUE (id),
            ALTER v SET DEFAULT 'it''s \\', ALTER v SET NOT NULL,
            ALTER v SET STATISTICS 7, SET (fillfactor = 70), REPLICA IDENTITY FULL, CLUSTER ON {p1}_pkey,
            ALTER v SET (n_distinct = 3), OWNER TO keeper;
        COMMENT ON TABLE {p1} IS 'old'; COMMENT ON COLUMN {p1}.v IS 'why?';
        COMMENT ON CONSTRAINT small ON {p1} IS 'few';
        CREATE FUNCTION unchanged() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
        CREATE TRIGGER idle BEFORE UPDATE ON {m.table} FOR EACH ROW EXECUTE FUNCTION unchanged();
        ALTER TABLE {p1} DISABLE TRIGGER idle;
        {"".join(f"ALTER TABLE {m.table}p{n} REPLICA IDENTITY FULL;" for n in "34z")}
        GRANT SELECT, UPDATE (v) ON {p1} TO reader WITH GRANT OPTION;
        ALTER TABLE {m.table}p2 RENAME TO "{m.table} ""odd"".p2";""")
    m.look()
    m.run()
    m.check_purged()
    db.sql("ALTER DEFAULT PRIVILEGES GRANT INSERT ON TABLES TO reader;")
    m.roll_back()
    db.sql("ALTER DEFAULT PRIVILEGES REVOKE INSERT ON TABLES FROM reader;")


@case("postgres")
def a_partition_loses_what_its_table_has_lost(db):
    db.admin("CREATE ROLE gone; CREATE ROLE kept; CREATE ROLE heir; GRANT heir TO drover;"
             "GRANT CREATE ON SCHEMA public TO heir;")
    twin, m = Months(db, sub=True), Months(db, sub=True)

    def on_both(whole, each):
        for t in twin.table, m.table:
            tree = db.sql(f"SELECT relid FROM pg_partition_tree('{t}');").split()
            db.sql(whole.format(t) + "".join(each.format(part) for part in tree))

    on_both("CREATE UNIQUE INDEX {0}u ON {0} (id, v, at); ALTER TABLE {0} ADD CONSTRAINT {0}c UNIQUE (at, id);"
            "CREATE INDEX ON {0} (v); CREATE INDEX ON {0}p1 (at); GRANT DELETE ON {0}p1 TO gone;",
            "GRANT SELECT, UPDATE (v) ON {0} TO gone, PUBLIC; GRANT SELECT ON {0} TO kept WITH GRANT OPTION;")
    m.run()
    on_both("DROP INDEX {0}u; ALTER TABLE {0} DROP CONSTRAINT {0}c;",
            "REVOKE SELECT, UPDATE ON {0} FROM gone, PUBLIC; REVOKE GRANT OPTION FOR SELECT ON {0} FROM kept;"
            "ALTER TABLE {0} OWNER TO heir, ENABLE ROW LEVEL SECURITY, REPLICA IDENTITY FULL;")
    m.definition = sorted(line.replace(twin.table, m.table) for line in definition(db, twin.table))
    db.drover("rollback", "1", "--yes", code=KILLED, fault="restore.before=kill")
    warnings = [line for line in m.roll_back().splitlines() if "SELECT for gone" in line]
    assert len(warnings) == 2 and "SELECT for gone" in db.drover("report", "1"), warnings
    assert "SELECT for gone" in db.drover("rollback", "1", "--yes", "--quiet")  # although it makes no partition


@case("postgres")
def no_partition_is_made_that_a_subscriber_lacks(plain):
    with contextlib.closing(Site("postgres", plain.folder + "-logical", ("-c", "wal_level=logical"))) as db:
        m = Months(db)
        m.run()
        db.admin(f"CREATE PUBLICATION later FOR TABLE {m.table};"
                 "SELECT pg_create_logical_replication_slot('reports', 'pgoutput');")
        assert m.table + "p1" in db.drover("rollback", "1", "--yes", "--quiet")
        assert (m.partitions(), db.rows(m.table)) == (["p3", "p4", "pz"], m.whole)
        assert m.table + "p1" in db.drover("report", "1")


@case("postgres")
def what_a_drop_would_break_keeps_a_partition(db):
    m = Months(db)
    t = m.table
    db.sql("CREATE FUNCTION nothing() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';")
    for make, remove, left in (
            (f"CREATE VIEW v AS TABLE {t}p1", "DROP VIEW v", "p2"),
            (f"CREATE TABLE c (id int, at date, FOREIGN KEY (id, at) REFERENCES {t})", "DROP TABLE c", ""),
            (f"CREATE TRIGGER g AFTER DELETE ON {t}p2 FOR EACH ROW EXECUTE FUNCTION nothing()",
             f"DROP TRIGGER g ON {t}p2", "p1"),
            (f"SET client_min_messages = error; CREATE PUBLICATION b FOR TABLE {t}", "DROP PUBLICATION b", ""),
            (f"ALTER TABLE {t}p1 OWNER TO postgres", f"ALTER TABLE {t}p1 OWNER TO drover", "p2")):
        db.admin(f"SET ROLE {'NONE' if 'OWNER' in make else 'drover'}; {make};")
        assert m.planned(DUE, "--allow-triggers") == left, make
        db.admin(remove)
    m.run(code=KILLED, fault="partition.archived=kill")
    db.sql(f"CREATE VIEW v AS TABLE {t}p2; CREATE INDEX ON {t}p1 (v);")
    m.look()
    db.drover("run", "1", "--yes")
    m.check_purged(dropped=())
    m.check_archive()
    m.roll_back()


@case("mariadb", long=INNODB)
def a_login_that_may_not_alter_goes_row_by_row(db):
    m = Months(db)
    db.admin(f"CREATE USER few IDENTIFIED BY '{db.password}'; GRANT SELECT, INSERT, DELETE, TRIGGER ON drover.* TO few;"
             " GRANT PROCESS ON *.* TO few;")
    m.run(url=db.url.replace("//drover:", "//few:"))
    m.check_purged(dropped=())


@case("mariadb", long=INNODB)
def only_triggers_on_delete_keep_a_partition(db):
    m = Months(db)
    db.sql(f"CREATE TABLE {m.table}log (id int);")
    for event, left in (("DELETE", ""), ("UPDATE", "p1 p2")):
        db.admin(f"DROP TRIGGER IF EXISTS g; CREATE TRIGGER g AFTER {event} ON {m.table} FOR EACH ROW"
                 f" INSERT INTO {m.table}log VALUES (1);")
        assert m.planned(DUE, "--allow-triggers") == left
    m.run()
    m.check_purged()
    m.roll_back()


def points(db):
    own = () if is_pg(db) else ("store.sql.partition.prepared", "store.sql.partition.exchanged")
    more = ("erase.archived@2", "partition.archived", "partition.secured", "partition.dropped", *own[:1])
    return ("partition.detached", *own[1:], *(more if IS_LONG else ()))


@case(*TWO, long=(*SERVERS, *POOLS))
def a_killed_run_goes_on_or_is_rolled_back(db):
    m = Months(db, sub=True)
    for point in points(db):
        m.run(code=KILLED, fault=f"{point}=kill")
        m.finish()
        m.run(code=KILLED, fault=f"{point}=kill")
        m.roll_back()
    m.run(code=KILLED, fault="partition.detached=kill")
    said = db.drover("sql", "purge", "--url", db.url, "--table", m.table, "--where", "at < '2019-01-01'",
                     "--drop-partitions", "--dry-run")
    assert leftovers(db)[0] in said
    m.finish()
    m.run()
    db.drover("rollback", "1", "--yes", code=KILLED, fault="partition.remade=kill")
    m.roll_back()


@case(*TWO, long=SERVERS)
def writes_after_the_archiving_are_neither_lost_nor_undone(db):
    m = Months(db)
    changes = (f"UPDATE {m.table} SET v = 'new' WHERE id = 5;",
               f"DELETE FROM {m.table} WHERE id = 6; INSERT INTO {m.table} VALUES (6, '2020-01-02', 'other');",
               f"DELETE FROM {m.table} WHERE id = 7;", f"INSERT INTO {m.table} VALUES (0, '2020-01-02', 'late');")
    for change in changes if IS_LONG else changes[:1]:
        m.run(code=KILLED, fault="partition.archived=kill")
        db.sql(change)
        m.look()
        m.finish()
    m.run(code=KILLED, fault="partition.archived=kill")
    db.sql(f"DELETE FROM {m.table} WHERE id = 8;")
    m.look()
    m.roll_back()


@case(long=SERVERS)
def a_steady_writer_loses_no_row(db):
    m = Months(db, sub=True)
    with ThreadPoolExecutor() as pool:
        purge = pool.submit(m.run, "--rate", "100")
        for n in itertools.takewhile(lambda _: not purge.done(), range(1000, 1400)):
            db.sql(f"INSERT INTO {m.table} VALUES ({n}, '2020-0{n % 2 + 1}-02', 'late');")
            m.whole.append(f"{n}\t2020-0{n % 2 + 1}-02\tlate")
        purge.result()
    m.whole.sort()
    m.kept = db.rows(m.table)
    m.check_archive()
    m.roll_back()


@case(long=TWO)
def lost_replies_change_nothing(db):
    m = Months(db)
    statements = (rb"DETACH PARTITION", rb"DROP TABLE") if is_pg(db) else (
        rb"EXCHANGE PARTITION \"", rb"DROP PARTITION", rb"CREATE TABLE \S+detached")
    with contextlib.closing(TcpProxy(db.port)) as proxy:
        for statement in statements:
            proxy.set(rule := Rule("cut_after", statement),
                      back := Rule("cut_after", rb"ATTACH PARTITION \w|REORGANIZE"))
            m.run(url=db.url.replace(f":{db.port}/", f":{proxy.port}/"))
            m.check_purged()
            m.roll_back()
            assert rule.done == back.done == 1


@case(long=("postgres",))
def a_rollback_waits_for_a_late_commit(db):
    m = Months(db)
    m.run(code=KILLED, fault="partition.detached=kill")
    held = leftovers(db)[0]
    attach = f"ALTER TABLE {held} RENAME TO {m.table}p1; ALTER TABLE {m.table} ATTACH PARTITION {m.table}p1"
    db.sql(f"{attach} FOR VALUES FROM (MINVALUE) TO ('2020-02-01');")
    detach = f"ALTER TABLE {m.table} DETACH PARTITION {m.table}p1; ALTER TABLE {m.table}p1 RENAME TO {held}; SELECT 1"
    with contextlib.ExitStack() as stack:
        with db.transaction(detach):
            rollback = stack.enter_context(running(DROVER, "--data", db.data, "rollback", "1", "--yes"))
            until(lambda: db.rows("pg_locks", "NOT granted"))
        assert rollback.wait() == 0
    assert db.rows(m.table) == m.whole and not leftovers(db)


@case(long=("postgres",))
def a_stop_waits_for_the_drop_of_a_detached_partition(db):
    m = Months(db)
    db.sql(f"CREATE TABLE {m.table}k (v varchar(20) PRIMARY KEY); INSERT INTO {m.table}k VALUES ('a');"
           f"ALTER TABLE {m.table}p1 ADD FOREIGN KEY (v) REFERENCES {m.table}k;")
    m.look()
    with contextlib.ExitStack() as stack:
        with db.transaction(f"SELECT count(*) FROM {m.table}k"):
            purge = stack.enter_context(running(DROVER, "--data", db.data, *db.job(m.table, DUE), "--drop-partitions"))
            until(lambda: leftovers(db))
            db.drover("stop", "1")
        purge.wait()
    assert not leftovers(db) and db.items()["done"] >= 93
    m.roll_back()


@case(*TWO, long=SERVERS)
def a_long_reader_delays_drover_and_not_the_application(db):
    m = Months(db)
    command = (DROVER, "--data", db.data, *db.job(m.table, DUE), "--drop-partitions")
    limit = "SET lock_timeout = '20s'" if is_pg(db) else "SET lock_wait_timeout = 20"
    with contextlib.ExitStack() as stack:
        with db.transaction(f"SELECT count(*) FROM {m.table}"):
            log = stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
                                                       text=True))
            assert any(" in_ms=" in line for line in log.stderr)
            assert db.number(f"{limit}; SELECT count(*) FROM {m.table}") == 360
        log.communicate()
    assert log.returncode == 0
    m.check_purged()


@case(*TWO, long=SERVERS)
def rows_come_back_when_the_layout_has_moved_on(db):
    m = Months(db)
    m.run()
    late = f"INSERT INTO {m.table} VALUES (0, '2020-01-02', 'late');"
    db.sql(late)  # into the default partition, or the neighbour
    m.whole = sorted([*m.whole, "0\t2020-01-02\tlate"])
    m.roll_back()
    m.run()
    db.sql(f"CREATE TABLE {m.table}p0 PARTITION OF {m.table} FOR VALUES FROM (MINVALUE) TO ('2020-03-01');"
           if is_pg(db) else
           f"ALTER TABLE {m.table} REORGANIZE PARTITION p3 INTO (PARTITION p0 VALUES LESS THAN ('2020-03-01'),"
           " PARTITION p3 VALUES LESS THAN ('2020-04-01'));")
    db.drover("rollback", "1", "--yes")
    assert db.rows(m.table) == m.whole and "p2" not in m.partitions()


@case("postgres", long=SERVERS)
def max_items_is_never_exceeded(db):
    m = Months(db)
    m.run(code=KILLED, fault="partition.archived=kill")
    db.drover("tune", "1", "--max-items", "100")
    run_drover(db.data, "run", "1", "--yes", code=None)
    assert len(db.rows(m.table)) == 260 and db.items()["done"] == 100
    m.roll_back()


@case("postgres", long=SERVERS)
def the_archive_restores_rows_and_can_be_imported(db):
    m = Months(db)
    m.run()
    copy = db.data + "-archive"
    shutil.copytree(next(pathlib.Path(db.data).rglob("manifest*")).parent, copy)
    db.drover("restore", "1", "--filter", '{"id": 5}', "--yes")
    assert db.rows(m.table, "id = 5") == ["5\t2020-01-06\ta"] and m.partitions()[:2] == ["p1", "p3"]
    shutil.rmtree(db.data)
    db.drover("archive", "import", copy)
    db.drover("rollback", "1", "--yes", "--url", db.url)
    m.roll_back()


@case("sqlite")
def other_tables_are_purged_as_usual(db):
    db.fill("plain", "id integer PRIMARY KEY", "n", 20)
    db.there_and_back("plain", "id < 9", "--drop-partitions")
    db.purge("plain", "id < 9", "--drop-partitions", "--dest", db.url, "--into", "old", code=INPUT)
    db.purge("plain", "id < 9", "--drop-partitions", "--with-children", code=INPUT)


@case("mariadb", long=INNODB)
def no_id_is_given_out_twice(db):
    for fault, has_trigger in ("", False), ("", True), ("store.sql.partition.exchanged=kill", False):
        table = next(names)
        create(db, table, "id int AUTO_INCREMENT, shop int, PRIMARY KEY (id, shop)", "shop", {"p1": 2, "p2": 3})
        db.admin(f"INSERT INTO {table} VALUES (1, 2), (20, 1);"
                 + f"CREATE TRIGGER {table}t BEFORE UPDATE ON {table} FOR EACH ROW SET @a = 1;" * has_trigger)
        db.purge(table, "shop < 2", "--drop-partitions", fault=fault, code=KILLED if fault else 0)
        assert fault or "p1" not in definition(db, table)
        insert = f"INSERT INTO {table} (shop) VALUES (2); SELECT LAST_INSERT_ID()"
        assert db.number(insert) == 21
        db.sql(f"DELETE FROM {table} WHERE id = 21;")
        db.drover("rollback", "1", "--yes")
        assert db.number(insert) == 22


@case(long=("mariadb",))
def no_id_of_myisam_is_given_out_twice(db):
    create(db, "isam", "id int AUTO_INCREMENT, shop int, PRIMARY KEY (id, shop)", "shop", {"p1": 2, "p2": 3})
    db.sql("ALTER TABLE isam ENGINE=MyISAM; INSERT INTO isam VALUES (1, 2), (20, 1);")
    db.purge("isam", "shop < 2", "--drop-partitions")
    db.sql("INSERT INTO isam (shop) VALUES (2);")
    assert db.rows("isam", columns="id") == ["1", "21"] and not leftovers(db)


@case("postgres", long=SERVERS)
def a_partition_follows_a_new_name_and_key(db):
    m = Months(db, sub=True)
    m.run()
    old, m.table = m.table, next(names)
    key = f"CONSTRAINT {old}_pkey" if is_pg(db) else "PRIMARY KEY"
    db.sql(f"ALTER TABLE {old} DROP {key}, ADD PRIMARY KEY (at, id, v); ALTER TABLE {old} RENAME TO {m.table};")
    db.drover("rollback", "1", "--yes", "--rename-table", f"{old}={m.table}")
    assert db.rows(m.table) == m.whole and m.partitions()[:2] == ["p1", "p2"]


@case("postgres", long=SERVERS)
def a_short_run_time_still_deletes_rows(db):
    m = Months(db)
    db.purge(m.table, DUE, "--drop-partitions", "--run-time", "5s", "--rate", "10", batch=2)
    assert len(m.whole) - len(db.rows(m.table)) == db.items()["done"] > 0
    m.roll_back()


@case(long=("mysql",))
def no_drop_is_promised_after_an_instant_column(db):
    m = Months(db)
    db.sql(f"ALTER TABLE {m.table} ADD COLUMN more int;")
    assert m.planned() == ""
    db.sql(f"OPTIMIZE TABLE {m.table};")
    m.look()
    m.run()
    m.check_purged()


@case("postgres", long=SERVERS)
def health_names_a_detached_partition(db):
    m = Months(db)
    m.run(code=KILLED, fault="partition.detached=kill")
    said = run_drover(db.data, "health", code=None).stdout
    assert leftovers(db)[0] in said, said
    m.roll_back()
    assert "drover_detached" not in db.drover("health")


if __name__ == "__main__":
    sys.exit(run_cases(open_site))

#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""As if the rows had never left: [SEED=N] test_rollback_twin.py BUILD [--long] [NAME...]

A twin database is never purged, and gets the same migrations, triggers and writes. After a rollback each row equals its
twin or is listed, and the next INSERT works. With --long, a subscriber or replica must have the same rows."""
import contextlib
import functools
import itertools
import os
import random
import sys

import paths  # noqa: F401
from family_shop import Database, Site, SqlError, Sqlite, renew_sqlite
import rollback_triggers  # noqa: E402, F401
from harness import ALL, BLOCKED, DROVER, INNODB, IS_LONG, REFUSED, SERVERS, accept, case, run_cases, wait_for

ZONE = os.environ["TZ"] = "America/New_York"
SEEDS = range(50) if IS_LONG else (0, 1, 2, 3, 39)
C_GOES = "--accept=deleted-children:c.p"
TABLES = ("users", "profiles", "notes")
TIMES = ["'2024-01-01 22:00:00'", "'2024-07-01 23:30:00'", "'2024-11-03 01:30:00'"]
# A type, its values, and the types that it may become.
RETYPES = {
    "postgres": [("char(8)", ["'ab'", "''"], ["text", "varchar(9)", "char(12)"]),
                 ("boolean", ["true", "false"], ["text", "int"]),
                 ("timestamp", TIMES, ["timestamptz", "date", "text"]),
                 ("timestamptz", TIMES, ["timestamp", "date", "text", "timestamptz(0)", "time"]),
                 ("date", ["'2024-03-10'"], ["timestamptz", "timestamp"]),
                 ("text", TIMES, ["timestamptz", "varchar(30)"]),
                 ("timestamp[]", ["'{2024-01-01 22:00}'"], ["timestamptz[]"]),
                 ("real", ["0.1", "2.5", "1234567"], ["float8", "numeric", "int", "text"]),
                 ("numeric(9,2)", ["2.5", "7"], ["int", "float8", "text", "numeric(9,3)"]),
                 ("inet", ["'10.0.0.1'"], ["text"]),
                 ("json", ["""'{"b":1,  "a":2}'"""], ["jsonb", "text"])],
    "mariadb": [("char(8)", ["'ab'", "''"], ["text", "varchar(9)"]),
                ("boolean", ["true", "false"], ["text", "decimal(5,2)"]),
                ("datetime", TIMES, ["timestamp", "varchar(30)", "bigint", "datetime(3)"]),
                ("timestamp", TIMES, ["datetime", "varchar(30)", "timestamp(3)"]),
                ("date", ["'2024-03-10'"], ["timestamp", "datetime", "int"]),
                ("varchar(30) CHARSET latin1", TIMES, ["timestamp", "datetime"]),
                ("enum('5','it''s','1')", ["'5'", "'1'"], ["int", "varchar(9)"]),
                ("int(5) zerofill", ["1", "2"], ["varchar(9)", "bigint", "enum('2','1')"]),
                ("int", ["1", "2"], ["enum('0','2','1')", "set('2','1')"]),
                ("bit(8)", ["1", "65"], ["varchar(9)", "int"]),
                ("float", ["0.1", "2.5"], ["double", "varchar(30)", "decimal(12,9)", "int"]),
                ("decimal(9,2)", ["2.5", "7"], ["int", "double", "varchar(20)"])],
    "sqlite": [("text", ["'007'", "'7'", "'x'"], ["int", "real"]),
               ("real", ["0.1", "2"], ["text", "int"]),
               ("boolean", ["true", "false"], ["text"])]}
SERIAL = {"postgres": "serial PRIMARY KEY", "mariadb": "int AUTO_INCREMENT PRIMARY KEY",
          "sqlite": "integer PRIMARY KEY AUTOINCREMENT"}


class TwinSite(Site):
    def __init__(self, kind, folder):
        options = (["-c", f"timezone={ZONE}", "-c", "wal_level=logical", "-c", "wal_retrieve_retry_interval=50"]
                   if kind == "postgres" else
                   ["--log-bin=log", "--server-id=1", "--binlog-format=ROW", "--log-bin-trust-function-creators=1"])
        super().__init__(DROVER, kind, folder, options)
        self.replica = self.second = None
        if IS_LONG and self.server:
            self.second = Database(kind, f"{folder}/replica", options if kind == "postgres" else ["--server-id=2"])

    def renew(self):
        if self.replica and self.kind in INNODB:
            self.replica.query("STOP REPLICA; RESET REPLICA ALL")
        if self.second:
            self.second.renew()
        super().renew()
        renew_sqlite(f"{self.folder}/twin.db")

    def reset(self):
        super().reset()
        if self.kind == "sqlite":
            self.twin = Sqlite(f"{self.folder}/twin.db")
            self.twin.query("PRAGMA synchronous = OFF")
            return
        user = "postgres" if self.kind == "postgres" else "root"
        self.admin = self.server.connect(user)
        if self.second:
            self.replica = self.second.connect(user)
            self.attach_replica()
        self.admin.query("CREATE DATABASE twin" + " CHARSET utf8mb4" * (self.kind in INNODB))
        self.twin = self.server.connect(user, database="twin")

    def attach_replica(self):
        if self.kind == "postgres":
            self.admin.query("CREATE PUBLICATION everything FOR ALL TABLES")
            return
        is_mysql = self.kind == "mysql"
        file, position = self.admin.query("SHOW BINARY LOG STATUS" if is_mysql else "SHOW MASTER STATUS")[0][:2]
        source = (f"MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {self.server.port}, MASTER_USER = 'root', "
                  f"MASTER_PASSWORD = '{self.server.password}', MASTER_LOG_FILE = '{file}', "
                  f"MASTER_LOG_POS = {position}")
        self.replica.query(f"CHANGE REPLICATION {source.replace('MASTER', 'SOURCE')}, GET_SOURCE_PUBLIC_KEY = 1"
                           if is_mysql else f"CHANGE {source}")
        self.replica.query("START REPLICA")

    @contextlib.contextmanager
    def subscribed(self):
        """PostgreSQL does not replicate definitions, so its subscriber is attached after the migrations."""
        is_wanted = self.replica and self.kind == "postgres"
        if is_wanted:
            for table in TABLES:
                columns = self.db.query("SELECT attname || ' ' || format_type(atttypid, atttypmod) FROM pg_attribute "
                                        f"WHERE attrelid = '{table}'::regclass AND attnum > 0 ORDER BY attnum")
                self.replica.query(f"DROP TABLE IF EXISTS {table}")
                self.replica.query(f"CREATE TABLE {table} ({', '.join(c for c, in columns)}, PRIMARY KEY (id))")
            self.replica.query(f"CREATE SUBSCRIPTION s CONNECTION 'host=127.0.0.1 "
                               f"port={self.server.port} dbname=drover "
                               f"user=postgres password={self.server.password}' PUBLICATION everything")
        try:
            self.await_replica()
            yield
            self.await_replica()
        finally:
            if is_wanted:
                self.replica.query("DROP SUBSCRIPTION s")

    def await_replica(self):
        wait_for("the replica", lambda: not self.replica or read(self.replica) == read(self.db), 60, pause=0.02,
                 ignoring=SqlError)

    def close(self):
        if self.second:
            self.second.stop()
        super().close()

    def trigger(self, name, when, table, body):
        head = f"CREATE TRIGGER {name} {when} ON {table} FOR EACH ROW"
        if self.kind != "postgres":
            return [f"{head} BEGIN {body}; END"]
        return [f"CREATE OR REPLACE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN {body}; "
                "RETURN NEW; END$$", f"{head} EXECUTE FUNCTION {name}()"]

    def filler(self, table, column, value):
        if self.kind == "sqlite":
            return self.trigger(f"fill_{table}", "AFTER INSERT", table,
                                f"UPDATE {table} SET {column} = {value} WHERE id = NEW.id")
        return self.trigger(f"fill_{table}", "BEFORE INSERT", table,
                            "SET " * (self.kind in INNODB) + f"NEW.{column} = {value}")

    def each(self, statements):
        for statement in statements:
            self.db.query(statement)

    def firing(self, *tables):
        return accept(self, "triggers-fire-again", *tables)

    def privileged(self, is_wanted=True):
        return self.may_skip_checks() if is_wanted and self.kind == "postgres" else contextlib.nullcontext()


def read(db):
    return {(table, int(row[0])): tuple(row) for table in TABLES for row in db.query(f"SELECT * FROM {table}")}


class Trial:
    """Seeds 0, 1 and 3 get every change: without children, with them, and with counters. Other seeds draw theirs."""

    def __init__(self, site, seed):
        self.site, self.seed, self.draw = site, seed, random.Random(seed)
        self.with_children = seed % 2 == 1
        self.has_counters = seed % 4 == 3
        self.types = [(old, values, new) for old, values, news in RETYPES[site.dialect] for new in news]
        self.types = self.types if seed < 2 else self.draw.sample(self.types, self.draw.randint(1, 2))

    def maybe(self):
        return self.seed in (0, 1, 3) or self.draw.random() < 0.6

    def both(self, *statements):
        for statement in statements:
            self.site.db.query(statement)
            self.site.twin.query(statement)

    def create(self):
        site, serial = self.site, SERIAL[self.site.dialect]
        self.both(*(f"DROP TABLE IF EXISTS {table}" for table in reversed(TABLES)))
        columns = ", ".join(f"c{n} {old} NULL" for n, (old, _, _) in enumerate(self.types))
        self.both(f"CREATE TABLE users (id {serial}, due int, "
                  f"seen timestamp{'tz' * (site.kind == 'postgres')} NULL, {columns})")
        for parent, table in zip(TABLES, TABLES[1:]):
            rule = self.draw.choice(["CASCADE", "RESTRICT"])
            key = f", FOREIGN KEY (parent) REFERENCES {parent} (id) ON DELETE {rule}"
            self.both(f"CREATE TABLE {table} (id {serial}, parent int NOT NULL, body text{key * self.with_children})",
                      f"CREATE {'UNIQUE' * (table == 'profiles' and self.maybe())} INDEX by_{parent} "
                      f"ON {table} (parent)")
        for n in range(1, 9):
            values = ", ".join(self.draw.choice([*values, *values, "NULL"]) for _, values, _ in self.types)
            self.both(f"INSERT INTO users VALUES ({n}, {int(n > 3)}, {self.draw.choice(TIMES)}, {values})",
                      f"INSERT INTO profiles (parent, body) VALUES ({n}, 'real')",
                      "INSERT INTO notes (parent, body) VALUES "
                      + ",".join([f"({n}, 'real')"] * self.draw.randint(1, 6)))

    def count_notes(self, column, table, events):
        """Adds a counter that the triggers of the notes keep: in their parent, or in their grandparent."""
        self.both(f"ALTER TABLE {table} ADD {column} int DEFAULT 0")
        owner = "{}.parent" if table == "profiles" else "(SELECT parent FROM profiles WHERE id = {}.parent)"
        self.both(f"UPDATE {table} SET {column} = "
                  f"(SELECT count(*) FROM notes WHERE {owner.format('notes')} = {table}.id)")
        for event, row, sign in (("INSERT", "NEW", "+"), ("DELETE", "OLD", "-"))[:events]:
            self.both(*self.site.trigger(f"{column}_{row}", f"AFTER {event}", "notes", f"UPDATE {table} "
                                         f"SET {column} = {column} {sign} 1 WHERE id = {owner.format(row)}"))

    def retype(self):
        columns = [(f"c{n}", new) for n, (_, _, new) in enumerate(self.types)]
        if self.site.kind != "sqlite":
            form = "MODIFY {0} {1} NULL" if self.site.kind in INNODB else "ALTER {0} TYPE {1} USING {0}::{1}"
            self.both("ALTER TABLE users " + ", ".join(form.format(*column) for column in columns))
            return
        for name, new in columns:
            self.both(f"ALTER TABLE users ADD fresh {new}", f"UPDATE users SET fresh = {name}",
                      f"ALTER TABLE users DROP {name}", f"ALTER TABLE users RENAME fresh TO {name}")

    def migrate(self):
        site = self.site
        self.retype()
        self.both("UPDATE profiles SET body = 'edited' WHERE id < 3", "DELETE FROM notes WHERE parent = 2",
                  "INSERT INTO users (id, due) VALUES (-1, 0)")
        if self.maybe():
            self.both("ALTER TABLE users ADD day date DEFAULT '2000-01-01'", "UPDATE users SET day = date(seen)",
                      *site.filler("users", "day", "date(NEW.seen)"))
        if self.has_counters and self.maybe():
            self.count_notes("fresh", self.draw.choice(TABLES[:2]), 2)
        if self.with_children and self.maybe():
            values = self.draw.choice(["(parent) VALUES (NEW.id)", "(id, parent) VALUES (NEW.id, NEW.id)"])
            self.both(*site.trigger("welcome", "AFTER INSERT", "users", f"INSERT INTO profiles {values}"))
            if site.kind in (["postgres"] if self.has_counters else SERVERS) and self.maybe():
                self.both(*site.trigger("hint", "AFTER INSERT", "profiles",
                                        "INSERT INTO notes (parent) VALUES (NEW.id)"))
        site.db.query({"postgres": "SELECT setval('users_id_seq', max(id)) FROM users",
                       "mariadb": "ALTER TABLE users AUTO_INCREMENT = 1",
                       "sqlite": "UPDATE sqlite_sequence SET seq = 3 WHERE name = 'users'"}[site.dialect])

    def run(self, *words, **env):
        process = self.site.start(*words, "--yes", **env)
        self.errors = process.communicate(timeout=600)[1]
        return process.returncode

    def compare(self, listed=()):
        rows, twins = read(self.site.db), read(self.site.twin)
        for key in rows.keys() | twins.keys():
            wanted = None if key in listed else twins.get(key)
            assert rows.get(key) == wanted, f"{key}: {rows.get(key)}\nwanted {wanted}\n{self.errors[-900:]}"

    def put_back(self):
        columns = [f"users.c{n}" for n in range(len(self.types))]
        decisions = [*accept(self.site, "retyped-column", *columns), *accept(self.site, "replaced-column", *columns),
                     *self.site.firing(*TABLES)]
        options = [word for column in columns for word in ("--convert-column", column)] + self.site.firing(*TABLES)
        if self.seed > 1 and self.draw.random() < 0.2:
            assert self.run("restore", "1", "--key", "5", *options) == 0, self.errors
        elif self.seed > 1:
            code = self.run("rollback", "1", *decisions)
            listed = {(line["table"].split(".")[-1], line["key"]["id"]) for line in self.site.listed()}
            assert code == (BLOCKED if listed else 0), self.errors
            self.compare(listed)
        if self.maybe():
            point = "family.committed" if self.with_children else "restore.after"
            self.run("rollback", "1", *options, DROVER_FAULT=f"{point}@{self.draw.randint(1, 2)}=kill")
        assert self.run("rollback", "1", *options) == 0, self.errors
        self.compare()

    def play(self):
        self.create()
        for column, events in ("ever", 1), ("live", 2):
            if self.has_counters and self.maybe():
                self.count_notes(column, self.draw.choice(TABLES[:2]), events)
        loses_trigger = self.has_counters and self.maybe()
        if loses_trigger:
            self.count_notes("former", self.draw.choice(TABLES[:2]), 2)
        self.site.purge("--table", "users", "--where", "due = 1", "--allow-scan", "--batch-min", "1", "--batch-max",
                        self.draw.choice(["3", "50"]), *["--with-children"] * self.with_children,
                        *["--allow-triggers"] * self.has_counters)
        if loses_trigger:
            self.both("DROP TRIGGER former_NEW" + " ON notes" * (self.site.kind == "postgres"))
        self.migrate()
        with self.site.privileged(self.maybe()), self.site.subscribed():
            self.put_back()
            self.site.db.query("INSERT INTO users (due) VALUES (0)")


@case(*ALL)
def test_each_row_equals_its_twin(site):
    failures = []
    for seed in map(int, os.environ["SEED"].split(",")) if "SEED" in os.environ else SEEDS:
        site.forget()
        trial = Trial(site, seed)
        try:
            trial.play()
        except (AssertionError, SqlError) as error:
            failures.append(f"SEED={seed} {trial.types[:2]}: {error}")
    site.tables = list(TABLES)
    assert not failures, "\n".join(failures)


@case("postgres")
def test_casts_without_loss_need_no_conversion(site):
    site.sql("CREATE TABLE t (id int PRIMARY KEY, a char(8), b bool, c bool); "
             "INSERT INTO t VALUES (1, 'ab', true, true), "
             "(2, 'ab', true, true)")
    site.purge("--table", "t", "--where", "id = 1")
    site.sql("ALTER TABLE t ALTER a TYPE text, ALTER b TYPE text, ALTER c TYPE smallint USING c::int")
    site.drover("rollback", "1", "--yes", *accept(site, "retyped-column", "t.b", "t.c"))
    assert list(map(tuple, site.sql("SELECT a, b, c FROM t"))) == [("ab", "true", "1")] * 2


@case("sqlite", "postgres")
def test_the_user_chooses_who_fills_a_new_column(site):
    site.sql("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2)")
    site.purge("--table", "t", "--where", "id = 1")
    site.each(["ALTER TABLE t ADD wide int DEFAULT 0", *site.filler("t", "wide", "NEW.id")])
    with site.privileged():
        assert "fill_t" in site.drover("rollback", "1", "--dry-run", "--json")
        site.drover("rollback", "1", "--yes", "--drop-column", "wide")
    assert site.numbers("SELECT wide FROM t") == [0, 0]


@case("postgres", "mariadb", long=SERVERS)
def test_triggers_are_followed_into_routines_and_other_tables(site):
    site.sql("CREATE TABLE p (id int PRIMARY KEY, at timestamp NULL);"
             "CREATE TABLE s (p int PRIMARY KEY, n int, FOREIGN KEY (p) REFERENCES p (id));"
             "INSERT INTO p VALUES (1, '2020-01-01'), (2, '2020-01-01'); INSERT INTO s VALUES (1, 2), (2, 2)")
    site.db.query("CREATE PROCEDURE bump(i int) " + ("LANGUAGE sql AS '{}'" if site.kind == "postgres" else "{}")
                  .format("UPDATE s SET n = n + 1 WHERE p = i"))
    for table in "az":
        site.sql(f"CREATE TABLE {table} (id int PRIMARY KEY, p int NOT NULL, FOREIGN KEY (p) REFERENCES p (id));"
                 f"CREATE INDEX by_{table} ON {table} (p); INSERT INTO {table} VALUES (1, 1), (2, 2)")
        site.each(site.trigger(f"add_{table}", "AFTER INSERT", table, "CALL bump(NEW.p)"))
    site.each(site.trigger("touch", "AFTER UPDATE", "s", "UPDATE p SET at = now() WHERE id = NEW.p"))
    before = site.content()
    site.purge("--table", "p", "--where", "id = 1", "--with-children", "--allow-triggers")
    site.drover("rollback", "1", "--yes")
    assert site.content() == before, site.content()
    site.each(site.trigger("leaving", "AFTER DELETE", "a", "UPDATE p SET at = now() WHERE id = OLD.p"))
    site.purge("--table", "p", "--where", "id = 1", "--with-children", "--allow-triggers")
    assert "p.at" in site.drover("rollback", "2", "--dry-run", "--json")


@case(*ALL)
def test_counters_rise_again_and_do_not_make_a_parent_a_conflict(site):
    site.sql("CREATE TABLE p (id int PRIMARY KEY, a int, n int); INSERT INTO p VALUES (1, 1, 2), (2, 2, 2);"
             "CREATE TABLE c (id int PRIMARY KEY, p int, FOREIGN KEY (p) REFERENCES p (id));"
             "CREATE INDEX by_p ON c (p); INSERT INTO c VALUES (1, 1), (2, 1), (3, 2), (4, 2)")
    site.each([*site.trigger("up", "AFTER INSERT", "c", "UPDATE p SET n = n + 1 WHERE id = NEW.p"),
               *site.trigger("down", "AFTER DELETE", "c", "UPDATE p SET n = n - 1 WHERE id = OLD.p")])
    before = site.content()
    site.purge("--table", "p", "--where", "id = 1", "--with-children", C_GOES, "--allow-triggers")
    site.purge("--table", "c", "--where", "id = 3", "--allow-triggers")
    with site.privileged():
        for op, change in (1, "INSERT INTO c VALUES (1, NULL)"), (1, "DELETE FROM c WHERE id = 1"), (2, "SELECT 1"):
            site.sql(change)
            site.drover("rollback", str(op), "--yes", code=BLOCKED if "INSERT" in change else 0)
    assert site.content() == before, site.content()


def make_posts(site, up, down):
    """Posts p with totals s and comments c, whose triggers change both by the assignments `up` and `down`."""
    site.forget()
    site.each(f"DROP TABLE IF EXISTS {table}" for table in "csp")
    site.sql("CREATE TABLE p (id int PRIMARY KEY, a int, b int, n int, twice int GENERATED ALWAYS AS (2 * n) STORED);"
             "CREATE TABLE s (id int PRIMARY KEY, a int, b int, n int, FOREIGN KEY (id) REFERENCES p (id));"
             "CREATE TABLE c (id int PRIMARY KEY, p int, FOREIGN KEY (p) REFERENCES p (id));"
             "CREATE INDEX by_p ON c (p); INSERT INTO p (id, a, n) VALUES (1, 1, 5), (2, 2, 5), (3, 3, 5);"
             "INSERT INTO s SELECT id, a, b, n FROM p;"
             "INSERT INTO c VALUES " + ", ".join(f"({n}, {n // 5})" for n in range(5, 20)))
    for event, row, change in ("INSERT", "NEW", up), ("DELETE", "OLD", down):
        body = "; ".join(f"UPDATE {table} SET {change} WHERE id = {row}.p" for table in "ps")
        site.each(site.trigger(f"on_{row}", f"AFTER {event}", "c", body) if change else [])


def purge_posts(site, batch="50"):
    site.purge("--table", "p", "--where", "id < 3", "--with-children", C_GOES, "--allow-triggers",
               "--batch-min", batch, "--batch-max", batch)


@case("sqlite", "postgres", "mariadb", long=ALL)
def test_parents_get_the_values_from_before_the_triggers_ran(site):
    changes = ("n = n + 2", "n = n - 1"), (None, "n = n - 1, a = NULL")
    for (up, down), batch in itertools.product(changes, ("50", "2")):
        make_posts(site, up, down)
        before = site.content()
        purge_posts(site, batch)
        site.drover("restore", "1", "--key", "2", "--yes")
        assert site.numbers("SELECT n FROM p UNION SELECT n FROM s") == [5], (down, batch)
        site.start("rollback", "1", "--yes", DROVER_FAULT="family.committed@1=kill").communicate(timeout=600)
        for _ in range(2):
            site.drover("rollback", "1", "--yes")
            assert site.content() == before and not site.listed(), (down, batch, site.content(), site.listed())


@case("sqlite", "postgres", long=ALL)
def test_a_parent_is_not_mended_over_a_gap_or_the_applications_value(site):
    make_posts(site, "n = n + 1", "n = n - 1")
    purge_posts(site)
    site.sql("INSERT INTO c VALUES (5, NULL)")
    site.drover("rollback", "1", "--yes", code=BLOCKED)
    assert site.numbers("SELECT n FROM p") == [4, 5, 5]
    site.sql("DELETE FROM c WHERE id = 5; UPDATE p SET n = 70 WHERE id = 2")
    site.drover("rollback", "1", "--yes")
    assert site.numbers("SELECT n FROM p WHERE id = 2") == [70]


@case("sqlite", "postgres", long=ALL)
def test_a_restored_parent_keeps_a_value_that_the_application_has_cleared(site):
    make_posts(site, None, "a = NULL")
    purge_posts(site)
    site.drover("restore", "1", "--key", "2", "--yes")
    site.sql("UPDATE p SET a = NULL WHERE id = 2")
    site.drover("rollback", "1", "--yes")
    assert site.numbers("SELECT id FROM p WHERE a IS NULL") == [2]


@case("sqlite", "postgres", long=ALL)
def test_a_new_parent_with_the_same_key_gets_neither_values_nor_children(site):
    make_posts(site, None, "n = n - 1")
    purge_posts(site, "2")
    site.sql("INSERT INTO p (id, a, n) VALUES (1, 99, 1)")
    site.drover("rollback", "1", "--yes", code=BLOCKED)
    assert site.numbers("SELECT n FROM p") == [1, 5, 5] and site.numbers("SELECT DISTINCT p FROM c") == [2, 3]


@case("postgres", long=SERVERS)
def test_a_value_that_a_trigger_keeps_changing_is_listed(site):
    make_posts(site, "n = n + 1", "n = n - 1")
    site.each(site.trigger("revise", "BEFORE UPDATE", "p", "SET " * (site.kind in INNODB) + "NEW.a = OLD.a + 1"))
    purge_posts(site)
    site.drover("rollback", "1", "--yes", code=BLOCKED)
    assert [line["cause"] for line in site.listed()] == ["trigger_changed"] * 2, site.listed()
    assert site.numbers("SELECT n FROM p UNION SELECT count(*) FROM c GROUP BY p") == [5]


@case("postgres", "mariadb", long=SERVERS)
def test_a_triggers_row_gives_way_although_it_touches_and_rebuilds(site):
    site.sql("CREATE TABLE team (id int PRIMARY KEY, at timestamp NULL); CREATE TABLE latest (id int PRIMARY KEY);"
             "CREATE TABLE p (id int PRIMARY KEY, team int, FOREIGN KEY (team) REFERENCES team (id));"
             "CREATE TABLE c (p int PRIMARY KEY, a int, FOREIGN KEY (p) REFERENCES p (id));"
             "INSERT INTO team VALUES (1, NULL); INSERT INTO latest VALUES (2);"
             "INSERT INTO p VALUES (1, 1), (2, 1); INSERT INTO c VALUES (1, 7)")
    site.purge("--table", "p", "--where", "id = 1", "--with-children")
    site.each(site.trigger("welcome", "AFTER INSERT", "p", "INSERT INTO c VALUES (NEW.id, 0); "
                           "UPDATE team SET at = now(); DELETE FROM latest; INSERT INTO latest VALUES (NEW.id)"))
    site.drover("rollback", "1", "--yes", *site.firing("p"))
    assert site.numbers("SELECT a FROM c") == [7]


@case("mariadb", long=SERVERS)
def test_a_triggers_row_gives_way_under_a_relation(site):
    site.sql("CREATE TABLE p (id int PRIMARY KEY); CREATE TABLE c (p int PRIMARY KEY, a int);"
             "INSERT INTO p VALUES (1), (2); INSERT INTO c VALUES (1, 7), (8, 8)")
    site.purge("--table", "p", "--where", "id = 1", "--with-children", "--relation", "c.p=p")
    site.each(site.trigger("welcome", "AFTER INSERT", "p",
                           f"INSERT {'INTO' * (site.kind == 'postgres')} c VALUES (NEW.id, 0)"))
    site.drover("rollback", "1", "--yes")
    assert site.numbers("SELECT a FROM c") == [7, 8]


@case("postgres")
def test_replies_are_not_counted_twice_after_a_plain_purge(site):
    site.sql("CREATE TABLE t (id int PRIMARY KEY, up int REFERENCES t, n int); CREATE INDEX ON t (up);"
             "INSERT INTO t VALUES (1, NULL, 1), (2, 1, 1), (3, 2, 0), (9, NULL, 0)")
    site.purge("--table", "t", "--where", "id < 9")
    site.each(site.trigger("up", "AFTER INSERT", "t", "UPDATE t SET n = n + 1 WHERE id = NEW.up"))
    site.drover("rollback", "1", "--yes")
    assert site.numbers("SELECT n FROM t") == [0, 0, 1, 1]


@case("postgres")
def test_a_helper_or_a_built_statement_may_fill_a_new_column(site):
    for op, body in enumerate(["PERFORM widen(NEW.id)", "EXECUTE format('UPDATE %I SET %I = id', 't', 'wide')"], 1):
        site.sql("DROP TABLE IF EXISTS t; CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2)")
        site.purge("--table", "t", "--where", "id = 1")
        site.each(["ALTER TABLE t ADD wide int DEFAULT 0", "CREATE OR REPLACE FUNCTION widen(int) RETURNS void "
                   "LANGUAGE sql AS 'UPDATE t SET wide = id'", *site.trigger("fill", "AFTER INSERT", "t", body)])
        with site.privileged():
            site.drover("rollback", str(op), "--yes", *site.firing("t"))
        assert site.numbers("SELECT wide FROM t") == [1, 2]


@case("postgres", "mariadb", long=SERVERS)
def test_a_new_column_is_not_computed_from_an_overwritten_value(site):
    assign = "SET " * (site.kind in INNODB)
    site.sql(f"CREATE TABLE t (id int PRIMARY KEY, at timestamp{'tz' * (site.kind == 'postgres')});"
             "INSERT INTO t VALUES (1, '2024-01-01 22:00'), (2, '2024-01-01 22:00')")
    site.purge("--table", "t", "--where", "id = 1")
    site.each(["ALTER TABLE t ADD d date NOT NULL DEFAULT '2024-01-01'", "ALTER TABLE t ALTER d DROP DEFAULT",
               *site.trigger("clock", "BEFORE INSERT", "t", f"{assign}NEW.at = now()"),
               *site.filler("t", "d", "date(NEW.at)")])
    site.drover("rollback", "1", "--yes", code=BLOCKED)
    assert [line["cause"] for line in site.listed()] == ["altered"]
    site.each(site.trigger("refill", "BEFORE UPDATE", "t", f"{assign}NEW.d = date(NEW.at)"))
    site.drover("rollback", "1", "--yes")
    assert site.numbers("SELECT count(*) FROM t GROUP BY at, d") == [2]


@case("postgres")
def test_an_option_for_a_table_holds_for_those_that_inherit(site):
    site.sql("CREATE TABLE t (id int PRIMARY KEY, a int); CREATE TABLE heir (PRIMARY KEY (id)) INHERITS (t);"
             "INSERT INTO t VALUES (1, 1), (9, 9); INSERT INTO heir VALUES (2, 2), (8, 8)")
    site.purge("--table", "t", "--where", "id < 3", "--with-children")
    site.sql("ALTER TABLE t RENAME a TO b")
    site.drover("rollback", "1", "--yes", "--rename-column", "t.a=b")
    assert site.numbers("SELECT b FROM t") == [1, 2, 8, 9]


@case(*ALL)
def test_rows_of_the_application_are_not_taken_for_a_triggers_own(site):
    site.sql("CREATE TABLE p (id int PRIMARY KEY);"
             "CREATE TABLE c (id int PRIMARY KEY, p int REFERENCES p (id));"
             "CREATE INDEX by_p ON c (p); INSERT INTO p VALUES (1), (2), (3), (4); "
             "INSERT INTO c VALUES (1, 1), (2, 2), (3, 3)")
    for n in (1, 2, 3):
        site.purge("--table", "p", "--where", f"id = {n}", "--with-children", C_GOES)
    site.each(["ALTER TABLE p ADD wide int", *site.filler("p", "wide", "NEW.id"),
               "INSERT INTO c VALUES (11, NULL), (12, NULL), (13, NULL)",
               *site.trigger("adopt", "AFTER INSERT", "p", "UPDATE c SET p = 1 WHERE id = 11 AND NEW.id = 1; "
                             "DELETE FROM c WHERE id = 12 AND NEW.id = 2; INSERT INTO c VALUES (20 + NEW.id, NEW.id)")])
    site.drover("rollback", "1", "--yes", *site.firing("p"))
    site.drover("rollback", "2", "--yes", *site.firing("p"))
    site.each(site.trigger("leaving", "AFTER DELETE", "c", "DELETE FROM p WHERE id = 4"))
    site.drover("rollback", "3", "--yes", *site.firing("p"))
    assert {1, 2, 3, 11, 13, 22} <= set(site.numbers("SELECT id FROM c"))
    assert site.numbers("SELECT id FROM p") == [1, 2, 3, 4]


@case("mariadb")
def test_a_row_that_a_trigger_adopts_through_a_join_stays(site):
    site.sql("CREATE TABLE p (id int PRIMARY KEY);"
             "CREATE TABLE c (id int PRIMARY KEY, p int REFERENCES p (id));"
             "INSERT INTO p VALUES (1), (2); INSERT INTO c VALUES (1, 1), (9, NULL)")
    site.purge("--table", "p", "--where", "id = 1", "--with-children", C_GOES)
    site.each(site.trigger("adopt", "AFTER INSERT", "p", "INSERT INTO c VALUES (5, NEW.id); "
                           "UPDATE c JOIN p ON p.id = NEW.id SET c.p = p.id + 1 - 1 WHERE c.p IS NULL"))
    site.drover("rollback", "1", "--yes", *site.firing("p"))
    assert 9 in site.numbers("SELECT id FROM c")


@case("mariadb", long=SERVERS)
def test_a_triggers_row_that_cannot_be_deleted_stays(site):
    site.sql("CREATE TABLE p (id int PRIMARY KEY);"
             "CREATE TABLE c (id int PRIMARY KEY, p int NOT NULL REFERENCES p (id));"
             "CREATE INDEX by_p ON c (p); INSERT INTO p VALUES (1), (2); INSERT INTO c VALUES (1, 1)")
    site.purge("--table", "p", "--where", "id = 1", "--with-children")
    site.sql("CREATE TABLE g (c int REFERENCES c (id))")
    site.each(site.trigger("welcome", "AFTER INSERT", "p",
                           "INSERT INTO c VALUES (9, NEW.id); INSERT INTO g VALUES (9)"))
    site.drover("rollback", "1", "--yes", *site.firing("p"))
    assert site.numbers("SELECT id FROM c") == [1, 9]


@case("postgres", "mariadb")
def test_sequences_move_only_forward_and_only_in_a_rollback(site):
    def following():
        return [site.numbers(f"SELECT {call.format(name)}")[0] for name in ("up", "down", "ahead")]
    call = "nextval('{}')" if site.kind == "postgres" else "nextval({})"
    site.sql("CREATE SEQUENCE up; CREATE SEQUENCE down INCREMENT BY -1; CREATE SEQUENCE ahead START WITH 900;"
             f"CREATE TABLE t (id int DEFAULT {call.format('up')} PRIMARY KEY, a int DEFAULT {call.format('down')},"
             f"b int DEFAULT {call.format('ahead')}); INSERT INTO t VALUES (4999, -50, 7), (5000, -1, 1),"
             "(2147483647, -2, 2147483000)")
    site.purge("--table", "t", "--where", "id <> 5000", "--with-children")
    site.drover("rollback", "1", "--dry-run")
    assert following() == [1, -1, 900]
    site.drover("rollback", "1", "--yes")
    assert following() == [5001, -51, 901]


@case(*SERVERS)
def test_generated_columns_and_new_defaults_use_the_zone_of_the_server(site):
    is_postgres = site.kind == "postgres"
    day = "" if is_postgres else ", d date AS (date(at)) STORED"
    site.sql(f"CREATE TABLE t (id int PRIMARY KEY, at timestamp NULL{day});"
             f"CREATE TABLE k (id int, at timestamp NULL{day});"
             + "ALTER TABLE k REPLICA IDENTITY FULL;" * is_postgres
             + "CREATE TABLE u (id int PRIMARY KEY); INSERT INTO u VALUES (1), (9)")
    site.db.query("SET timezone = 'UTC'" if is_postgres else "SET time_zone = '+00:00'")
    site.db.query("INSERT INTO t (id, at) VALUES (1, '2024-01-02 03:00'), (2, '2024-11-03 06:30'), (9, NULL)")
    site.db.query("SET timezone = DEFAULT" if is_postgres else "SET time_zone = DEFAULT")
    site.db.query("INSERT INTO k (id, at) SELECT id, at FROM t")
    for table in "tuk":
        site.purge("--table", table, "--where", "id < 9", "--allow-no-key", "--allow-scan")
    for table in "uk":
        site.sql(f"ALTER TABLE {table} ADD seen {'timestamp' if is_postgres else 'datetime'} DEFAULT CURRENT_TIMESTAMP")
    for op in "123":
        site.drover("rollback", op, "--yes")
    assert site.numbers("SELECT count(*) FROM u WHERE seen <= LOCALTIMESTAMP") == [2]
    assert site.numbers("SELECT count(*) FROM k WHERE id <> 2 AND seen <= LOCALTIMESTAMP") == [2]
    for table in "" if is_postgres else "tk":
        assert site.numbers(f"SELECT day(d) FROM {table} WHERE id < 9 ORDER BY id") == [1, 3]
        assert site.numbers(f"SELECT unix_timestamp(at) FROM {table} WHERE id = 2") == [1730615400]


@case(*INNODB)
def test_an_index_that_depends_on_the_zone_is_not_corrupted(site):
    site.sql("CREATE TABLE u (id int PRIMARY KEY); INSERT INTO u VALUES (1), (9);"
             "CREATE TABLE t (id int PRIMARY KEY, u int, ip text, at timestamp NULL, clock int, local datetime,"
             "live int AS (IF(at IS NULL, 1, NULL)) VIRTUAL, INDEX (live), later int AS (clock + 1) VIRTUAL,"
             "INDEX (later), FOREIGN KEY (u) REFERENCES u (id) ON DELETE SET NULL);"
             "INSERT INTO t (id, u, ip, at) VALUES (1, 1, 'a', '2024-01-01 22:00'), (9, 9, 'b', NULL)")
    where = "--where", "id < 9"
    other = "date AS (date(from_unixtime(clock)))" if site.kind == "mysql" else "bigint AS (unix_timestamp(local))"
    for column in "date AS (date(at))", other:
        site.sql(f"ALTER TABLE t ADD d {column} VIRTUAL; CREATE INDEX day ON t (d)")
        for more in ("t",), ("t", "--dry-run"), ("t", "--with-children"), ("u", "--with-children"):
            assert "STORED" in site.purge(*where, "--table", *more, code=REFUSED)
        assert "STORED" in mask(site, "--table", "t", *where, "--mask", "ip=null", code=REFUSED)
        site.sql("ALTER TABLE t DROP d")
    site.purge("--table", "t", *where)
    assert site.db.query("CHECK TABLE t")[0][3] == "OK"


def mask(site, *words, **more):
    return site.drover("sql", "mask", "--url", site.url, "--yes", *words, **more)


def make_daily_counts(site):
    """Tables t and c, whose rows are counted by their local day. 01:30 occurs twice on 3 November."""
    is_postgres = site.kind == "postgres"
    times = "at timestamptz, day date" if is_postgres else "at timestamp, day date AS (date(at)) STORED"
    site.sql("CREATE TABLE u (id int PRIMARY KEY); INSERT INTO u VALUES (1), (9);"
             f"CREATE TABLE t (id int, ip text, {times}, PRIMARY KEY (id, at));"
             f"CREATE TABLE c (id int PRIMARY KEY, u int, v int, {times.replace('stamp,', 'stamp NULL,')},"
             "FOREIGN KEY (u) REFERENCES u (id) ON DELETE CASCADE,"
             "FOREIGN KEY (v) REFERENCES u (id) ON DELETE SET NULL);"
             "CREATE TABLE days (day date PRIMARY KEY, n int);"
             "INSERT INTO days VALUES ('2024-01-01', 0), ('2024-01-02', 0), ('2024-11-03', 0)")
    for table in "tc":
        for event, row, sign in ("INSERT", "NEW", "+"), ("DELETE", "OLD", "-"):
            site.each(site.trigger(f"{table}_{event}", f"AFTER {event}", table,
                                   f"UPDATE days SET n = n {sign} 1 WHERE day = date({row}.at)"))
        if is_postgres:
            site.each(site.trigger(f"{table}_day", "BEFORE INSERT OR UPDATE", table, "NEW.day = date(NEW.at)"))
    site.sql("INSERT INTO c (id, u, v, at) VALUES (1, 1, 9, '2024-01-01 22:00'), (2, 9, 1, '2024-01-01 23:00');"
             "INSERT INTO t (id, ip, at) VALUES (1, 'a', '2024-01-01 22:00'), (9, 'b', '2024-01-02 12:00')")
    for hours in 4, 5:
        site.db.query(f"SET timezone = -{hours}" if is_postgres else f"SET time_zone = '-0{hours}:00'")
        site.db.query(f"INSERT INTO t (id, ip, at) VALUES (1, '{hours}', '2024-11-03 01:30')")
    site.db.query("SET timezone = DEFAULT" if is_postgres else "SET time_zone = DEFAULT")


@case(*SERVERS)
def test_triggers_and_generated_columns_see_the_zone_of_the_server(site):
    def look(columns="*", tables=("t", "c", "days")):
        return [sorted(map(tuple, site.db.query(f"SELECT {columns} FROM {table}")), key=str) for table in tables]

    def check(run, *words, counts, derives=True):
        """Runs and undoes a job. `counts` are the daily counts after it. With `derives`, no row's day may change."""
        before, days = look(), look("id, day", "tc")
        run("--where", "id < 2", "--allow-triggers", "--allow-scan", "--table", *words)
        assert [int(n) for n, in site.db.query("SELECT n FROM days ORDER BY day")] == counts, words
        assert not derives or all(set(now) <= set(old) for now, old in zip(look("id, day", "tc"), days)), words
        site.drover("rollback", str(next(operations)), "--yes")
        assert look() == before, words

    make_daily_counts(site)
    operations = itertools.count(1)
    check(site.purge, "t", counts=[2, 1, 0])
    check(site.purge, "u", "--with-children", counts=[2, 1, 2])
    check(functools.partial(mask, site), "t", "--mask", "ip=null", counts=[3, 1, 2])
    check(functools.partial(mask, site), "c", "--mask", "at=null", counts=[3, 1, 2], derives=False)
    check(site.purge, "t", "--where-timezone", "+09:00", counts=[2, 1, 0])
    check(functools.partial(mask, site), "t", "--mask", "ip=null", "--where-timezone", "+09:00", counts=[3, 1, 2])
    site.sql("ALTER TABLE c ADD next int; ALTER TABLE c ADD FOREIGN KEY (next) REFERENCES c (id);"
             "UPDATE c SET next = 3 - id")
    check(site.purge, "u", "--with-children", "--accept=deleted-children:c.next", counts=[1, 1, 2])


@case("postgres")
def test_a_restarted_identity_ends_above_the_ids(site):
    site.sql("CREATE TABLE t (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, a int); "
             "INSERT INTO t (a) VALUES (0), (1), (1)")
    site.purge("--table", "t", "--where", "id > 1")
    site.sql("ALTER TABLE t ALTER id RESTART WITH 2")
    site.drover("rollback", "1", "--yes")
    assert site.numbers("INSERT INTO t (a) VALUES (0) RETURNING id") == [4]


@case(*SERVERS)
def test_a_renamed_label_can_be_mapped(site):
    is_postgres = site.kind == "postgres"
    labels = "enum('old', 'kept')"
    site.sql(f"CREATE TYPE mood AS {labels};" * is_postgres
             + f"CREATE TABLE t (id int PRIMARY KEY, a {'mood' if is_postgres else labels});"
             "INSERT INTO t VALUES (1, 'old'), (2, 'kept'), (3, 'kept')")
    site.purge("--table", "t", "--where", "id < 3")
    site.sql("ALTER TYPE mood RENAME VALUE 'old' TO 'new'" if is_postgres
             else "ALTER TABLE t MODIFY a enum('new', 'kept')")
    site.drover("rollback", "1", "--yes", *accept(site, "retyped-column", "t.a"), code=BLOCKED)
    site.drover("rollback", "1", "--yes", "--rename-column", "t.a:old=new")
    assert [row[0] for row in site.sql("SELECT a FROM t ORDER BY id")] == ["new", "kept", "kept"]


@case("postgres")
def test_a_label_that_was_given_to_other_rows_must_be_mapped(site):
    site.sql("CREATE TYPE e AS enum('a', 'b'); CREATE TABLE t (id int PRIMARY KEY, v e);"
             "INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, 'b')")
    site.purge("--table", "t", "--where", "id < 3")
    site.sql("ALTER TYPE e RENAME VALUE 'b' TO 'c'; ALTER TYPE e RENAME VALUE 'a' TO 'b'")
    site.drover("rollback", "1", "--yes", "--rename-column", "v:a=b", code=BLOCKED)
    site.drover("rollback", "1", "--yes", "--rename-column", "v:b=c")
    assert [row[0] for row in site.sql("SELECT v FROM t ORDER BY id")] == ["b", "c", "c"]


sys.exit(run_cases(TwinSite))

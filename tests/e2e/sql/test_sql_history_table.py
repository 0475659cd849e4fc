#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""`sql purge --dest` and its rollback: each deleted row is in the history table once, after kills, lost replies and
late commits of other writers."""
import contextlib
import itertools
import json
import os
import pathlib
import random
import shutil
import sys
import threading

import paths  # noqa: F401
from sql_site import Site, open_site
from tcp_proxy import Rule, TcpProxy
from harness import (ALL, BLOCKED, DROVER, INNODB, INPUT, IS_LONG, KILLED, REFUSED, SERVERS, case, run_cases, running,
                     until)

THREE = ("sqlite", "mariadb", "postgres")
COMMIT = rb"(?<!AUTO)(?<!_)COMMIT(?!T)"
STAMP = "archived_at timestamp NULL DEFAULT CURRENT_TIMESTAMP"
# The purged table, its values, and a history table; None: drover creates it.
LAYOUTS = {
    "key": ("id integer PRIMARY KEY, v varchar(20)", "n, 'a'", None),
    "no_unique": ("id int PRIMARY KEY, v varchar(20)", "n, 'a'", f"id int, v varchar(20), {STAMP}"),
    "twins": ("id int, v varchar(20)", "n % 7 * 10, 'a'", f"id int, v varchar(20), {STAMP}"),
}
names = (f"t{n}" for n in itertools.count())


class Move:
    """60 rows, of which those with id <= 40 move in batches of 10. Tables without a unique key have old rows."""

    def __init__(self, db, layout="key", history=None):
        columns, values, own = LAYOUTS[layout]
        self.db, self.table = db, next(names)
        self.history = self.table + "_old"
        db.fill(self.table, columns, values, 60)
        self.old = []
        if history or own:
            db.sql(f"CREATE TABLE {self.history} ({history or own});")
        if own and not history:
            db.sql(f"INSERT INTO {self.history} VALUES (10, '{'a' if layout == 'twins' else 'old'}',"
                   " '2001-01-01 00:00:00'), (20, 'older', '2001-01-01 00:00:00');")
            self.old = db.rows(self.history)
        self.look()

    def look(self):
        """Takes the table as it is now for the state before the move."""
        self.whole, self.due = self.rows(), self.db.rows(self.table, "id <= 40")

    def rows(self):
        return self.db.rows(self.table)

    def moved(self):
        return self.db.rows(self.history, "archived_at > '2002-01-01'" if self.old else "1 = 1", "id, v")

    def run(self, *options, dest=None, **expected):
        return self.db.purge(self.table, "id <= 40", "--allow-no-key", "--dest", dest or self.db.url, "--into",
                             self.history, *options, batch=10, **expected)

    def check_moved(self):
        assert self.moved() == self.due
        assert sorted(self.rows() + self.due) == self.whole
        assert self.db.items()["done"] == len(self.due)

    def check_back(self):
        assert self.rows() == self.whole
        assert self.db.rows(self.history) == self.old

    def roll_back(self, *options, **expected):
        return self.db.drover("rollback", "1", "--yes", *options, **expected)

    def finish(self):
        self.db.drover("run", "1", "--yes")
        self.check_moved()
        self.roll_back()
        self.check_back()

    def on_insert(self, condition, statement, when="AFTER"):
        """A trigger of the history table, which runs between the reading and the deleting of a batch."""
        head = f"CREATE TRIGGER {self.history}_in {when} INSERT ON {self.history} FOR EACH ROW"
        if self.db.kind == "sqlite":
            self.db.sql(f"{head} WHEN {condition} BEGIN {statement}; END;")
        elif self.db.kind == "postgres":
            self.db.sql(f"CREATE FUNCTION {self.history}_f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {statement};"
                        f" RETURN NEW; END $$; {head} WHEN ({condition}) EXECUTE FUNCTION {self.history}_f();")
        else:
            self.db.admin(f"DELIMITER //\n{head} IF {condition} THEN {statement}; END IF//")


def after_delete(db):
    return "store.sqlite.erase.committed" if db.kind == "sqlite" else "store.sql.erase.committed"


def has_table(db, name):
    catalog = "sqlite_schema WHERE name" if db.kind == "sqlite" else "information_schema.tables WHERE table_name"
    return db.number(f"SELECT count(*) FROM {catalog} = '{name}'") > 0


def login(db, name, password, *grants):
    """Returns the URL of a new login."""
    if db.dialect == "mariadb":
        db.admin(f"CREATE USER {name} IDENTIFIED BY '{password}';")
    else:
        db.admin(f"CREATE USER {name} PASSWORD '{password}';")
    db.admin("".join(f"GRANT {grant} TO {name};" for grant in grants))
    return db.url.replace(f"drover:{db.password_url}", f"{name}:{password}")


@contextlib.contextmanager
def proxied(db):
    with contextlib.closing(TcpProxy(db.port)) as proxy:
        yield proxy, db.url.replace(f":{db.port}/", f":{proxy.port}/") + "?sslmode=disable"


@case(*THREE, long=ALL)
def rows_move_to_a_new_table_and_back(db):
    m = Move(db)
    assert m.history in m.run("--dry-run")
    assert not has_table(db, m.history) and not has_table(db, "drover_moves")
    m.run()
    m.check_moved()
    assert json.loads(m.roll_back("--dry-run", "--json"))["items"]["missing"] == 40
    m.check_moved()
    m.roll_back()
    m.check_back()
    assert db.number("SELECT count(*) FROM drover_moves") == 1
    db.sql(f"INSERT INTO {m.history} VALUES (1, 'a');")
    m.roll_back()
    assert len(m.moved()) == 1


@case("sqlite", "mariadb", long=ALL)
def each_row_is_there_once_after_a_kill(db):
    points = ("dest.put.committed", after_delete(db))
    more = ("erase.archived", "dest.put.written", "erase.after", "worker.saved") if IS_LONG else ()
    for layout, point in itertools.product(LAYOUTS, points + more):
        m = Move(db, layout)
        m.run(fault=f"{point}@{3 if point.startswith('store') else 2}=kill", code=KILLED)
        db.drover("run", "1", "--yes", fault="dest.put.committed=kill", code=KILLED)
        db.drover("run", "1", "--yes")
        m.check_moved()
        back = dict(zip(points, ("restore.after", "dest.take.committed"))).get(point, "dest.take.written")
        m.roll_back(fault=f"{back}@2=kill", code=KILLED)
        m.roll_back()
        m.check_back()


@case("sqlite", long=ALL)
def a_killed_move_can_be_rolled_back_at_once(db):
    for layout, point in itertools.product(LAYOUTS, ("dest.put.committed", after_delete(db))):
        m = Move(db, layout)
        m.run(fault=f"{point}@2=kill", code=KILLED)
        before = m.moved()
        m.roll_back("--dry-run")
        assert m.moved() == before
        m.roll_back()
        m.check_back()


@case("sqlite", "postgres", long=ALL)
def a_row_that_changes_under_its_batch_moves_in_its_last_version(db):
    for fault in ("", f"{after_delete(db)}@2=kill", "dest.take.written=kill"):
        m = Move(db, "no_unique")
        m.on_insert("NEW.id = 15 AND NEW.v = 'a'", f"UPDATE {m.table} SET v = 'b' WHERE id = 15")
        m.run(fault=fault, code=KILLED if fault else 0)
        m.whole, m.due = ([row.replace("a", "b") if row.startswith("15") else row for row in rows]
                          for rows in (m.whole, m.due))
        if fault:
            db.drover("run", "1", "--yes")
        m.check_moved()
        m.roll_back()
        m.check_back()


@case("sqlite", "mariadb", long=ALL)
def rows_that_change_after_a_kill_are_told_from_new_rows_with_their_keys(db):
    m = Move(db)
    m.run(fault="dest.put.committed=kill", code=KILLED)
    db.sql(f"UPDATE {m.table} SET v = 'b'; UPDATE {m.table} SET id = 99 WHERE id = 41;")
    m.look()
    m.finish()

    m = Move(db)
    m.run(fault=f"{after_delete(db)}=kill", code=KILLED)
    db.sql(f"INSERT INTO {m.table} VALUES (5, 'new');")
    db.drover("run", "1", "--yes", code=BLOCKED)
    assert m.moved() == m.due and len(db.rows(m.table, "id <= 40")) == 1


@case(*THREE, long=ALL)
def rows_that_the_history_table_does_not_take_stay(db):
    m = Move(db, history="id int PRIMARY KEY, v varchar(20), CHECK (id <> 7)")
    db.sql(f"INSERT INTO {m.history} VALUES (3, 'last night'), (4, 'a');")
    old = db.rows(m.history)
    assert '"id":3' in m.run(code=BLOCKED).replace("\\", "")
    assert db.rows(m.table, "id <= 40", "id") == ["3", "7"] and db.items()["done"] == 38
    assert len(m.moved()) == 39 and set(old) < set(m.moved())
    db.sql(f"UPDATE {m.history} SET id = 103 WHERE id = 3;")
    db.drover("quarantine", "retry", "1")
    db.drover("run", "1", "--yes", code=BLOCKED)
    assert db.rows(m.table, "id <= 40", "id") == ["7"]
    m.roll_back()
    assert m.rows() == m.whole and db.rows(m.history, columns="id") == ["103", "4"]


@case("mariadb", "postgres", long=SERVERS)
def a_row_that_would_be_altered_stays(db):
    m = Move(db, history="id int, v varchar(3)")
    db.sql(f"UPDATE {m.table} SET v = 'longer' WHERE id = 5; UPDATE {m.table} SET v = 'a     ' WHERE id = 25;")
    warning = db.plan(m.table, "id <= 40", "--dest", db.url, "--into", m.history)["warning"]
    assert "(3)" in warning and "index" in warning
    m.run(code=BLOCKED)
    assert db.rows(m.table, "id <= 40", "id") == ["25", "5"] and len(m.moved()) == 38


@case("sqlite", long=ALL)
def conflicts_stay_in_the_history_table_until_they_are_back(db):
    m = Move(db)
    m.run()
    db.sql(f"INSERT INTO {m.table} VALUES (5, 'new'); UPDATE {m.history} SET v = 'edited' WHERE id = 6;")
    assert "history" in m.roll_back("--quiet", code=BLOCKED)
    assert db.rows(m.history, columns="id") == ["5", "6"] and db.items()["conflicts"] == 1
    assert "history" in db.drover("report", "1")
    db.sql(f"DELETE FROM {m.table} WHERE id = 5;")
    m.roll_back()
    assert m.rows() == m.whole and db.rows(m.history, columns="id") == ["6"]


@case(long=SERVERS)
def kills_while_the_application_writes_leave_the_deleted_versions(db):
    table, dice, is_over = next(names), random.Random(1), threading.Event()
    db.fill(table, "id int PRIMARY KEY, v int", "n, 0", 900)
    db.sql(f"CREATE TABLE {table}_old (id int, v int);")

    def write(dice):
        while not is_over.is_set():
            db.sql("".join(f"UPDATE {table} SET v = v + 1 WHERE id = {dice.randrange(900)};" for _ in range(300)))
    writer = threading.Thread(target=write, args=(random.Random(2),))
    writer.start()
    try:
        db.purge(table, "id <= 800", "--dest", db.url, "--into", f"{table}_old", batch=20,
                 fault="dest.put.committed=kill", code=KILLED)
        for _ in range(12):
            point = dice.choice(("dest.put.written", "dest.put.committed", "store.sql.erase.committed", "erase.after"))
            db.drover("run", "1", "--yes", fault=f"{point}@{dice.randint(1, 2)}=kill", code=KILLED)
        db.drover("run", "1", "--yes")
    finally:
        is_over.set()
        writer.join()
    moved = db.rows(f"{table}_old")
    assert len(moved) == db.items()["done"] == 800
    db.drover("rollback", "1", "--yes")
    assert db.rows(table, "id <= 800") == moved and db.rows(f"{table}_old") == []


@case("mariadb", "postgres", long=("mysql",))
def lost_and_late_commits_on_either_side_leave_each_row_once(db):
    doings = ("cut_after", "cut_before", "late") if IS_LONG else ("late",)
    for do, side, layout in itertools.product(doings, ("source", "dest"), LAYOUTS if IS_LONG else ["no_unique"]):
        with proxied(db) as (proxy, url):
            m = Move(db, layout)
            rule = Rule(do, COMMIT, nth=2, seconds=2.5)
            proxy.set(rule)
            m.run(**{"url" if side == "source" else "dest": url})
            assert rule.done
            m.check_moved()
            rule = Rule("cut_after", COMMIT, nth=2)
            proxy.set(rule)
            m.roll_back()
            assert rule.done
            m.check_back()


@case("mariadb", "postgres", long=("mysql",))
def a_silent_destination_holds_no_lock_of_the_source(db):
    with proxied(db) as (proxy, url):
        m = Move(db)
        rule = Rule("hang", COMMIT, nth=3)
        proxy.set(rule)
        job = (*db.job(m.table, "id <= 40"), "--dest", url + "&read_timeout=600", "--into", m.history,
               "--batch-max", "10")
        with running(DROVER, "--data", db.data, *job) as process:
            until(lambda: rule.done)
            until(lambda: len(db.sql(f"SELECT id FROM {m.table} FOR UPDATE SKIP LOCKED;").split()) == 50)
            assert db.password_url not in pathlib.Path(f"/proc/{process.pid}/cmdline").read_text()
        m.finish()


@case("mariadb", "postgres", long=SERVERS)
def a_delete_that_is_refused_leaves_nothing_in_the_history_table(db):
    m = Move(db)
    url = login(db, "reader", "secret1", f"SELECT, INSERT ON {m.table}")
    m.run(url=url, code=BLOCKED)
    m.check_back()


@case("mariadb", "postgres", long=SERVERS)
def the_password_of_the_destination_is_hidden_and_may_change(db):
    m = Move(db, history="id int PRIMARY KEY, v varchar(20)")
    Move(db).run()
    url = login(db, "mover", "secret2", f"SELECT, INSERT ON {m.history}")
    assert "DELETE" in m.run(dest=url, code=REFUSED)
    db.admin(f"GRANT DELETE ON {m.history} TO mover;")
    assert "drover_moves" in m.run(dest=url, code=REFUSED)
    db.admin("GRANT SELECT, INSERT, UPDATE, DELETE ON drover_moves TO mover;")
    said = m.run("--dry-run", "--json", dest=url) + m.run(dest=url)
    said += "".join(db.drover(*words) for words in (("status", "1"), ("--json", "status", "1"), ("report", "1")))
    files = [p for p in pathlib.Path(db.data).rglob("*") if p.is_file() and not p.name.startswith("queue.db")]
    assert "secret2" not in said and not any(b"secret2" in p.read_bytes() for p in files)
    db.admin(f"ALTER USER mover {'IDENTIFIED BY' if db.dialect == 'mariadb' else 'PASSWORD'} 'secret3';")
    assert "--dest" in m.roll_back(code=BLOCKED)
    m.check_moved()
    m.roll_back("--dest", url.replace("secret2", "secret3"), "--dry-run")
    assert "secret3" not in m.roll_back("--dest", url.replace("secret2", "secret3")) + db.drover("report", "1")
    m.check_back()


@case("sqlite", "postgres", "mariadb", long=ALL)
def taking_a_move_back_does_not_cascade_from_the_history_table(db):
    own = {"postgres": "serial", "sqlite": "int DEFAULT (random())"}.get(db.kind, "int AUTO_INCREMENT")
    for key in "PRIMARY KEY", "":
        m = Move(db, history=f"id int {key}, v varchar(20), own {own} UNIQUE")
        m.run()
        db.sql(f"CREATE TABLE remarks (own int, FOREIGN KEY (own) REFERENCES {m.history} (own) ON DELETE CASCADE);"
               f"INSERT INTO remarks SELECT min(own) FROM {m.history};")
        assert "remarks" in m.roll_back(code=BLOCKED)
        assert len(db.rows("remarks")) == 1
        db.sql("DELETE FROM remarks;")
        m.roll_back()
        m.check_back()
        db.sql("DROP TABLE remarks;")


@case("postgres")
def no_row_goes_to_another_database_than_that_of_the_plan(db):
    m = Move(db)
    db.admin("CREATE DATABASE past OWNER drover; CREATE DATABASE other OWNER drover;")
    swap = "".join(f"ALTER DATABASE {old} RENAME TO {new};"
                   for old, new in (("past", "spare"), ("other", "past"), ("spare", "other")))
    m.run(dest=db.url.rsplit("/", 1)[0] + "/past", fault="worker.leased=kill", code=KILLED)
    db.admin(swap)
    assert "another database" in db.drover("run", "1", "--yes", code=BLOCKED)  # wording: the cause has no code
    assert m.rows() == m.whole
    db.admin(swap)
    db.drover("quarantine", "retry", "1")
    db.drover("run", "1", "--yes")
    assert sorted(m.rows() + m.due) == m.whole


@case("sqlite")
def a_history_file_is_created_and_may_move_or_be_left_alone(db):
    m = Move(db)
    first, second = (Site("sqlite", f"{db.folder}-{name}") for name in ("first", "second"))
    url = "sqlite:" + os.path.relpath(first.folder)
    m.run("--dry-run", dest=url)
    assert not os.path.exists(first.folder)
    m.run(dest=url)
    os.rename(first.folder, second.folder)
    m.roll_back("--dest", db.url, code=REFUSED)
    m.roll_back("--keep-dest")
    assert m.rows() == m.whole and second.rows(m.history) == m.due
    m.roll_back("--dest", second.url)
    assert m.rows() == m.whole and second.rows(m.history) == []


@case("sqlite", "postgres", long=ALL)
def an_imported_move_rolls_back(db):
    m = Move(db, "twins")
    m.run()
    shutil.move(db.data, db.data + "-lost")
    db.drover("archive", "import", db.data + "-lost")
    m.roll_back("--url", db.url, "--dest", db.url)
    m.check_back()


@case(*THREE, long=ALL)
def the_plan_refuses_what_would_fail(db):
    m = Move(db)
    other = db.url.replace("127.0.0.1", "localhost") if db.kind != "sqlite" else db.url.replace("/sqlite", "/./sqlite")
    db.purge(m.table, "id <= 40", "--dest", other, code=REFUSED)
    db.sql(f"CREATE VIEW {m.table}_view AS SELECT * FROM {m.table};")
    for name in (f"{m.table}_view", "drover_moves", "nowhere.t"):
        db.purge(m.table, "id <= 40", "--dest", db.url, "--into", name, code=REFUSED)
    m.run("--irreversible", code=REFUSED)
    m.run("--with-children", code=INPUT)
    m.run(dest="history.db", code=INPUT)
    db.purge(m.table, "id <= 40", "--into", m.history, code=INPUT)
    assert not has_table(db, m.history) and m.rows() == m.whole
    assert "column v" in Move(db, history="id int").run(code=REFUSED)
    assert "reason" in Move(db, history="id int, v varchar(20), reason int NOT NULL").run(code=REFUSED)
    Move(db, "twins", history="id int, v varchar(20), UNIQUE (id)").run(code=REFUSED)


@case("mariadb", long=INNODB)
def the_plan_refuses_a_history_table_without_transactions_or_on_a_read_only_server(db):
    m = Move(db, history="id int, v varchar(20)")
    db.sql(f"ALTER TABLE {m.history} ENGINE=MyISAM;")
    assert "InnoDB" in m.run(code=REFUSED)
    file = Site("sqlite", db.folder + "-file")
    db.admin("SET GLOBAL read_only = 1;")
    assert "read-only" in Move(file).run(dest=db.url, code=REFUSED)


@case("mariadb", long=INNODB)
def a_new_history_table_gets_no_more_readers_than_the_purged_one(db):
    def move(*options, **expected):
        m = Move(db)
        decision = f"more-readers:past.{m.history}"
        return decision, m.run("--dest-database", "past", *(word.format(decision) for word in options), **expected)

    def is_refused():
        decision, said = move(code=REFUSED)
        assert decision in said, said
        return said

    db.admin("CREATE DATABASE past; GRANT ALL ON past.* TO drover;")
    assert "mysql.db" in is_refused()
    move("--accept", "{}")
    db.admin("".join(f"GRANT SELECT ON mysql.{table} TO drover;" for table in ("user", "db", "tables_priv")))
    move()
    db.admin("CREATE USER analyst; GRANT SELECT ON `pa%`.* TO analyst;")
    assert "analyst" in is_refused()
    db.admin("GRANT SELECT ON drover.* TO analyst;")
    move()


@case("postgres")
def partitions_schemas_and_own_types_of_postgres(db):
    db.sql("""CREATE TYPE mood AS ENUM ('sad', 'ok'); CREATE SCHEMA past;
        CREATE TABLE tree (id int PRIMARY KEY, m mood, twice int GENERATED ALWAYS AS (id * 2) STORED)
            PARTITION BY RANGE (id);
        CREATE TABLE leaf PARTITION OF tree DEFAULT; INSERT INTO tree VALUES (1, 'sad'), (2, 'ok'), (3, NULL);""")
    db.purge("leaf", "id < 3", "--dest", db.url, "--into", "tree", code=REFUSED)
    db.purge("tree", "id < 3", "--dest", db.url, "--into", "leaf", code=REFUSED)
    db.purge("tree", "id < 3", "--dest", db.url, "--into", 'past.Odd "name')
    assert db.rows('past."Odd ""name"', columns="id, pg_typeof(m), twice") == ["1\tmood\t2", "2\tmood\t4"]


# A declared type, a literal, and how every other engine shows the value.
TYPES = {
    "postgres": [
        ("numeric(30,4)", "12345678901234567890.1250", "12345678901234567890.1250"), ("numeric", "1.5", "1.5"),
        ("float8", "1234567890123456", None), ("real", "0.1", "0.1"), ("boolean", "true", "1"),
        ("text", "'é😀'", "é😀"), ("char(4)", "'a'", "a   "), ("bytea", "'\\x00ff'", None), ("int[]", "'{1}'", "{1}"),
        ("timestamptz", "'2020-01-02 03:04:05.12+02'", None), ("time", "'24:00'", None), ("date", "'2020-01-02'", None),
        ("jsonb", "'{\"a\": 1.50}'", '{"a": 1.50}'), ("uuid", "gen_random_uuid()", None),
        ("interval", "'1 day'", "1 day"),
    ],
    "mariadb": [
        ("bigint unsigned", "18446744073709551615", "18446744073709551615"), ("decimal(30,2)", "1.50", "1.50"),
        ("float", "0.1", None), ("double", "1234567890123456", None), ("varchar(9) CHARACTER SET latin1", "'é€'", "é€"),
        ("text CHARACTER SET utf16", "'😀'", "😀"), ("blob", "x'00ff'", None), ("bit(9)", "b'100000001'", None),
        ("timestamp(3) NULL", "'2020-01-02 03:04:05.120'", None), ("datetime", "'2020-01-02'", "2020-01-02 00:00:00"),
        ("time", "'-838:00:00'", "-838:00:00"), ("year", "2020", "2020"), ("enum('a', 'b')", "'b'", "b"),
        ("json", "'{\"a\": 1}'", '{"a": 1}'), ("point", "POINT(1, 2)", None),
    ],
    "sqlite": [
        ("integer", "-9223372036854775807", "-9223372036854775807"), ("real", "0.1", "0.1"), ("text", "'é😀'", "é😀"),
        ("blob", "x'00ff'", None), ("decimal(9,2)", "0.1", "0.1"), ("date", "'2020-01-02 10:00'", "2020-01-02 10:00"),
        ("", "0.1", "0.1"), ("boolean", "1", "1"),
    ],
}


def move_every_type(source, dest):
    types = TYPES[source.dialect]
    for key, layout in ((", PRIMARY KEY (k, id)", ()), ("", ("--allow-no-key",))):
        table = next(names)
        columns = ", ".join(f"c{n} {t[0]}" for n, t in enumerate(types))
        source.sql(f"CREATE TABLE {table} (id int, k varchar(9), {columns}{key});"
                   f"INSERT INTO {table} VALUES (1, 'k', {', '.join(t[1] for t in types)});"
                   f"INSERT INTO {table} (id, k) VALUES (2, 'k'), (3, 'k');")
        is_foreign = dest.dialect == "mariadb" and source is not dest
        readers = ("--accept", f"more-readers:drover.{table}_all") * is_foreign
        source.purge(table, "id < 3", "--dest", dest.url, "--into", f"{table}_all", *layout, *readers)
        shown = {f"c{n}": t[2] for n, t in enumerate(types) if t[2] and source.dialect != dest.dialect}
        row = dest.rows(f"{table}_all", "id = 1", ", ".join(["id", *shown]))[0]
        assert row.replace("|", "\t").split("\t") == ["1", *shown.values()], (source.kind, dest.kind, row)
        source.drover("rollback", "1", "--yes")
        assert dest.rows(f"{table}_all", columns="id") == [] and len(source.rows(table, columns="id")) == 3


@case("postgres")
def every_type_moves_to_every_engine(db):
    kinds = ("sqlite", "mariadb", "mysql") if IS_LONG else ("sqlite", "mariadb")
    with contextlib.ExitStack() as stack:
        others = [stack.enter_context(contextlib.closing(Site(kind, f"{db.folder}-{kind}"))) for kind in kinds]
        for source, dest in itertools.product((db, *others), repeat=2):
            move_every_type(source, dest)


@case("sqlite", long=ALL)
def the_same_command_after_a_kill_doubles_nothing(db):
    for layout, code in ("key", 0), ("no_unique", REFUSED), ("twins", REFUSED):
        move = Move(db, layout)
        move.run(fault="erase.before@2=kill", code=KILLED)
        db.drover("sql", "purge", "--url", db.url, "--table", move.table, "--where", "id <= 40", "--allow-scan",
                  "--allow-no-key", "--dest", db.url, "--into", move.history, "--yes", code=code)
        assert code != 0 or move.moved() == move.due
        db.drover("run", "1", "--yes")
        assert move.moved() == move.due and sorted(move.rows() + move.due) == move.whole


@case("mariadb", long=INNODB)
def settings_of_the_server_change_no_job(db):
    move = Move(db, "twins")
    db.sql(f"DROP TABLE {move.history};")
    move.old = []
    db.fill("owners", "id int PRIMARY KEY, boss int, FOREIGN KEY (boss) REFERENCES owners (id)", "n, NULL", 20)
    db.fill("pets", "id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES owners (id)", "n", 20)
    key = "sql_require_primary_key" if db.kind == "mysql" else "innodb_force_primary_key"
    settings = dict.fromkeys((key, "sql_select_limit", "sql_safe_updates", "max_join_size", "sql_auto_is_null",
                              "completion_type"), 1)

    def under_settings(action, *args):
        db.admin("".join(f"SET GLOBAL {name} = {value};" for name, value in settings.items()))
        try:
            action(*args)
        finally:
            db.admin("".join(f"SET GLOBAL {name} = DEFAULT;" for name in settings))

    under_settings(move.run)
    move.check_moved()
    assert db.rows(move.history) == move.due
    under_settings(move.roll_back)
    move.check_back()
    under_settings(db.purge, "owners", "id > 1", "--with-children")
    assert db.rows("pets") == ["1"]
    under_settings(move.roll_back)
    assert len(db.rows("pets")) == 20


@case("mariadb", long=("mysql",))
def a_table_that_a_restore_creates_has_a_primary_key(db):
    db.fill("keyless", "n int", "n % 4", rows=20)
    db.purge("keyless", "n > 0", "--allow-no-key", batch=4)
    for _ in range(2):
        db.drover("restore", "1", "--into", "keyless_copy", "--yes")
        assert len(db.rows("keyless_copy")) == 15
    assert "PRIMARY KEY" in db.sql("SHOW CREATE TABLE keyless_copy;")


@case("postgres")
def a_new_history_table_gets_no_new_readers(db):
    db.admin("CREATE ROLE analyst; CREATE ROLE outsider;")
    db.sql("ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO analyst, outsider, PUBLIC;")
    for security, seen in ("DISABLE", "40"), ("ENABLE", "0"):
        move = Move(db)
        db.sql(f"REVOKE ALL ON {move.table} FROM outsider, PUBLIC;"
               f"ALTER TABLE {move.table} {security} ROW LEVEL SECURITY;")
        move.run()
        db.drover("restore", "1", "--into", f"{move.table}_copy", "--yes")
        for table in move.history, f"{move.table}_copy":
            assert db.admin(f"SELECT has_table_privilege('outsider', '{table}', 'SELECT');"
                            f"SET ROLE analyst; SELECT count(*) FROM {table};").split() == ["f", seen]
    db.sql("ALTER DEFAULT PRIVILEGES REVOKE SELECT ON TABLES FROM analyst, outsider, PUBLIC;")
    move.roll_back()
    move.check_back()


@case("postgres")
def a_new_ledger_is_open_only_to_readers_and_other_movers(db):
    move = Move(db)
    db.admin("CREATE ROLE stranger; CREATE ROLE movers; CREATE ROLE second IN ROLE movers;")
    db.sql(f"ALTER TABLE {move.table} ENABLE ROW LEVEL SECURITY;"
           "ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO movers;"
           "ALTER DEFAULT PRIVILEGES GRANT SELECT, DELETE ON TABLES TO stranger, PUBLIC;")
    move.run()
    db.sql("ALTER DEFAULT PRIVILEGES REVOKE ALL ON TABLES FROM stranger, movers, PUBLIC;")
    assert db.admin("SELECT has_table_privilege('stranger', 'drover_moves', 'SELECT, DELETE'); SET ROLE second;"
                    "WITH u AS (UPDATE drover_moves SET items = items RETURNING 1) SELECT count(*) > 0 FROM u;"
                    "RESET ROLE; REVOKE movers FROM second;"
                    "SELECT has_table_privilege('second', 'drover_moves', 'SELECT');").split() == ["f", "t", "f"]
    move.roll_back()
    move.check_back()


@case("postgres")
def no_table_is_created_that_a_subscriber_lacks(plain):
    with contextlib.closing(Site("postgres", plain.folder + "-logical", ("-c", "wal_level=logical"))) as db:
        move = Move(db, "twins")
        slot = "SELECT pg_create_logical_replication_slot('{}', 'pgoutput');"
        db.admin(slot.format("reports") + "CREATE PUBLICATION p;"
                 + "".join(f"ALTER TABLE {t} REPLICA IDENTITY FULL;" for t in (move.table, move.history)))
        for tables in "ALL TABLES", "TABLES IN SCHEMA public":
            db.admin(f"DROP PUBLICATION p; CREATE PUBLICATION p FOR {tables};")
            assert "drover_moves" in move.run(code=REFUSED)
        db.admin(slot.format("debezium") + f"SELECT pg_drop_replication_slot('reports'); DROP TABLE {move.history};")
        move.old = []
        assert "drover_moves" in move.run("--dry-run")
        move.run()
        db.admin(slot.format("reports"))
        db.drover("restore", "1", "--into", "copied", "--yes", code=REFUSED)
        move.roll_back()
        move.check_back()


if __name__ == "__main__":
    sys.exit(run_cases(open_site))

#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""An archive gives the rows that are missing from the database, each once, after kills and rollbacks. Filters and keys
find them, also in format 1."""
import base64
import collections
import itertools
import json
import pathlib
import sys
import zlib

import paths  # noqa: F401
from sql_site import Site, open_site
from harness import ALL, IS_LONG, KILLED, NOT_FOUND, SERVERS, SUPPORT, case, run_cases, run_drover

PUT = ("archive.put.half", "archive.put.synced")
PLAIN = (*PUT, "erase.before", "erase.after", *(("erase.archived", "worker.saved") if IS_LONG else ()))
FAMILY = (*PUT, "family.changed", "family.committed")
RECORDED = SUPPORT.parent / "released" / "0.2.0" / "folders"
numbers = itertools.count()


def show(archive, *options, data="none"):
    run = run_drover(data, "--json", "archive", "show", archive, "--limit", "0", *options, code=None)
    assert run.stdout.startswith("{"), run.stderr
    return json.loads(run.stdout)


def tally(rows):
    return collections.Counter((row["table"], str(row["row"]["id"])) for row in rows)


def contents(db, tables):
    return collections.Counter((table, line) for table in tables for line in db.rows(table, columns="id"))


def assert_exact(db, tables, before):
    shown, missing = show(1, data=db.data), before - contents(db, tables)
    assert missing and tally(shown["rows"]) == missing, (tally(shown["rows"]) - missing, missing - tally(shown["rows"]))
    assert sum(table["rows"] for table in shown["tables"]) == missing.total()
    assert shown["gaps"] == [], shown["gaps"]


def assert_only_uncertain_rows_may_be_there(db, tables, before):
    rows, missing = show(1, data=db.data)["rows"], before - contents(db, tables)
    assert tally(row for row in rows if not row["uncertain"]) <= missing <= tally(rows)


def make_keyed(db):
    name = f"keyed{next(numbers)}"
    db.fill(name, "id int PRIMARY KEY, due int", "n, n % 4", rows=40)
    return [name], ()


def make_twins(db):
    name = f"twins{next(numbers)}"
    db.fill(name, "id int, due int", "n % 4, n % 4", rows=40)
    return [name], ("--allow-no-key",)


def make_family(db):
    users, visits = f"users{next(numbers)}", f"visits{next(numbers)}"
    db.fill(users, "id int PRIMARY KEY, due int", "n, n % 4", rows=40)
    db.fill(visits, f"id int NOT NULL, n int, FOREIGN KEY (id) REFERENCES {users} (id)", "n % 20 + 1, 0", rows=60)
    return [users, visits], ("--with-children",)


def kill_twice(db, make, points):
    for point in points:
        tables, options = make(db)
        before = contents(db, tables)
        db.purge(tables[0], "due > 0", *options, "--batch-min", "1", batch=4, fault=f"{point}@3=kill", code=KILLED)
        assert_only_uncertain_rows_may_be_there(db, tables, before)
        db.drover("run", "1", "--yes", fault=f"{point}@2=kill", code=KILLED)
        assert_only_uncertain_rows_may_be_there(db, tables, before)
        db.drover("run", "1", "--yes")
        assert_exact(db, tables, before)


@case("sqlite", "postgres", long=ALL)
def killed_purges_give_each_row_once(db):
    kill_twice(db, make_keyed, PLAIN)


@case("sqlite", long=ALL)
def killed_purges_give_each_twin_once(db):
    kill_twice(db, make_twins, PLAIN)


@case("sqlite", long=ALL)
def killed_purges_with_children_give_each_row_once(db):
    kill_twice(db, make_family, FAMILY)


def interrupt(db, kind, is_committed=False, columns="id int PRIMARY KEY, due int", after=""):
    """Kills a purge of rows 1 to 16 in its only batch. Returns its tables."""
    name = f"{kind}{next(numbers)}"
    db.fill(name, columns, "n, 1", rows=16)
    if kind == "family":
        db.fill(f"{name}_to", f"id int PRIMARY KEY, n int, FOREIGN KEY (id) REFERENCES {name} (id)", "n, 0", rows=16)
    db.sql(after.format(name))
    options = {"family": ("--with-children",), "moved": ("--dest", db.url, "--into", f"{name}_old")}
    point = (("erase.before", "erase.after"), ("archive.put.synced@3", "family.committed"))[kind == "family"]
    db.purge(name, "due > 0", "--allow-all", "--batch-min", "100", *options.get(kind, ("--allow-no-key",)),
             fault=point[is_committed] + "=kill", code=KILLED)
    assert len(db.rows(name)) == (0 if is_committed else 16)
    return [f"{name}_to", name] if kind == "family" else [name]


@case("sqlite", long=ALL)
def a_row_that_the_application_deleted_after_a_kill_stays_deleted(db):
    ways = ("rollback", "twice", "stopped", *(("run", "restore", "stopped rollback") if IS_LONG else ()))
    for kind, way in itertools.product(("plain", "moved", "family"), ways):
        tables = interrupt(db, kind)
        if way == "twice":
            db.drover("run", "1", "--yes", code=KILLED,
                      fault="archive.put.synced@2=kill" if kind == "family" else "erase.before=kill")
        if "stopped" in way or way == "restore":
            db.drover("stop", "1")
            db.drover("work")
        db.sql("".join(f"DELETE FROM {table} WHERE id = 3;" for table in tables))
        expected = contents(db, tables)
        if way == "restore":
            db.drover("restore", "1", "--yes", code=NOT_FOUND)
        elif "rollback" not in way:
            db.drover("run", "1", "--yes")
            assert_exact(db, tables, expected)
            assert db.items()["done"] == expected.total()
            assert kind != "moved" or len(db.rows(tables[0] + "_old")) == 15
        for _ in range(2):
            db.drover("rollback", "1", "--yes")
            assert contents(db, tables) == expected, (kind, way)
        assert kind != "moved" or not db.rows(tables[0] + "_old")
        assert "not committed" in db.drover("report", "1"), (kind, way)
        db.drover("rollback", "1", "--dry-run", "--undo-later")
        assert contents(db, tables) == expected, (kind, way)
        db.drover("rollback", "1", "--yes", "--undo-later")
        assert contents(db, tables).total() == 16 * len(tables), (kind, way)


@case("sqlite", long=ALL)
def a_batch_that_was_wrongly_judged_void_can_come_back(db):
    for kind, way in itertools.product(("plain", "moved", "family"), ("rollback", "run")):
        tables = interrupt(db, kind, True)
        for table, value in zip(reversed(tables), (1, 0)):
            db.sql(f"INSERT INTO {table} VALUES " + ", ".join(f"({n}, {value})" for n in range(2, 17)) + ";")
        db.drover(way, "1", "--yes")
        assert "--undo-later" in db.drover("report", "1"), (kind, way)
        db.drover("rollback", "1", "--yes", "--undo-later")
        assert contents(db, tables).total() == 16 * len(tables), (kind, way)


@case("sqlite", long=ALL)
def rows_that_came_back_do_not_void_a_committed_batch(db):
    keyed, most = "id integer PRIMARY KEY, due int", range(2, 17)
    again = [(keyed, "", (2, 9, 15, 16)), ("id int, due int", "", most),
             ("id int, due int, PRIMARY KEY (id, due)", "", most)]
    again += {"sqlite": [(keyed, "", range(1, 15))], "postgres": [],
              "mariadb": [(keyed, "ALTER TABLE {} ENGINE=MyISAM;", most)]}[db.dialect]
    for columns, after, ids in again:
        table, = interrupt(db, "plain", True, columns, after)
        db.sql(f"INSERT INTO {table} VALUES " + ", ".join(f"({n}, 1)" for n in ids) + ";")
        db.drover("rollback", "1", "--yes")
        assert len(db.rows(table)) == 16, (columns, after)
    for kind in "plain", "family":
        tables = interrupt(db, kind, True)
        db.drover("pause", "1")
        db.drover("work")
        db.drover("restore", "1", "--yes", "--table", tables[-1], "--filter", '{"id": {"gt": 1}}')
        db.drover("rollback", "1", "--yes")
        assert contents(db, tables).total() == 16 * len(tables)


@case("postgres", long=SERVERS)
def locked_rows_do_not_void_a_committed_batch(db):
    (table,), _ = make_keyed(db)
    with db.transaction(f"SELECT count(*) FROM (SELECT id FROM {table} WHERE id > 3 FOR UPDATE) locked"):
        db.purge(table, "due > 0", "--batch-min", "100", fault="store.sql.erase.committed=kill", code=KILLED)
    assert len(db.rows(table)) == 37
    db.drover("rollback", "1", "--yes")
    assert len(db.rows(table)) == 40


def undo_and_run_again(db, tables, before):
    db.drover("rollback", "1", "--yes", "--to-step", "1")
    assert contents(db, tables).total() > before.total() / 2
    db.drover("run", "1", "--yes")
    assert_exact(db, tables, before)
    deleted = tally(show(1, data=db.data)["rows"])
    db.drover("rollback", "1", "--yes")
    assert contents(db, tables) == before
    assert tally(show(1, data=db.data)["rows"]) == deleted


@case("sqlite", "postgres", long=ALL)
def a_purge_with_children_that_ran_twice_gives_each_row_once(db):
    tables, options = make_family(db)
    before = contents(db, tables)
    db.purge(tables[0], "due > 0", *options, "--batch-min", "1", batch=7)
    undo_and_run_again(db, tables, before)


@case("sqlite")
def a_drop_that_ran_twice_gives_each_row_once(db):
    db = Site("sqlite", db.folder + "-tenant")
    tables = [make(db)[0][0] for make in (make_keyed, make_keyed, make_twins)]
    before = contents(db, tables)
    db.drover("tenant", "drop", "--url", db.url, "--database", "main", "--batch-min", "1", "--batch-max", "7",
              "--yes")
    undo_and_run_again(db, tables, before)


# A type, a lower and a higher value in SQL, and the higher one as a person might type it.
KEY_TYPES = {
    "postgres": [("numeric(30,4)", "-1", "12345678901234567890.5", "12345678901234567890.50"),
                 ("real", "0.05", "0.1", 0.1), ("boolean", "false", "true", True), ("char(5)", "'a'", "'b'", "b"),
                 ("timestamptz", "'0001-01-01 BC'", "'2024-03-01 10:00:00.25Z'", "2024-03-01T15:30:00.250+05:30"),
                 ("time", "'09:00'", "'24:00'", "24:00"), ("bytea", "''", r"'\x00ff'", "0x00FF"),
                 ("uuid", f"'{'0' * 32}'", f"'{'ab' * 16}'", "AB" * 16), ("inet", "'::1'", "'::2'", "::2")],
    "mariadb": [("bigint unsigned", "9", "18446744073709551615", "18446744073709551615"),
                ("decimal(8,3) zerofill", "0.25", "10.5", 10.5), ("float", "0.05", "0.1", 0.1),
                ("timestamp(3)", "FROM_UNIXTIME(1)", "FROM_UNIXTIME(1709287200.25)", "2024-03-01T11:00:00.25+01"),
                ("varchar(9) CHARACTER SET latin1", "'a'", "_latin1 x'e9'", "\u00e9"), ("bit(9)", "1", "257", 257),
                ("varchar(9) CHARACTER SET utf16", "'a'", "'b'", "b"), ("time(2)", "'-1:00'", "'100:00'", "100:00")]}


@case("postgres", long=SERVERS)
def filters_and_keys_know_the_servers_types(db):
    for declared, low, high, typed in KEY_TYPES[db.dialect]:
        name = f"typed{next(numbers)}"
        db.sql(f"CREATE TABLE {name} (id int, v {declared} NOT NULL PRIMARY KEY);"
               f" INSERT INTO {name} VALUES (1, {low}), (2, {high});")
        db.purge(name, "id > 0", "--allow-all")
        for expected, *options in ((2, "--filter", json.dumps({"v": typed})),
                                   (1, "--filter", json.dumps({"v": {"lt": typed}})),
                                   *((row["row"]["id"], "--key", row["key"]) for row in show(1, data=db.data)["rows"])):
            found = show(1, *options, data=db.data)
            assert [row["row"]["id"] for row in found.get("rows", [])] == [expected], (declared, options, found)


def unpack(db, name):
    """Only the segments of a folder that 0.2.0 has left."""
    folder = pathlib.Path(db.folder).parent / name
    for section in (RECORDED / f"{name}.txt").read_text().split("\n== ")[1:]:
        title, _, body = section.partition("\n")
        if title.startswith("binary") and title.endswith(".dra"):
            folder.mkdir(exist_ok=True)
            (folder / title.rpartition("/")[2]).write_bytes(zlib.decompress(base64.b64decode(body)))
    return folder


def codes(shown):
    return {gap["code"] for gap in shown["gaps"]} - {"no_manifest"}


@case("sqlite")
def format_1_gives_what_it_has(db):
    for engine in "postgres", "mariadb":
        folder = unpack(db, f"{engine}-rows-finished")
        assert len(show(folder)["rows"]) == 8 and codes(show(folder)) == {"no_outcomes", "no_types"}
        assert [row["row"]["note"] for row in show(folder, "--key", "0")["rows"]] == ["it's 0"]
        assert len(show(folder, "--filter", '{"id": {"lt": 1}, "seen": {"ge": "2020-01-31"}}')["rows"]) == 1
    nameless = show(unpack(db, "sqlite-rows-finished"), "--filter", '{"column_1": 0}')
    assert [row["row"]["column_3"] for row in nameless["rows"]] == ["it's 0"] and "no_names" in codes(nameless)
    for name, users in ("finished", 4), ("committed", 2), ("voided", 2):
        tables = show(unpack(db, f"postgres-family-{name}"))["tables"]
        assert (tables[0]["table"], tables[0]["root"], tables[0]["rows"]) == ("users", True, users), (name, tables)


if __name__ == "__main__":
    sys.exit(run_cases(open_site))

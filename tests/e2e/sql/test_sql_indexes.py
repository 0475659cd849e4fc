#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: soak-only=test_sql_walk,test_sql_plan long
"""Purges that need an unusual index or key, name a table with its schema, or cut a chain of rows."""
import json
import shutil
import sys

import paths  # noqa: F401
from sql_site import open_site
from harness import ALL, INNODB, INPUT, IS_LONG, KILLED, NOT_FOUND, REFUSED, SERVERS, case, run_cases, until

ROWS, BATCH = 8000, 10
# Of each kind of database: a name, the rest of CREATE INDEX, and an expression that selects 600 rows.
EVERYWHERE = [("descending", "(at DESC)", "at <= 600"), ("mixed", "(at, tag DESC)", "at <= 600")]
PARTIAL = ("partial", "(id) WHERE is_old = 1", "is_old = 1")
EXPRESSION = ("expression", "((lower(tag)))", "lower(tag) < 't10601'")
PREFIX = ("prefix", "(tag(6))", "tag < 't10601'")
INDEXES = {
    "postgres": [*EVERYWHERE, PARTIAL, EXPRESSION, ("hashed", "USING hash (is_old)", "is_old = 1"),
                 ("brin", "USING brin (at) WITH (pages_per_range = 1)", "at <= 600"),
                 ("collated", '(tag COLLATE "POSIX")', "tag COLLATE \"POSIX\" < 't10601'"),
                 ("pattern", "(tag text_pattern_ops)", "tag ~<~ 't10601'")],
    "mariadb": [*EVERYWHERE, PREFIX],
    "mysql": [*EVERYWHERE, PREFIX, EXPRESSION],
    "sqlite": [*EVERYWHERE, PARTIAL, EXPRESSION, ("collated", "(tag COLLATE NOCASE)", "tag COLLATE NOCASE < 'T10601'")],
}


def fill(db, table, columns, values, rows):
    if db.kind == "sqlite":
        db.fill(table, columns, values, rows)
    else:
        depth = f"SET cte_max_recursion_depth = {rows};" if db.kind == "mysql" else ""
        db.sql(f"{depth} CREATE TABLE {table} ({columns});"
               f"INSERT INTO {table} SELECT {values} FROM (SELECT seq AS n FROM {db.series(rows)}) numbers;")


def tag(db):
    return "concat('t', 10000 + n)" if db.kind in SERVERS else "'t' || (10000 + n)"


def make_indexed(db, table, key, index):
    fill(db, table, f"id int {key}, at int, is_old int, tag varchar(20)",
         f"n * 7919 % 100003, n, CASE WHEN n <= 600 THEN 1 ELSE 0 END, {tag(db)}", ROWS)
    db.sql(f"CREATE INDEX {table}_x ON {table} {index}; ANALYZE {'TABLE' if db.kind in INNODB else ''} {table};")


def rows_read(db, table):
    if db.kind == "postgres":  # a session reports its numbers when it ends
        until(lambda: db.number("SELECT count(*) FROM pg_stat_activity WHERE usename = 'drover'") == 1)
        return db.number(f"SELECT seq_tup_read + coalesce(idx_tup_fetch, 0) FROM pg_stat_user_tables"
                         f" WHERE relid = '{table}'::regclass")
    name = {"mariadb": "Rows_read", "mysql": "Innodb_rows_read"}.get(db.kind)
    return int(db.sql(f"SHOW GLOBAL STATUS LIKE '{name}';").split()[1]) if name else 0


def run(db, *args, batch=BATCH, **expected):
    return db.drover(*args, "--yes", "--batch-max", str(batch), "--target-ms", "30000", **expected)


def purge(db, table, where, *options, **expected):
    """Without --allow-scan."""
    shutil.rmtree(db.data, ignore_errors=True)
    return run(db, "sql", "purge", "--url", db.url, "--table", table, "--where", where, *options, **expected)


def there_and_back(db, table, where, erase, scans=3, undo_scans=3):
    """`erase` removes exactly the selected rows. It and the rollback read the table only so many times."""
    whole, kept = db.rows(table), db.rows(table, f"({where}) IS NOT TRUE")
    assert kept != whole
    steps = (erase, kept, scans), (lambda: db.drover("rollback", "1", "--yes"), whole, undo_scans)
    for action, expected, most in steps:
        before = rows_read(db, table)
        action()
        read = rows_read(db, table) - before
        assert db.rows(table) == expected, table
        assert most is None or read <= most * len(whole) + 10 * (len(whole) - len(kept)), f"{table}: {read} rows read"


@case("sqlite", "mariadb", "postgres", long=ALL)
def every_kind_of_index_serves_an_expression(db):
    for name, index, where in INDEXES[db.kind]:
        make_indexed(db, name + "_t", "PRIMARY KEY", index)
        there_and_back(db, name + "_t", where, lambda: purge(db, name + "_t", where))


@case("sqlite", "mariadb", "postgres", long=ALL)
def every_kind_of_index_serves_a_table_without_a_key(db):
    others = [index for index in INDEXES[db.kind] if IS_LONG or index[0] in ("mixed", "brin")]
    for name, index, where in [("plain", "(tag)", "tag < 't10601'"), *others]:
        table = name + "_keyless"
        make_indexed(db, table, "", index)
        db.sql(f"INSERT INTO {table} SELECT * FROM {table} WHERE at % 50 = 0;")  # twins, in other batches
        # Without an ordinary index, the rollback reads the table up to twice for each batch.
        there_and_back(db, table, where, lambda: purge(db, table, where, "--allow-no-key"), scans=5,
                       undo_scans=3 if name in ("plain", "descending", "mixed", "prefix") else 1400 // BATCH)


@case("sqlite", "mariadb", "postgres", long=ALL)
def an_index_that_does_not_narrow_the_search_serves_nothing(db):
    make_indexed(db, "unserved", "PRIMARY KEY", "(at DESC, tag)")
    if db.kind not in INNODB:
        db.sql("CREATE INDEX unserved_y ON unserved (at) WHERE at > 5000;")
    purge(db, "unserved", "is_old = 1", code=REFUSED, fault="plan.light_scan=limit:20")
    purge(db, "unserved", "at + 0 <= 600", code=REFUSED, fault="plan.light_scan=limit:20")


@case("sqlite", "mariadb", "postgres", long=ALL)
def a_descending_index_serves_a_filter(db):
    make_indexed(db, "filtered", "PRIMARY KEY", "(at DESC)")
    database = {"postgres": "public", "sqlite": "main"}.get(db.kind, "drover")
    shutil.rmtree(db.data, ignore_errors=True)
    there_and_back(db, "filtered", "at <= 600", scans=None if db.kind in INNODB else 3, erase=lambda: run(
        db, "purge", "--url", db.url, "--database", database, "--collection", "filtered", "--filter",
        json.dumps({"at": {"le": 600}})))


@case("sqlite", "mariadb", "postgres", long=ALL)
def a_listed_walk_goes_on_after_a_kill_in_the_order_that_was_asked_for(db):
    make_indexed(db, "killed", "PRIMARY KEY", "(at DESC)")
    whole = db.rows("killed")
    purge(db, "killed", "at <= 600", "--order-by", "at", fault="erase.after@3=kill", code=KILLED)
    assert db.number("SELECT min(at) FROM killed") == 3 * BATCH + 1
    db.sql("UPDATE killed SET at = 9000 WHERE at = 600;")
    db.drover("run", "1")
    db.sql("UPDATE killed SET at = 600 WHERE at = 9000;")
    assert db.rows("killed") == db.rows("killed", "at >= 600") and db.items()["done"] == 599
    db.drover("rollback", "1", "--yes")
    assert db.rows("killed") == whole


@case("sqlite", "mariadb", "postgres", long=ALL)
def keys_without_an_ascending_order_are_keys(db):
    keys = {"sqlite": ["PRIMARY KEY (tag COLLATE NOCASE)", "PRIMARY KEY (tag COLLATE NOCASE, at DESC)"],
            "postgres": ["(tag DESC, at)"]}.get(db.kind, ["PRIMARY KEY (tag(8))", "PRIMARY KEY (at DESC, tag)"])
    for i, key in enumerate(keys):
        table = f"loose{i}"
        cased = f"CASE WHEN n % 2 = 0 THEN upper({tag(db)}) ELSE {tag(db)} END"
        columns = "tag varchar(20) NOT NULL, at int NOT NULL, age int"
        if db.kind == "sqlite":
            db.fill(f"{table}_rows", columns, f"{cased}, n % 7, n", 2000)
            db.sql(f"CREATE TABLE {table} ({columns}, {key}) WITHOUT ROWID;"
                   f"INSERT INTO {table} SELECT * FROM {table}_rows;")
        elif db.kind == "postgres":
            fill(db, table, columns, f"{cased}, n % 7, n", 2000)
            db.sql(f"CREATE UNIQUE INDEX ON {table} {key};")
        else:
            fill(db, table, f"{columns}, {key}", f"{cased}, n % 7, n", 2000)
        db.sql(f"CREATE INDEX {table}_age ON {table} (age);")
        for where in ("age <= 150", "age % 3 = 0"):
            there_and_back(db, table, where, lambda: purge(db, table, where), scans=12)


@case("sqlite")
def a_key_that_is_stricter_than_its_column_deletes_only_its_own_row(db):
    db.sql("CREATE TABLE strict (name text COLLATE NOCASE, age int, PRIMARY KEY (name COLLATE BINARY)) WITHOUT ROWID;"
           "INSERT INTO strict VALUES ('a', 1), ('A', 2), ('b', 3);")
    there_and_back(db, "strict", "age = 1", lambda: purge(db, "strict", "age = 1"))


@case("sqlite", "mariadb", "postgres", long=ALL)
def a_table_may_be_named_with_its_schema(db):
    schema = {"postgres": "auth", "sqlite": "main"}.get(db.kind, "drover")
    quote = "`" if db.kind in INNODB else '"'
    name = f"{schema}.people"
    if db.kind == "postgres":
        db.sql("CREATE SCHEMA auth;")
    db.fill(name, "id int PRIMARY KEY", "n", 50)
    for options in ((), ("--with-children",), ("--dest", db.url, "--into", "old_people")):
        there_and_back(db, name, "id <= 20", lambda: purge(db, name, "id <= 20", *options), None, None)
    purge(db, f"{schema}.nobody", "id <= 20", code=NOT_FOUND)
    config = f"{db.folder}-config.json"
    with open(config, "w", encoding="utf-8") as file:
        json.dump({"protect": ["people"]}, file)
    purge(db, name, "id <= 20", "--config", config, code=REFUSED)

    literal = f"{quote}{name}{quote}"
    db.fill(literal, "other int PRIMARY KEY", "n", 50)
    there_and_back(db, literal, "other <= 20", lambda: purge(db, name, "other <= 20"), None, None)
    assert "id" in db.drover("sql", "purge", "--url", db.url, "--table", name, "--where", "id < 9", "--yes",
                             code=INPUT if db.kind == "sqlite" else NOT_FOUND)
    assert len(db.rows(name)) == 50


def make_chain(db, table, rows):
    """Three chains, as Home Assistant has one for each sensor."""
    fill(db, table, f"id int PRIMARY KEY, at int, previous_id int, FOREIGN KEY (previous_id) REFERENCES {table} (id)",
         "n, n, CASE WHEN n > 3 THEN n - 3 END", rows)
    db.sql(f"CREATE INDEX {table}_previous ON {table} (previous_id); CREATE INDEX {table}_at ON {table} (at);"
           f"ANALYZE {'TABLE' if db.kind in INNODB else ''} {table};")


@case("sqlite", "mariadb", "postgres", long=ALL)
def a_chain_is_cut_and_joined_again(db):
    make_chain(db, "states", 2000)
    db.fill("notes", "id int PRIMARY KEY, state int, FOREIGN KEY (state) REFERENCES states (id)", "n, 700", 1)
    whole = db.rows("states")
    cut = "states", "at <= 1500", "--cut-chain", "previous_id", "--batch-min", "100"
    purge(db, *cut[:3], "at", code=INPUT)
    for fault, code in (("", 0), ("family.committed@3=kill", KILLED)):
        purge(db, *cut, batch=100, fault=fault, code=code)
        if fault:
            db.drover("run", "1")
        assert db.number("SELECT count(*) FROM states") == 501
        assert db.rows("states", "previous_id IS NULL", "id") == ["1501", "1502", "1503", "700"]
        db.drover("rollback", "1", "--yes")
        assert db.rows("states") == whole


@case("sqlite", "mariadb", "postgres", long=ALL)
def the_plan_counts_the_rows_that_a_chain_keeps(db):
    make_chain(db, "kept", 60)
    db.sql("DELETE FROM kept WHERE id = 60;")
    where = "at <= 40 OR kept.id % 3 = 0"  # all of one chain, and the start of the others
    part = db.plan("kept", where)
    assert part["estimated"] == 19 and {"27", "--cut-chain", "previous_id"} <= set(part["warning"].split()), part
    db.there_and_back("kept", where, stays="id % 3 <> 0")
    db.fill("pins", "state int, FOREIGN KEY (state) REFERENCES kept (id)", "9", 1)
    assert db.plan("kept", where)["estimated"] == 16
    db.sql("UPDATE kept SET previous_id = 57 WHERE id = 3; DELETE FROM pins;")
    assert db.plan("kept", where)["estimated"] == 0  # a ring


@case("postgres", long=ALL)
def a_chain_of_texts_is_joined_again(db):
    kind = "uuid" if db.kind == "postgres" else "varchar(40)"
    text = {"postgres": "md5(({})::text)::uuid", "sqlite": "'é' || ({})"}.get(db.kind, "concat('é', {})")
    fill(db, "texts",
         f"id {kind} PRIMARY KEY, up {kind}, at int, FOREIGN KEY (up) REFERENCES texts (id) ON DELETE CASCADE",
         f"{text.format('n')}, CASE WHEN n > 1 THEN {text.format('n - 1')} END, n", 300)
    whole = db.rows("texts")
    purge(db, "texts", "at < 290", "--cut-chain", "up", "--with-children", batch=100)
    assert db.number("SELECT count(*) FROM texts") == 11
    db.drover("rollback", "1", "--dry-run")
    db.drover("rollback", "1", "--yes")
    assert db.rows("texts") == whole


if __name__ == "__main__":
    sys.exit(run_cases(open_site))

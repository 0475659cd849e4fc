#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long npm
"""An analyst gets the database's answers. Sums, extremes and filters by month are the same on a twin that was never
purged and on table plus tier, in DuckDB and in hyparquet, before and after migrations."""
import collections
import contextlib
import datetime
import functools
import json
import math
import re
import sqlite3
import sys
from decimal import Decimal

import paths  # noqa: F401
from column_types import SESSION
from harness import ALL, case, run_cases, same
from lake import Lake, change_type
from parquet_readers import both_readers, duckdb, hyparquet
from sql_site import open_site

ROWS, NIGHT = 30, 6
# `value` is made of the row's number n. `kind` says how a question turns the column into a number.
Column = collections.namedtuple("Column", "declared value kind", defaults=["exact"])
MEASURES = {
    "all": {"exact": "{}", "float": "{}", "money": "{}", "bits": "{}", "text": "length({})",
            "flag": "CASE {} WHEN true THEN 1 WHEN false THEN 0 END", "other": "CASE WHEN {} IS NOT NULL THEN 1 END"},
    "duckdb": {"time": "epoch_us({})", "float": "{}::DOUBLE"},
    "postgres": {"time": "extract(epoch FROM {}) * 1000000", "money": "{}::numeric", "bits": "{}::bigint",
                 "float": "{}::float8"},
    "mariadb": {"time": "TIMESTAMPDIFF(MICROSECOND, '1970-01-01', {})", "bits": "{} + 0", "exact": "{} + 0"},
    "sqlite": {"time": "CAST(round((julianday({}) - 2440587.5) * 86400000) AS INTEGER) * 1000"}}
MONTHS = {"duckdb": "strftime(created, '%Y-%m')", "postgres": "to_char(created, 'YYYY-MM')",
          "mariadb": "DATE_FORMAT(created, '%Y-%m')", "sqlite": "strftime('%Y-%m', created)"}
THRESHOLDS = collections.defaultdict(lambda: 9, time=1582000000 * 10**6, text=1, flag=0)

COMMON = {"small": Column("smallint", "n - 9"), "quantity": Column("integer", "nullif(n, 4) * 3"),
          "big": Column("bigint", "9007199254740993 + n"), "code": Column("varchar(20)", "n * 7", "text"),
          "ratio": Column("double precision", "n / 3e0", "float"), "gone": Column("integer", "n"),
          "flag": Column("boolean", "n % 2 = 0", "flag")}
DOMAINS = """CREATE DOMAIN amount AS numeric(12,2); CREATE DOMAIN float_amount AS amount;
    CREATE DOMAIN realized AS double precision; CREATE DOMAIN "fee(3,1)" AS numeric; CREATE DOMAIN cash AS money;"""
POSTGRES = {
    "created": Column("timestamp", "timestamp '2020-01-01 23:30:00.25' + n % 9 * interval '10 days'", "time"),
    "instant": Column("timestamptz", "timestamptz '2020-02-01 00:30+01' + n * interval '1 day'", "time"),
    "due": Column("date", "date '2020-02-01' + n", "time"), "price": Column("numeric(10,2)", "n * 1.01"),
    "free": Column("numeric", "CASE WHEN n <= 6 THEN n * 1.5 ELSE n / 70.0 END"),
    "wei": Column("numeric(78,0)", "n * 1e30 + 1"), "nested": Column("float_amount", "n * 1.5"),
    "gain": Column("realized", "1234567.891 * n", "float"), "fee": Column('"fee(3,1)"', "n * 1000.125"),
    "paid": Column("money", "(n - 5) * 1000.25", "money"), "tip": Column("cash", "n * 0.75", "money"),
    "mask": Column("bit(12)", "(n * 3)::bit(12)", "bits"), "single": Column("real", "n / 10.0", "float"),
    "token": Column("uuid", "md5(n::text)::uuid", "other"), "body": Column("jsonb", "to_jsonb(n)", "other"),
    "bytes": Column("bytea", "'ab'", "other")}
MARIADB = {
    "created": Column("datetime(6)", "TIMESTAMP '2020-01-01 23:30:00.25' + INTERVAL n % 9 * 10 DAY", "time"),
    "instant": Column("timestamp NULL", "TIMESTAMP '2020-01-31 23:30:00' + INTERVAL n DAY", "time"),
    "due": Column("date", "DATE '2020-02-01' + INTERVAL n DAY", "time"), "price": Column("decimal(10,2)", "n * 1.01"),
    "free": Column("decimal(65,30)", "IF(n <= 6, n * 1.5, n * 0.1234567890123456789012345)"),
    "wei": Column("decimal(65,0)", f"n * {10**30} + 1"), "padded": Column("decimal(6,2) zerofill", "n * 1.5"),
    "huge": Column("bigint unsigned", "18446744073709551615 - n"), "built": Column("year", "1990 + n"),
    "one": Column("bit(1)", "n % 2", "bits"), "mask": Column("bit(64)", "18446744073709551615 - n", "bits"),
    "single": Column("float", "n / 4", "float"), "size": Column("enum('s', 'xl')", "IF(n % 2, 's', 'xl')", "text"),
    "body": Column("json", "JSON_ARRAY(n)", "other"), "bytes": Column("blob", "'ab'", "other")}
SQLITE = {
    "created": Column("DATETIME", "date('2020-01-02', (n % 9 * 10) || ' days')"
                      " || iif(n % 2, 'T00:30:00.250+01:00', ' 23:30')", "time"),
    "instant": Column("TIMESTAMP", "date('2020-02-01', n || ' days') || 'T10:00:00Z'", "time"),
    "due": Column("DATE", "date('2020-02-01', n || ' days')", "time"),
    "price": Column("DECIMAL(10,2)", "n * 1.01", "float"), "free": Column("NUMERIC", "9007199254740993 + n"),
    "loose": Column("INTEGER", "iif(n <= 6, n, n + 0.5)"), "untyped": Column("", "n * 2"),
    "paid": Column("MONEY", "n * 0.25"), "body": Column("JSON", "json_array(n)", "text"),
    "bytes": Column("BLOB", "x'00ff'", "other")}
COLUMNS = {"postgres": POSTGRES, "mariadb": MARIADB, "sqlite": SQLITE}


# ---- answers: {(month, column): [count, count above the threshold, sum, least, greatest]} ----

def question(reader, table, kinds):
    parts = []
    for name, kind in kinds.items():
        x = {**MEASURES["all"], **MEASURES[reader]}[kind].format(name)
        parts += [f"count({x})", f"count(CASE WHEN {x} > {THRESHOLDS[kind]} THEN 1 END)",
                  f"sum({x})", f"min({x})", f"max({x})"]
    if reader == "duckdb":
        parts = [f"{part}::VARCHAR" for part in parts]
    return f"SELECT {MONTHS[reader]}, {', '.join(parts)} FROM {table} GROUP BY 1"


def to_answers(rows, kinds):
    return {(month, name): list(map(Decimal, cells[5 * i:5 * i + 5]))
            for month, *cells in rows for i, name in enumerate(kinds) if cells[5 * i] != "0"}


def ask_database(site, table, kinds):
    text = site.sql(f"{SESSION[site.kind]} {question(site.dialect, table, kinds)};")
    return to_answers([re.split("[|\t]", line) for line in text.splitlines()], kinds)


def add_up(*answers):
    total = {}
    for key, new in (pair for each in answers for pair in each.items()):
        old = total.get(key)
        total[key] = new if old is None else [*(a + b for a, b in zip(old[:3], new)), min(old[3], new[3]),
                                              max(old[4], new[4])]
    return total


def measure_stored(element, text, kind):
    """A value as hyparquet gives it. Only `code` has ever been declared as text, and then as a number."""
    is_text = element["type"] == "BYTE_ARRAY"
    if kind in ("other", "flag"):
        return int(text not in ("false", "0") or kind == "other")
    if kind == "text":
        return len(bytes.fromhex(text) if is_text else text)
    if is_text:
        same(element["name"], "code", "the column that is text")
        return Decimal(bytes.fromhex(text).decode())
    if element.get("converted_type") == "DATE":
        return int(text) * 86400 * 10**6
    return Decimal(text).scaleb(-element.get("scale", 0))


read_once = functools.cache(hyparquet)


def ask_hyparquet(lake, kinds):
    answers = []
    for file in map(read_once, lake.files("sales")):
        for row in file["rows"]:
            values = {name: measure_stored(element, text, kinds[name]) for element, text in zip(file["columns"], row)
                      if text is not None and (name := re.sub(r"_v\d+$", "", element["name"])) in kinds}
            month = f"{datetime.datetime.fromtimestamp(int(values['created']) // 10**6, datetime.UTC):%Y-%m}"
            answers.append({(month, name): [1, int(x > THRESHOLDS[kinds[name]]), x, x, x]
                            for name, x in values.items()})
    return add_up(*answers)


def judge(lake, kinds, when, views=None):
    twin, live = ask_database(lake.site, "twin", kinds), ask_database(lake.site, "sales", kinds)
    views = views or lake.run("tier", "--sql", "duckdb")
    by_duckdb = to_answers(duckdb(f"{views} SET timezone = 'UTC'; {question('duckdb', 'sales', kinds)}"), kinds)
    for reader, tier in ("DuckDB", by_duckdb), ("hyparquet", ask_hyparquet(lake, kinds)):
        got = add_up(live, tier)
        same(sorted(got), sorted(twin), f"{reader}, {when}")
        for key, expected in twin.items():
            is_equal = functools.partial(math.isclose, rel_tol=1e-13) if kinds[key[1]] == "float" else Decimal.__eq__
            assert all(map(is_equal, expected, got[key])), (reader, when, key, got[key], expected)
    return views


def fill_both(site, columns):
    site.sql(DOMAINS if site.kind == "postgres" else "")
    declared = ", ".join(f"{name} {column.declared}" for name, column in columns.items())
    numbers = f"WITH RECURSIVE s(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < {ROWS})"
    on_both(site, f"CREATE TABLE @ (id integer PRIMARY KEY, {declared});"
                  f" INSERT INTO @ {numbers} SELECT n, {', '.join(c.value for c in columns.values())} FROM s;")
    return {name: column.kind for name, column in columns.items()}


def on_both(site, statements):
    site.sql(SESSION[site.kind] + statements.replace("@", "sales") + statements.replace("@", "twin"))


def purge(lake, night):
    lake.purge("sales", f"id <= {night * NIGHT}", "--tier-by", "year", "--tier-column", "created")


def is_refused_by_the_view(query):
    try:
        duckdb(query)
    except AssertionError as error:
        return str(error).startswith("Invalid Input Error")  # the class of error()
    return False


@case(*ALL)
def the_answers_are_the_twins_through_migrations(site):
    lake, kinds = Lake(site), fill_both(site, COMMON | COLUMNS[site.dialect])
    number, instant, clock = {"postgres": ("numeric", "timestamptz", "timestamp"),
                              "mariadb": ("decimal(50,20)", "timestamp(6) NULL", "datetime(6)"),
                              "sqlite": ("NUMERIC", "TIMESTAMP", "DATETIME")}[site.dialect]
    fraction = "0.25" if site.kind == "sqlite" else "0.33333333333333333333"

    def retype(**types):
        return "".join(change_type(site, "@", name, declared) for name, declared in types.items())

    def update(night, changes):
        return f"UPDATE @ SET {changes} WHERE id > {(night - 1) * NIGHT};"

    purge(lake, 1)
    first_views = judge(lake, kinds, "at first")

    on_both(site, "ALTER TABLE @ ADD extra integer; ALTER TABLE @ DROP COLUMN gone;" +
            retype(quantity="bigint", price="decimal(14,4)", code="integer", created=instant, due=clock) +
            update(2, "extra = id, quantity = quantity + 5000000000, price = price + 0.0001, due = created"))
    del kinds["gone"]
    kinds |= {"extra": "exact", "code": "exact"}
    purge(lake, 2)
    judge(lake, kinds, "after widening")
    assert is_refused_by_the_view(f"{first_views} SELECT sum(price) FROM sales")

    on_both(site, retype(quantity=number, code="varchar(20)", created=clock, small="double precision") +
            update(3, f"quantity = quantity + {fraction}, small = small + 0.5"))
    kinds["code"] = "text"
    purge(lake, 3)
    views = judge(lake, kinds, "after changing back")

    lake.run("rollback", "3", "--yes")
    judge(lake, kinds, "after the only files of a version have gone", views)
    same(lake.query("SELECT count(*), count(drover_raw), typeof(min(year)) FROM sales"), [[2 * NIGHT, 0, "BIGINT"]])


# ---- what no decimal holds ----

@case("postgres")
def a_number_that_fits_no_decimal_still_counts_and_keeps_its_digits(site):
    lake, long, vast = Lake(site), "0." + "142857" * 7, "1" * 50
    site.sql("CREATE TABLE sales (id int PRIMARY KEY, long numeric, vast numeric, odd numeric(6,2));"
             f"INSERT INTO sales VALUES (1, 1.5, 2, 1.25), (2, {long}, {vast}, 'NaN');")
    for n in 1, 2:
        lake.purge("sales", f"id = {n}", "--tier-by", "none")
    [[*sums, raw]] = lake.query("SELECT sum(long)::VARCHAR, sum(vast), sum(odd)::VARCHAR, max(drover_raw) FROM sales")
    same(sums, ["1." + ("642857" + "142857" * 3), float(vast), "nan"])
    same(json.loads(raw), {"long_v2": long, "vast_v2": vast})


# ---- layouts ----

def edit_layout(lake, edit):
    with contextlib.closing(sqlite3.connect(f"{lake.data}/queue.db")) as db, db:
        layout = json.loads(db.execute("SELECT layout FROM tier_tables").fetchone()[0])
        edit(layout)
        db.execute("UPDATE tier_tables SET layout = ?", [json.dumps(layout)])


@case("postgres", "mariadb", "sqlite")
def what_an_older_release_wrote_as_text_gives_the_same_answers(site):
    former = {"postgres": dict.fromkeys(("free", "wei", "nested", "paid", "mask"), "string"),
              "mariadb": {"free": "string", "mask": "binary"},
              "sqlite": dict.fromkeys(("created", "due", "untyped"), "string")}[site.kind]
    lake, kinds = Lake(site), fill_both(site, {name: COLUMNS[site.kind][name] for name in ("created", *former)})

    def as_in_0_6(layout):
        del layout["uses"]
        for column in layout["columns"]:
            column["type"] = former.get(column["name"], column["type"])

    def check(when):
        views = lake.run("tier", "--sql", "duckdb")
        tier = to_answers(duckdb(views + question("duckdb", "sales", kinds)), kinds)
        same(add_up(ask_database(site, "sales", kinds), tier), ask_database(site, "twin", kinds), when)
        assert not re.search(r"_v\d+\"", views), views

    purge(lake, 1)
    lake.run("rollback", "1", "--yes")
    edit_layout(lake, as_in_0_6)
    purge(lake, 1)
    edit_layout(lake, as_in_0_6)
    check("before the next purge")
    purge(lake, 2)
    check("after it")


@case("sqlite")
def views_follow_renames_and_ignore_the_folders_above_them(site):
    lake = Lake(site)
    lake.folder = lake.folder / "source=shop"
    lake.place = str(lake.folder)
    site.sql("CREATE TABLE sales (id INTEGER PRIMARY KEY, created DATE, source TEXT, n INTEGER);"
             "INSERT INTO sales VALUES (1, '2020-02-29', 'web', 1), (2, NULL, 'app', 2.5);")
    for n in 1, 2:
        lake.purge("sales", f"id = {n}", "--tier-by", "day", "--tier-column", "created")

    def rename(layout):
        layout["table"] = "orders"
        for column in layout["columns"]:
            column["source"] = {"n": "amount"}.get(column["source"], column["source"])

    edit_layout(lake, rename)
    same(lake.query("SELECT source, amount, day + 1 FROM orders ORDER BY id"),
         [["web", 1.0, "2020-03-01"], ["app", 2.5, None]])
    for dialect in "athena", "trino":  # DuckDB understands their views, given a table in place of the external one
        text = lake.run("tier", "--sql", dialect)
        assert re.search(r"TABLE .drover_files_sales. \(.*n_v2. double", text, re.DOTALL), text
        files = f"CREATE TABLE drover_files_sales AS FROM read_parquet('{lake.folder}/sales/*/*', union_by_name = 1);"
        same(duckdb(f"{files} {text[text.index('CREATE OR REPLACE VIEW'):]} SELECT sum(amount) FROM orders"), [[3.5]])


if __name__ == "__main__":
    with both_readers("the answers of cold tiers"):
        sys.exit(run_cases(open_site))

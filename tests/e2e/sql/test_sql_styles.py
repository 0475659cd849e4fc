#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An expression means what it means to the database's own client, whatever its settings, and the archive stays exact.

In the statements, ~ stands for the table or its twin."""
import sys

import paths  # noqa: F401
from harness import KILLED, case, run_cases, start_over
from sql_site import open_site

STYLES = ("DateStyle = 'SQL, YMD'", "IntervalStyle = sql_standard", "extra_float_digits = -3", "bytea_output = escape")
EXACT = "SET DateStyle = ISO; SET IntervalStyle = postgres; SET extra_float_digits = 3; SET bytea_output = hex;"
COLUMNS = "day date, weight float8, span interval, bytes bytea, at timestamptz, label text"
VALUES = ("date '1990-12-10' + n, n / 3::float8, n * interval '-1 day +2 hours', convert_to('b' || n, 'UTF8'),"
          " timestamptz '2024-10-27 00:00+00' + n * interval '10 minutes', ''")
STATEMENTS = (
    "UPDATE ~ SET label = concat_ws('|', day, weight, span, bytes, at) WHERE day::text LIKE '12/%'",
    "DELETE FROM ~ WHERE day::text LIKE '%/1990' AND bytes::text LIKE 'b%' AND length(weight::text) < 15",
    "DELETE FROM ~ WHERE span < interval '-10 2:00' AND weight > (SELECT min(weight) FROM ~)",
)


def set_styles(site, *styles):
    site.admin("".join(f"ALTER DATABASE drover SET {style};" for style in styles))


def exact_rows(site, table):
    return sorted(site.sql(f"{EXACT} SELECT * FROM {table};").splitlines())


def create(site, key):
    for table in "t", "twin":
        site.fill(table, COLUMNS + (f", PRIMARY KEY ({key})" if key else ""), VALUES, rows=40)


def run(site, sql, *words, **expected):
    return site.drover("sql", "run", "--url", site.url, "--yes", "--allow-scan", "--batch-max", "8", sql, *words,
                       **expected)


def there_and_back(site, sql, *words):
    before = exact_rows(site, "t")
    plain = site.sql(f"BEGIN; {sql.replace('~', 'twin')}; {EXACT} SELECT * FROM twin; ROLLBACK;")
    run(site, sql.replace("~", "t"), *words)
    assert before != exact_rows(site, "t") == sorted(plain.splitlines()), (sql, words)
    site.drover("rollback", "last", "--yes")
    assert exact_rows(site, "t") == before, (sql, words)


@case("postgres")
def the_styles_of_the_database_apply_with_any_key(site):
    for key, zone in ("day", "UTC"), ("weight, span", "UTC"), ("at, bytes", "Europe/Berlin"):
        start_over(site)
        create(site, key)
        set_styles(site, *STYLES, f"TimeZone = '{zone}'")
        for sql in STATEMENTS:
            there_and_back(site, sql)
        there_and_back(site, STATEMENTS[1], "--with-children")


@case("postgres")
def they_apply_without_a_key(site):
    create(site, None)
    set_styles(site, *STYLES)
    there_and_back(site, STATEMENTS[1], "--allow-no-key")


@case("postgres")
def a_computed_value_is_kept_exactly(site):
    create(site, "day")
    set_styles(site, *STYLES)
    there_and_back(site, "UPDATE ~ SET weight = (SELECT avg(weight) / 7 FROM ~), label = (SELECT max(day)::text FROM ~)"
                         " WHERE day::text LIKE '12/%'")


@case("postgres")
def the_order_of_day_and_month_applies(site):
    create(site, "day")
    set_styles(site, "DateStyle = 'ISO, DMY'")
    there_and_back(site, "DELETE FROM ~ WHERE day < '05/01/1991'")


@case("postgres")
def a_legal_hold_keeps_its_meaning(site):
    create(site, "day")
    site.drover("legal-hold", "add", "h", "--url", site.url, "--table", "t", "--where", "day::text LIKE '1990-12-2%'",
                "--note", "x")
    set_styles(site, "DateStyle = German")
    for words in (), ("--with-children",):
        run(site, "DELETE FROM t WHERE day::text LIKE '%.1990'", *words)
        assert len(site.rows("t", "day < '1991-01-01'")) == 10
        site.drover("rollback", "last", "--yes")


@case("postgres")
def an_operation_keeps_the_styles_of_its_plan(site):
    create(site, "day")
    set_styles(site, "DateStyle = German")
    run(site, "DELETE FROM t WHERE day::text LIKE '%.1990'", fault="erase.after@1=kill", code=KILLED)
    set_styles(site, "DateStyle = SQL")
    site.drover("run", "1", "--yes")
    assert len(site.rows("t")) == 19


@case("mariadb", "mysql")
def the_settings_of_the_server_apply(site):
    for table in "t", "twin":
        site.fill(table, "id int PRIMARY KEY, n int unsigned, label varchar(40)", "n, n, ''", rows=20)
    site.admin("SET GLOBAL sql_mode = CONCAT(@@sql_mode, ',NO_UNSIGNED_SUBTRACTION'), GLOBAL lc_time_names = de_DE,"
               " GLOBAL div_precision_increment = 7;")
    sql = "UPDATE ~ SET label = CONCAT(MONTHNAME('2024-05-01'), n / 3) WHERE n - 10 < 0;"
    site.sql(sql.replace("~", "twin"))
    run(site, sql.replace("~", "t"))
    assert site.rows("t") == site.rows("twin")


sys.exit(run_cases(open_site))

#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long npm
"""Cold tiers as other programs read them. For DuckDB and for hyparquet, table plus tier equals a twin that was never
purged: with every type and form of time, after compaction and migrations, and with children and whole partitions."""
import json
import re
import sys

import paths  # noqa: F401
import column_types
from column_types import BAD_TEXT, Column
from harness import ALL, INNODB, SERVERS, case, run_cases, same
from lake import NO_PERIOD, Lake, change_type
from parquet_readers import (INSTANT, both_readers, check_equal, check_statistics, duckdb, duckdb_form, held_by,
                             hyparquet, parquet_by_hyparquet, to_rows)
from sql_site import open_site

RAW = Column("drover_raw", "", "VARCHAR", ())
# The first pattern that matches a declared type gives its type in a tier. All others are text.
SQLITE_TYPES = {"INTEGER|BOOLEAN": "BIGINT", "REAL|NUMERIC|DECIMAL.*": "DOUBLE", "BLOB": "BLOB",
                "DATE": "DATE", "DATETIME": "TIMESTAMP"}
# In SQLite, these values decide against the declaration.
SQLITE_BY_VALUES = {("1", "1.5"): "DOUBLE", ("9007199254740993", "1.5"): "DECIMAL(38,4)", ("1",): "BIGINT",
                    ("9007199254740993",): "BIGINT", ("-9223372036854775808", "1234.00000001"): "DECIMAL(38,8)",
                    ("1", "2.5"): "DOUBLE"}
SERVER_TYPES = {"bigint unsigned": "DECIMAL(38,0)", r"(tiny|small|medium|big)?int(eger|[ (].*)?|small|year": "BIGINT",
                "real|float.*": "FLOAT", "double.*": "DOUBLE", "date": "DATE", "timestamptz|timestamp.* NULL": INSTANT,
                "timestamp.*|datetime.*": "TIMESTAMP", "uuid": "UUID", "price": "DECIMAL(18,2)",
                "money": "DECIMAL(38,2)", r"bit\(\d\)": "BIGINT", r"bit\(64\)": "DECIMAL(38,0)"}


def ids_by_period(lake, table):
    """Both readers must find each row in the same folder."""
    found = {}
    for path in lake.files(table):
        file = hyparquet(path)
        at = [column["name"] for column in file["columns"]].index("id")
        found.setdefault(path.parent.name.partition("=")[2], []).extend(int(row[at]) for row in file["rows"])
    key = lake.files(table)[0].parent.name.partition("=")[0]
    same(dict(lake.query(f"SELECT id, coalesce({key}::VARCHAR, '{NO_PERIOD}') FROM {table}")),
         {n: period for period, ids in found.items() for n in ids}, "periods by DuckDB and by hyparquet")
    return {period: sorted(ids) for period, ids in found.items()}


def day_of_2020(site, days):
    if site.kind == "sqlite":
        return f"date('2020-01-01', ({days}) || ' days')"
    return f"DATE '2020-01-01' + ({days})" if site.kind == "postgres" else f"DATE '2020-01-01' + INTERVAL ({days}) DAY"


# ---- types ----

def type_in_tier(kind, column):
    if kind == "sqlite" and column.literals in SQLITE_BY_VALUES:
        return SQLITE_BY_VALUES[column.literals]
    for pattern, name in (SQLITE_TYPES if kind == "sqlite" else SERVER_TYPES).items():
        if re.fullmatch(pattern, column.declared):
            return name
    if kind == "sqlite":
        return "VARCHAR"
    if re.fullmatch(r"(numeric|decimal)(\(.*\))?( zerofill)?", column.declared):  # the scale is that of an export
        digits = re.fullmatch(r"DECIMAL\((\d+),(\d+)\)", column.parquet)
        return f"DECIMAL({18 if int(digits[1]) <= 18 else 38},{digits[2]})" if digits else "DOUBLE"
    if column.declared == "boolean":
        return "BOOLEAN" if kind == "postgres" else "BIGINT"
    return "BLOB" if column.parquet == "BLOB" else "VARCHAR"


def check_raw_values(site, declared, raw_rows):
    """A value in drover_raw is the database's text, or its bytes after \\x. Then makes it NULL in the twin,
    unless the tier has the nearest value of its type."""
    columns = [c._replace(parquet=BAD_TEXT if c.parquet == BAD_TEXT else "VARCHAR") for c in declared
               if any(c.name in raw for raw in raw_rows)]
    assert columns
    updates = [column_types.SESSION[site.kind]]
    for n, (raw, held) in enumerate(zip(raw_rows, held_by(site, "twin", columns)), 1):
        for column, value in zip(columns, held):
            if column.name in raw:
                assert raw[column.name].encode() in (value, b"\\x" + value.hex().encode()), (column, raw, value)
                if not re.match("numeric|decimal|DATETIME", column.declared):
                    updates.append(f"UPDATE twin SET {column.name} = NULL WHERE id = {n};")
    site.sql("\n".join(updates))


@case(*ALL)
def every_value_is_kept_and_all_files_have_the_same_types(site):
    lake, declared = Lake(site), column_types.columns_of(site.kind)
    count = column_types.create(site, "typed", declared)
    column_types.create(site, "twin", declared)
    for night in (f"id < {count}", f"id = {count}"):  # the second has only NULL
        lake.purge("typed", night, "--tier-by", "none", batch=3)
    assert site.rows("typed") == []

    columns = [column._replace(parquet=type_in_tier(site.kind, column)) for column in declared]
    assert len(lake.files("typed")) == 2
    for path in lake.files("typed"):
        types = [row[1] for row in duckdb(f"FROM (DESCRIBE SELECT * EXCLUDE (id, drover_raw) FROM '{path}')")]
        del types[len(columns):]  # after NaN, a decimal continues as a decimal
        check_equal("types", columns, [types], [[column.parquet for column in columns]])

    forms = ", ".join(duckdb_form(column, column.name) for column in (*columns, RAW))
    rows = to_rows((*columns, RAW), lake.query(f"SELECT {forms} FROM typed ORDER BY id"))
    check_equal("hyparquet", (*columns, RAW), parquet_by_hyparquet(lake.files("typed"), (*columns, RAW)), rows)
    raw_rows = [json.loads(row[-1] or "{}") for row in rows]
    if site.kind != "sqlite":  # where even an export, which chooses types by values, needs text
        assert set().union(*raw_rows) <= {c.name for c in declared if c.parquet in ("VARCHAR", BAD_TEXT)}
    check_raw_values(site, declared, raw_rows)
    check_equal("DuckDB", columns, [row[:-1] for row in rows], held_by(site, "twin", columns))


# ---- periods ----

def check_periods(site, table, declared, periods, *options, setup=""):
    """`periods` maps each period to the literals that belong there."""
    lake, values, expected = Lake(site), [], {}
    for period, literals in periods.items():
        for literal in literals:
            values.append(f"({len(values) + 1}, {literal})")
            expected.setdefault(period, []).append(len(values))
    site.sql(f"{setup} CREATE TABLE {table} (id integer PRIMARY KEY, moment {declared});"
             f" INSERT INTO {table} VALUES {', '.join(values)};")
    lake.purge(table, "id > 0", "--tier-column", "moment", *options, variables={"TZ": "Pacific/Auckland"})
    same(ids_by_period(lake, table), expected, table)


@case("postgres")
def an_instant_lands_in_its_month_of_utc(site):
    site.admin("ALTER ROLE drover SET timezone = 'Asia/Tokyo'; ALTER ROLE drover SET datestyle = 'German';")
    check_periods(site, "instants", "timestamptz", {
        "1969-12": ["'1969-12-31 23:59:59.5+00'"],
        "2020-01": ["'2020-02-01 08:59:59.999999'", "'2020-02-01 05:44:59+05:45'"],
        "2020-02": ["'2020-02-01 09:00:00'", "'2020-01-31 16:00:00-08'"],
        NO_PERIOD: ["NULL", "'infinity'", "'0044-03-15 12:00:00+00 BC'"]})
    check_periods(site, "clocks", "timestamp", {
        "2020-01": ["'2020-01-31 23:59:59.999999'"], "2020-02": ["'2020-02-01 00:00:00'"]})


@case(*INNODB)
def a_timestamp_lands_in_its_month_of_utc(site):
    site.admin("SET GLOBAL time_zone = '+09:00';")
    check_periods(site, "instants", "timestamp(6) NULL", {
        "2020-01": ["'2020-02-01 08:59:59.999999'"], "2020-02": ["'2020-02-01 09:00:00'"],
        NO_PERIOD: ["NULL", "'0000-00-00 00:00:00'"]}, setup="SET sql_mode = '';")
    check_periods(site, "clocks", "datetime(6)", {
        "2020-01": ["'2020-01-31 23:59:59.999999'"], "2020-02": ["'2020-02-01 00:00:00'"]})


@case("sqlite", long=ALL)
def text_lands_in_its_month_of_utc(site):
    check_periods(site, "texts", "varchar(40)", {
        "1969-12": ["'1970-01-01T00:30:00+01:00'"],
        "2020-01": ["'2020-01-31'", "'2020-01-31T23:59:59.999Z'", "'2020-02-01T00:30:00+01:00'",
                    "'2020-02-01 05:44:59.999999+05:45'", "'2020-02-01T00:30+01:00'", "'2020-02-01 00:30:00 +0100'",
                    "'1580515199'"],
        "2020-02": ["'2020-02-01 00:00:00'", "'2020-01-31T16:00:00-08:00'", "'2020-01-31T16:00:00-0800'",
                    "'2020-01-31 16:00:00.123456789-08'"],
        NO_PERIOD: ["NULL", "''", "'soon'"]})


@case("sqlite", "postgres", long=ALL)
def a_number_lands_in_its_month_of_utc(site):
    february = 1580515200
    units = (1, 10**3, 10**6, 10**9)
    check_periods(site, "counts", "bigint", {
        "2020-01": [*(february * unit - 1 for unit in units), 20200131],
        "2020-02": [*(february * unit for unit in units), 20200201000000], NO_PERIOD: ["NULL", 0]})
    check_periods(site, "fractions", "double precision", {  # seconds, and Julian days
        "2020-01": [february - 0.5, 2458880.49], "2020-02": [february, 2458880.5]})


@case("sqlite", long=ALL)
def days_and_years_are_periods_too(site):
    check_periods(site, "days", "date", {"2020-02-29": ["'2020-02-29'"], "2020-03-01": ["'2020-03-01'"],
                                         NO_PERIOD: ["NULL"]}, "--tier-by", "day")
    check_periods(site, "years", "date", {"2019": ["'2019-12-31'"], "2020": ["'2020-01-01'", "'2020-12-31'"],
                                          NO_PERIOD: ["NULL"]}, "--tier-by", "year")


# ---- files that were made from other files ----

def check_files(lake, columns, twin):
    """Returns the number of row groups in each file."""
    files, kept = lake.files("events"), held_by(lake.site, "events", columns)
    forms = ", ".join(duckdb_form(column, column.name) for column in columns)
    for reader, rows in (("DuckDB", to_rows(columns, lake.query(f"SELECT {forms} FROM events"))),
                         ("hyparquet", parquet_by_hyparquet(files, columns))):
        check_equal(reader, columns, sorted(rows + kept, key=lambda row: row[0]), twin)
    groups = [duckdb(f"SELECT num_row_groups FROM parquet_file_metadata('{path}')")[0][0] for path in files]
    for path, count in zip(files, groups):
        assert check_statistics(path, [(column.name, column.parquet) for column in columns]) == count * len(columns)
    return groups


@case("postgres", long=ALL)
def joined_and_cut_files_have_right_rows_and_statistics(site):
    lake = Lake(site)
    site.fill("events", "id integer PRIMARY KEY, serial_no bigint, created date, amount decimal(24,2), sparse int,"
              " word varchar(20)", f"n, n, {day_of_2020(site, 'n - 1')}, (n - 15) / 4.0,"
              " CASE WHEN n % 3 > 0 THEN -n END, CASE WHEN n % 2 = 0 THEN 'ü' ELSE 'a' END", rows=50)
    amount = "DOUBLE" if site.kind == "sqlite" else "DECIMAL(38,2)"
    columns = [Column(name, "", kind, ()) for name, kind in (
        ("serial_no", "BIGINT"), ("created", "DATE"), ("amount", amount), ("sparse", "BIGINT"), ("word", "VARCHAR"))]
    twin = held_by(site, "events", columns)
    for upto in (10, 20, 40):  # the last night closes January
        lake.purge("events", f"id <= {upto}")
    assert check_files(lake, columns, twin) == [3, 1]
    lake.run("restore", "2", "--key", "11", "--key", "20", "--yes")
    assert check_files(lake, columns, twin) == [3, 1]
    lake.run("rollback", "1", "--yes")
    assert check_files(lake, columns, twin) == [2, 1]
    assert lake.query("SELECT serial_no FROM events WHERE sparse = -13") == [[13]]


# ---- migrations ----

@case(*ALL)
def the_view_has_all_values_after_migrations(site):
    lake = Lake(site)
    site.fill("events", "id integer PRIMARY KEY, created date, n smallint, code int, gone varchar(9)",
              f"n, {day_of_2020(site, '(6 - n) * 20')}, n, n * 11, 'here'", rows=5)  # new files sort first
    nights = (("", False),
              (change_type(site, "events", "n", "bigint") + "UPDATE events SET n = 9007199254740993;", False),
              ("ALTER TABLE events ADD extra varchar(9); UPDATE events SET extra = 'new';", True),
              ("ALTER TABLE events DROP COLUMN gone;", False),
              (change_type(site, "events", "code", "varchar(9)") + "UPDATE events SET code = 'x55';", True))
    for n, (migration, warns) in enumerate(nights, 1):
        site.sql(migration)
        same("tier_schema" in lake.warnings("events", f"id = {n}"), warns, migration)
        lake.purge("events", f"id = {n}")
    wide = 9007199254740993
    same(lake.query("SELECT id, n, code, gone, extra, drover_raw FROM events ORDER BY id"),
         [[1, 1, "11", "here", None, None], [2, wide, "22", "here", None, None], [3, wide, "33", "here", "new", None],
          [4, wide, "44", None, "new", None], [5, wide, "x55", None, "new", None]])
    assert sorted(sum(ids_by_period(lake, "events").values(), [])) == [1, 2, 3, 4, 5]


@case("postgres", long=SERVERS)
def the_view_loses_no_digit_when_a_type_changes(site):
    is_pg = site.kind == "postgres"
    changes = {  # the old type and value, and the new ones
        "scale": ("decimal(6,2)", "1.25", "decimal(18,17)", "0.12345678901234567"),
        "whole": ("bigint", "9223372036854775807", "decimal(18,18)", "0.123456789012345678"),
        "wide": ("decimal(38,0)", "9" * 38, "decimal(38,30)", "0." + "1" * 30),
        "ratio": ("bigint", "9007199254740993", "double precision", "0.1"),
        "single": ("real" if is_pg else "float", "0.5", "double precision", "0.30000000000000004"),
        "far": ("date", "'9999-12-31'", "text", "'never'"),
        "moment": ("date", "'2020-01-01'", "timestamp" if is_pg else "datetime(6)", "'2020-01-01 10:00:00.000001'")}
    lake, names = Lake(site), ", ".join(changes)
    site.sql(f"CREATE TABLE events (id integer PRIMARY KEY, {', '.join(f'{n} {c[0]}' for n, c in changes.items())});"
             f" INSERT INTO events VALUES (1, {', '.join(c[1] for c in changes.values())});")
    lake.purge("events", "id = 1", "--tier-by", "none")
    site.sql("".join(change_type(site, "events", name, c[2]) for name, c in changes.items()) +
             f"INSERT INTO events (id, {names}) VALUES (2, {', '.join(c[3] for c in changes.values())});")
    lake.purge("events", "id = 2")
    stored = {"wide": "coalesce(drover_stored_wide::VARCHAR, drover_stored_wide_v2::VARCHAR)",  # no type holds both
              "ratio": "coalesce(drover_stored_ratio::VARCHAR, ratio::VARCHAR)"}
    forms = ", ".join(stored.get(name, f"{name}::VARCHAR") for name in changes)
    rows = lake.query(f"SELECT {forms} FROM events ORDER BY id")
    for (name, change), *found in zip(changes.items(), *rows):
        for text, literal in zip(found, change[1::2]):
            assert re.fullmatch(re.escape(literal.strip("'")) + r"(\.?0*| 00:00:00)", text), (name, text, literal)


# ---- children and partitions ----

@case(*ALL)
def children_land_in_their_parents_month(site):
    lake = Lake(site)
    site.fill("orders", "id integer PRIMARY KEY, created date", f"n, {day_of_2020(site, 'n % 3 * 31')}", rows=12)
    site.fill("items", "id integer PRIMARY KEY, up integer NOT NULL, FOREIGN KEY (up) REFERENCES orders (id)",
              "n, CASE WHEN n > 36 THEN 5 ELSE n % 12 + 1 END", rows=90)  # order 5 is larger than a batch
    site.fill("notes", "id integer PRIMARY KEY, up integer NOT NULL, FOREIGN KEY (up) REFERENCES items (id)",
              "n, n % 90 + 1", rows=180)
    site.sql("CREATE INDEX items_up ON items (up); CREATE INDEX notes_up ON notes (up);")
    tables = {"orders": "id, created", "items": "id, up", "notes": "id, up"}
    twins = {table: site.rows(table, columns=columns) for table, columns in tables.items()}
    order_of = {"orders": {n: n for n in range(1, 13)}, "items": {n: 5 if n > 36 else n % 12 + 1 for n in range(1, 91)}}
    order_of["notes"] = {n: order_of["items"][n % 90 + 1] for n in range(1, 181)}

    def check(is_purged):
        for table, columns in tables.items():
            lake.check(table, columns, twins[table])
            same(dict(lake.query(f"SELECT id, month FROM {table}")),
                 {n: f"2020-0{order % 3 + 1}" for n, order in order_of[table].items() if is_purged(order)}, table)

    lake.purge("orders", "id <= 10", "--with-children", batch=20, fault="tier.round_bytes=limit:2000")
    check(lambda order: order <= 10)
    assert len(ids_by_period(lake, "notes")) == 3
    lake.run("rollback", "1", "--yes")
    for table, columns in tables.items():
        assert (lake.files(table), site.rows(table, columns=columns)) == ([], twins[table])


@case("sqlite", long=ALL)
def rows_that_are_reached_through_their_own_table_land_in_their_roots_month(site):
    """Only the first comment of a thread names its post. The others are replies, each to the one before."""
    lake = Lake(site)
    site.fill("posts", "id integer PRIMARY KEY, created date", f"n, {day_of_2020(site, '(n - 1) * 31')}", rows=3)
    site.fill("comments", "id integer PRIMARY KEY, post integer, up integer, FOREIGN KEY (post) REFERENCES posts (id),"
              " FOREIGN KEY (up) REFERENCES comments (id)",
              "n, CASE WHEN n <= 3 THEN n END, CASE WHEN n > 3 THEN n - 3 END", rows=12)
    site.fill("votes", "id integer PRIMARY KEY, up integer NOT NULL, FOREIGN KEY (up) REFERENCES comments (id)",
              "n, n", rows=12)
    site.sql("CREATE INDEX by_post ON comments (post); CREATE INDEX by_up ON comments (up);"
             " CREATE INDEX by_comment ON votes (up);")
    site.sql("UPDATE comments SET post = NULL, up = id + 3 WHERE id IN (1, 4, 7);"  # this thread has falling keys
             " UPDATE comments SET post = 1, up = NULL WHERE id = 10;")
    lake.purge("posts", "id > 0", "--with-children", "--accept=deleted-children:comments.post",
               "--accept=deleted-children:comments.up", batch=3)
    for table in "comments", "votes":
        same(ids_by_period(lake, table), {f"2020-0{n}": [*range(n, 13, 3)] for n in (1, 2, 3)}, table)


@case("sqlite", long=ALL)
def a_child_of_a_table_that_is_reached_twice_lands_in_its_roots_month(site):
    """A refund belongs to an order, or to a parcel of a shipment of one."""
    lake = Lake(site)
    site.fill("orders", "id integer PRIMARY KEY, created date", f"n, {day_of_2020(site, '(n - 1) * 31')}", rows=2)
    for table, parent in ("shipments", "orders"), ("parcels", "shipments"):
        site.fill(table, f"id integer PRIMARY KEY, up integer NOT NULL UNIQUE,"
                  f" FOREIGN KEY (up) REFERENCES {parent} (id)",
                  "n, n", rows=2)
    site.fill("refunds", "id integer PRIMARY KEY, up integer UNIQUE, parcel integer UNIQUE,"
              " FOREIGN KEY (up) REFERENCES orders (id), FOREIGN KEY (parcel) REFERENCES parcels (id)",
              "n, CASE WHEN n <= 2 THEN n END, CASE WHEN n > 2 THEN n - 2 END", rows=4)
    lake.purge("orders", "id > 0", "--with-children", "--accept=deleted-children:refunds.up",
               "--accept=deleted-children:refunds.parcel")
    same(ids_by_period(lake, "refunds"), {"2020-01": [1, 3], "2020-02": [2, 4]})


@case(*SERVERS)
def dropped_partitions_go_to_their_tables_folder(site):
    lake, bounds = Lake(site), ("2020-01-01", "2020-02-01", "2020-03-01", "2020-04-01", "2020-05-01")
    head = "CREATE TABLE events (id int, created date, word varchar(9), PRIMARY KEY (id, created)) PARTITION BY RANGE"
    if site.kind == "postgres":  # a partition may have its columns in another order
        site.sql(f"{head} (created); CREATE TABLE p1 (word varchar(9), created date NOT NULL, id int NOT NULL);"
                 f"ALTER TABLE events ATTACH PARTITION p1 FOR VALUES FROM ('{bounds[0]}') TO ('{bounds[1]}');" +
                 "".join(f"CREATE TABLE p{n} PARTITION OF events FOR VALUES FROM ('{bounds[n - 1]}')"
                         f" TO ('{bounds[n]}');" for n in (2, 3, 4)))
        partitions = "pg_inherits", "inhparent = 'events'::regclass", "inhrelid"
    else:
        parts = ", ".join(f"PARTITION p{n} VALUES LESS THAN ('{bounds[n]}')" for n in (1, 2, 3, 4))
        site.sql(f"{head} COLUMNS (created) ({parts});")
        partitions = "information_schema.PARTITIONS", "TABLE_SCHEMA = 'drover'", "PARTITION_NAME"
    site.sql(f"INSERT INTO events SELECT seq, {day_of_2020(site, 'seq - 1')}, 'a' FROM {site.series(120)};")
    twin = site.rows("events")

    lake.purge("events", "created < '2020-03-10'", "--drop-partitions", batch=20)
    assert len(site.rows(*partitions)) == 2
    assert sorted(path.name for path in lake.folder.iterdir()) == ["_drover", "events"]
    lake.check("events", "id, created, word", twin)
    same(ids_by_period(lake, "events"),
         {"2020-01": [*range(1, 32)], "2020-02": [*range(32, 61)], "2020-03": [*range(61, 70)]})

    lake.run("rollback", "1", "--yes")
    assert (lake.files("events"), site.rows("events"), len(site.rows(*partitions))) == ([], twin, 4)


if __name__ == "__main__":
    with both_readers("cold tiers read by DuckDB and hyparquet"):
        sys.exit(run_cases(open_site))

#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: soak-only=test_export long npm
"""Exports as other programs read them: DuckDB reads Parquet, JSON Lines and CSV, and hyparquet reads Parquet too.
What the database says of its own values is the truth."""
import decimal
import json
import pathlib
import sys

import paths  # noqa: F401
from sql_site import open_site
import column_types
from column_types import BAD_TEXT
from parquet_readers import (BYTES, INSTANT, TIMES, both_readers, check_equal, check_statistics, duckdb, duckdb_form,
                             held_by, hyparquet, parquet_by_hyparquet, to_rows)
from peak import run_within
import snapshot
from harness import ALL, DROVER, case, run_cases

MEMORY_MIB_MAX = 128


def export(site, form, *options):
    """Returns the file that the export on standard output was written to."""
    path = f"{site.folder}.{form}"
    command = [DROVER, "--data", site.data, "archive", "export", "1", "--format", form, *options]
    run_within(MEMORY_MIB_MAX, command, path)
    return path


# ---- the readers ----

def parquet_by_duckdb(path, columns):
    types = [row[1] for row in duckdb(f"FROM (DESCRIBE SELECT * EXCLUDE (id) FROM '{path}')")]
    check_equal("types", columns, [types], [["BLOB" if c.parquet == BAD_TEXT else c.parquet for c in columns]])
    forms = ", ".join(duckdb_form(column, column.name) for column in columns)
    return to_rows(columns, duckdb(f"SELECT {forms} FROM '{path}' ORDER BY id"))


def unwrap(column, data, is_json):
    """Undoes the notations of docs/guides/archives.md for bytes, and for values that JSON Lines cannot hold."""
    for name in ("$text", "$blob", "$json") if is_json else ():
        if data.startswith(f'{{"{name}":'.encode()):
            text = json.loads(data)[name]
            return text.encode() if name == "$json" else bytes.fromhex(text)
    is_hex = column.parquet == "BLOB" and data.startswith(b"\\x")
    return bytes.fromhex(data[2:].decode()) if is_hex else data


def text_by_duckdb(source, columns, is_json):
    def form(column):
        value = column.name
        if column.parquet in TIMES:  # DuckDB has a notation of its own for years before 1
            value = rf"regexp_replace({value}, '^(\S+)(.*) BC$', '\1 (BC)\2')"
        return duckdb_form(column, value if column.parquet in BYTES else f"{value}::{column.parquet}")

    rows = to_rows(columns, duckdb(f"SELECT {', '.join(map(form, columns))} FROM {source} ORDER BY id::INTEGER"))
    return [[unwrap(c, v, is_json) if isinstance(v, bytes) else v for c, v in zip(columns, row)] for row in rows]


def parse_json(columns, rows):
    return [[[json.loads(v, parse_float=decimal.Decimal)] if c.parquet == "JSON" and v is not None else v
             for c, v in zip(columns, row)] for row in rows]


def check_jsonl(site, columns, held):
    types = ", ".join(f"{c.name}: '{'JSON' if c.parquet == 'JSON' else 'VARCHAR'}'" for c in columns)
    source = f"read_ndjson('{export(site, 'jsonl')}', columns = {{id: 'INTEGER', {types}}})"
    got = text_by_duckdb(source, columns, is_json=True)
    check_equal("JSON Lines", columns, parse_json(columns, got), parse_json(columns, held))


def check_csv(site, columns, held):
    source = (f"read_csv('{export(site, 'csv', '--exact')}', header = true, all_varchar = true,"
              f" allow_quoted_nulls = false, nullstr = '{'NULL' if site.dialect == 'mariadb' else ''}')")
    check_equal("CSV", columns, text_by_duckdb(source, columns, is_json=False), held)


def check_parquet(site, columns, held):
    path = export(site, "parquet")
    check_equal("Parquet by DuckDB", columns, parquet_by_duckdb(path, columns), held)
    check_equal("Parquet by hyparquet", columns, parquet_by_hyparquet([path], columns), held)
    return path


def purge_all(site, table, columns):
    count = column_types.create(site, table, columns)
    held = held_by(site, table, columns)
    assert len(held) == count
    site.purge(table, "id > 0", "--allow-all", batch=3)
    return held


# ---- cases ----

@case(*ALL)
def every_type_is_read_back_equal(site):
    columns = [column for column in column_types.columns_of(site.kind) if column.parquet != BAD_TEXT]
    held = purge_all(site, "typed", columns)
    numbers = column_types.with_numbers(columns)
    column_types.create(site, "twin", numbers)
    path = check_parquet(site, numbers, held_by(site, "twin", numbers))
    one_of_each = {column.parquet: column.name for column in reversed(numbers) if column.parquet != "JSON"}
    # NaN and long values leave a chunk without bounds.
    assert check_statistics(path, [(name, kind) for kind, name in one_of_each.items()]) >= len(one_of_each) - 3
    check_jsonl(site, columns, held)
    check_csv(site, columns, held)


@case("sqlite", "mariadb", long=["mysql"])
def text_that_is_not_unicode_keeps_its_bytes(site):
    columns = [column for column in column_types.columns_of(site.kind) if column.parquet == BAD_TEXT]
    held = purge_all(site, "garbled", columns)
    check_parquet(site, columns, held)
    check_jsonl(site, columns, held)


@case("postgres")
def a_selection_has_the_tables_types_even_if_it_is_empty(site):
    names = ["id", "a.b", 'q"uote', "ü 😀", "Id"]
    site.fill("odd", 'id int PRIMARY KEY, "a.b" date, "q""uote" numeric(6,2), "ü 😀" text, "Id" boolean',
              "n, CASE n WHEN 1 THEN 'infinity' ELSE DATE '2024-01-01' END, n, NULL, nullif(n % 3, 0) = 1", rows=20)
    site.purge("odd", "id > 0", "--allow-all")
    for least, count in ((1, 19), (99, 0)):
        path = export(site, "parquet", "--filter", json.dumps({"id": {"gt": least}}))
        types = [row[1] for row in duckdb(f"FROM (DESCRIBE FROM '{path}')")]
        assert types == ["INTEGER", "DATE", "DECIMAL(6,2)", "VARCHAR", "BOOLEAN"], types
        assert duckdb(f"SELECT count(*) FROM '{path}'") == [[count]]
        file = hyparquet(path)
        assert [element["name"] for element in file["columns"]] == names
        assert [row[4] for row in file["rows"]] == [(None, "true", "false")[n % 3] for n in range(2, 2 + count)]


@case("postgres")
def json_with_half_a_surrogate_pair_is_a_string(site):
    columns = [column_types.Column(f"c{i}", "json", kind, (f"'\"{text}\"'",)) for i, (kind, text) in enumerate((
        ("JSON", r"\ud83d\uDE00 \\ud800 \ud7ff"), ("VARCHAR", r"\uD83D"), ("VARCHAR", r"\ud83d and more"),
        ("VARCHAR", r"\ude00")))]
    check_parquet(site, columns, purge_all(site, "halves", columns))


@case("sqlite")
def format_1_documents_and_keys_are_tables_too(site):
    for name, ports, types, first in (
            ("sqlite-purge-finished", [], "BIGINT BIGINT VARCHAR BLOB DOUBLE", "0"),
            ("mongodb-filter-paused", [1], "JSON JSON", '{"$numberInt":"0"}'),
            ("redis-keys-killed", [1], f"VARCHAR VARCHAR JSON {INSTANT} INTEGER",
             "stats/{service:7}/metric:m/eternity")):
        folder = pathlib.Path(f"{site.folder}-{name}")
        folder.mkdir()
        snapshot.unpack(f"0.1.0/{name}", folder, ports)
        archive = next(folder.glob("*/archive/op-1"))
        for form in ("parquet", "jsonl"):
            site.drover("archive", "export", str(archive), "--format", form, "--output", str(folder / form))
        (path,), (lines,) = (folder / "parquet").iterdir(), (folder / "jsonl").iterdir()
        assert " ".join(row[1] for row in duckdb(f"FROM (DESCRIBE FROM '{path}')")) == types
        assert duckdb(f"SELECT #1::VARCHAR FROM '{path}' LIMIT 1") == [[first]]
        assert len(hyparquet(path)["rows"]) == len(lines.read_text().splitlines())


@case("sqlite")
def many_pages_and_row_groups_keep_every_row(site):
    site.fill("long", "id INTEGER PRIMARY KEY, sparse INT, amount DECIMAL(20,2), ratio REAL, word TEXT, noise BLOB",
              "n, iif(n % 7 = 0 OR n > 30000, NULL, -n), (n - 20000) / 4.0, (100 - n) / 8.0, 'ü' || n, randomblob(900)",
              rows=40000)
    columns = [column_types.Column(name, "", kind, ()) for name, kind in (
        ("sparse", "BIGINT"), ("amount", "DECIMAL(20,2)"), ("ratio", "DOUBLE"), ("word", "VARCHAR"), ("noise", "BLOB"))]
    held = held_by(site, "long", columns)
    site.purge("long", "id > 0", "--allow-all", batch=5000)
    path = check_parquet(site, columns, held)
    assert duckdb(f"SELECT num_row_groups FROM parquet_file_metadata('{path}')") == [[3]]
    assert check_statistics(path, [(column.name, column.parquet) for column in columns]) == 11


@case("sqlite")
def a_huge_value_needs_little_memory(site):
    site.fill("huge", "id INTEGER PRIMARY KEY, a TEXT, data BLOB, b INT",
              "n, iif(n = 3, NULL, 'a'), randomblob(iif(n IN (2, 3), 20000000, 5)), n", rows=4)
    held = site.sql("SELECT id, a, length(data), hex(substr(data, -5)), b FROM huge;").splitlines()
    site.purge("huge", "id > 0", "--allow-all", batch=1)
    path = export(site, "parquet")
    got = duckdb(f"SELECT id, coalesce(a, ''), octet_length(data), hex(data[-5:]), b FROM '{path}'")
    assert ["|".join(map(str, row)) for row in got] == held


@case(long=["sqlite"])
def a_wide_table_needs_little_memory(site):
    names = [f"c{i}" for i in range(1900)]
    site.fill("wide", f"id INTEGER PRIMARY KEY, {', '.join(names)}", "n" + ", random()" * len(names), rows=12000)
    query = f"SELECT {', '.join(f'sum({name} % 1000)' for name in names)} FROM "
    held = site.sql(query + "wide;").strip().split("|")
    site.purge("wide", "id > 0", "--allow-all", batch=200)
    path = export(site, "parquet")
    assert list(map(str, duckdb(f"{query} '{path}'")[0])) == held


if __name__ == "__main__":
    with both_readers("exports read by DuckDB and hyparquet"):
        sys.exit(run_cases(open_site))
